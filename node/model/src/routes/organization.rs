//! The agent keys, the limits and the audit log of an organization.

use super::content::JsonLines;
use crate::admin::{
    AuditItemPage, AuditKeys, AuditPageQuery, AuditQuery, CreateKeyRequest, CreatedKey, KeyList, OrganizationLimits,
    PageQuery, RecordPage, RevokedKey,
};

routes! {
    tag "agent-keys"

    /// Lists the agent keys, without their secrets.
    GET "/agent-keys" as list_agent_keys
    ListAgentKeys() -> KeyList []

    /// Creates an agent key. Only this response has its secret.
    POST "/agent-keys" as create_agent_key
    CreateAgentKey() body(CreateKeyRequest) -> CreatedKey [
        409: "The request is a retry, or the organization has 1000 keys",
        422,
    ]

    /// Revokes an agent key. All nodes refuse it within five seconds.
    DELETE "/agent-keys/{key}" as revoke_agent_key
    RevokeAgentKey(key: String) -> RevokedKey [404]
}

routes! {
    tag "audit"

    /// Exports the record of a run as JSON Lines: its process, all changes, the submitted files, and a signature. `quorate audit
    /// verify` checks it without the server.
    GET "/runs/{run}/record" as record
    ExportRunRecord(run: String) -> JsonLines [404: "There is no such run, or it was deleted"]

    /// Exports what people and operators did as JSON Lines, oldest first: started runs, decisions, cancelled runs, events, and changes of
    /// processes and of the cluster. The last line is a signature.
    GET "/audit" as log
    ExportAuditLog() query(AuditQuery) -> JsonLines [422]

    /// Lists what people and operators did, newest first.
    GET "/audit/entries" as entries
    ListAuditEntries() query(AuditPageQuery) -> AuditItemPage [422]

    /// Lists the public keys that sign records and audit logs.
    GET "/audit/keys" as keys
    ListAuditKeys() -> AuditKeys []
}

routes! {
    tag "limits"

    /// Shows the limits of this organization, and what it uses of them.
    GET "/limits" as show_limits
    ShowLimits() -> OrganizationLimits []
}

routes! {
    tag "record"

    /// Lists the changes that operators made in this organization, newest first.
    GET "/record" as list_record
    ListChanges() query(PageQuery) -> RecordPage [422]
}
