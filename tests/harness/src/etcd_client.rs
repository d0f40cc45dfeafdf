use std::error::Error as _;
use std::time::Duration;

use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use crate::Error;
use crate::failover::{WriteError, Writer};

const TIMEOUT: Duration = Duration::from_secs(30);
const VALUE_BYTES: usize = 256;

/// A gRPC connection to one etcd node. Clones share the connection.
#[derive(Clone)]
pub struct EtcdClient(Grpc<Channel>);

/// The used part of `etcdserverpb.PutRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `etcdserverpb.PutResponse`, without its fields.
#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

impl EtcdClient {
    /// Connects at the first put, and again after a failure.
    pub fn new(url: &str) -> Result<Self, Error> {
        let endpoint =
            Endpoint::from_shared(url.to_owned())?.connect_timeout(TIMEOUT).timeout(TIMEOUT).tcp_nodelay(true);
        Ok(Self(Grpc::new(endpoint.connect_lazy())))
    }

    /// Puts a value of 256 bytes.
    pub async fn put(&mut self, client: usize, number: usize) -> Result<(), Status> {
        self.0.ready().await.map_err(|e| Status::from_error(e.into()))?;
        let key = format!("{client:04}-{number:08}").into_bytes();
        let request = Request::new(PutRequest { key, value: vec![b'v'; VALUE_BYTES] });
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        self.0.unary(request, path, ProstCodec::<PutRequest, PutResponse>::default()).await?;
        Ok(())
    }
}

/// Puts to a cluster, with one connection to each node.
pub struct EtcdWriter(pub Vec<EtcdClient>);

impl Writer for EtcdWriter {
    async fn write(&self, node: usize, client: usize, number: usize) -> Result<(), WriteError> {
        self.0[node].clone().put(client, number).await.map_err(|status| match status.source() {
            Some(source) => WriteError::Connection(source.to_string()),
            // etcd sent this error.
            None => WriteError::Response(status.to_string()),
        })
    }
}
