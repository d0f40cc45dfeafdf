"""Runs a command beside what a company has before the guide: Traefik, an OpenID provider, PostgreSQL and Prometheus.

    company.py COMMAND...

All of it listens in the network of the test cluster, whose DNS sends each name below example.com to Traefik.
"""

import json
import subprocess
import sys
from contextlib import ExitStack

from experiment import compressed_rules
from install import install_node
from workplace import start_postgres
from workstation import DAY, HERE, background, shell, wait_for

PROVIDER_PORT = 3000
STORE = "10.201.0.1:8333"
CLOSED_PORT = "127.0.0.1:1"
PROMETHEUS = "127.0.0.1:9090"
ROUTES = DAY / "routes"
INGRESS_CLASS = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "IngressClass",
    "metadata": {"name": "traefik"},
    "spec": {"controller": "traefik.io/ingress-controller"},
}


def sql(statement: str) -> str:
    """Returns CSV with a header."""
    return shell('psql -X --csv -c "$SQL" "postgres://shop@db.example.com/shop?sslmode=disable"', SQL=statement)


def firing_alerts() -> list[str]:
    alerts = json.loads(shell(f"curl --silent --fail http://{PROMETHEUS}/api/v1/alerts"))["data"]["alerts"]
    return sorted({alert["labels"]["alertname"] for alert in alerts if alert["state"] == "firing"})


def configure_traefik(name: str, settings: object) -> None:
    draft = DAY / "route.partial"
    draft.write_text(json.dumps(settings))
    draft.rename(ROUTES / f"{name}.yaml")


def route(name: str, address: str) -> None:
    router = {"rule": f"Host(`{name}.example.com`)", "service": name, "entryPoints": ["https"]}
    service = {"loadBalancer": {"servers": [{"url": f"http://{address}"}]}}
    configure_traefik(name, {"http": {"routers": {name: router}, "services": {name: service}}})


def write_certificates() -> None:
    """Traefik gets `web` only through the chart's Ingresses."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    shell(f"{new} -subj /CN=Acme -keyout ca.key -out ca.crt")
    for name, hosts in {"web": ["quorate", "tools"], "company": ["login", "s3"]}.items():
        names = ",".join(f"DNS:{host}.example.com" for host in hosts)
        extensions = f"-addext basicConstraints=CA:FALSE -addext subjectAltName={names}"
        shell(f"{new} -subj /CN={name} -CA ca.crt -CAkey ca.key {extensions} -keyout {name}.key -out {name}.crt")
        shell(f"cat ca.crt >>{name}.crt")


def traefik_command(database_port: int) -> str:
    ROUTES.mkdir()
    route("login", f"127.0.0.1:{PROVIDER_PORT}")
    route("s3", STORE)
    router = {"rule": "HostSNI(`*`)", "service": "db", "entryPoints": ["db"]}
    service = {"loadBalancer": {"servers": [{"address": f"127.0.0.1:{database_port}"}]}}
    configure_traefik("db", {"tcp": {"routers": {"db": router}, "services": {"db": service}}})
    configure_traefik("tls", {"tls": {"certificates": [{"certFile": "company.crt", "keyFile": "company.key"}]}})
    shell('kubectl apply --filename - <<<"$CLASS"', CLASS=json.dumps(INGRESS_CLASS))
    return (
        f"traefik --global.checkNewVersion=false --providers.kubernetesIngress --providers.file.directory={ROUTES}"
        " --entryPoints.https.address=:443 --entryPoints.https.http.tls --entryPoints.https.asDefault"
        " --entryPoints.db.address=:5432 --accessLog"
    )


def prometheus_command() -> str:
    nodes = [f"acme-quorate-{pod}.acme-quorate-nodes.quorate.svc.cluster.local:8081" for pod in range(3)]
    settings = {
        "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
        "rule_files": ["alerts.yaml"],
        "scrape_configs": [{"job_name": "acme-quorate-nodes", "static_configs": [{"targets": nodes}]}],
    }
    (DAY / "alerts.yaml").write_text(compressed_rules())
    (DAY / "prometheus.yml").write_text(json.dumps(settings))
    files = f"--config.file={DAY}/prometheus.yml --storage.tsdb.path={DAY}/metrics"
    return f"prometheus {files} --web.listen-address={PROMETHEUS}"


def main() -> int:
    write_certificates()
    with start_postgres() as postgres, ExitStack() as stack:
        postgres.query("postgres", "CREATE USER shop")
        postgres.query("postgres", "CREATE DATABASE shop OWNER shop")
        commands = {
            "provider": f"node {install_node(HERE, 'provider.mjs')}/provider.mjs {PROVIDER_PORT}",
            "traefik": traefik_command(postgres.port),
            "prometheus": prometheus_command(),
        }
        for name, command in commands.items():
            stack.enter_context(background(name, command))
        wait_for("the provider", lambda: shell("curl --silent --fail --cacert ca.crt https://login.example.com/jwks"))
        # Without a unique key, so that a second effect shows.
        sql("CREATE TABLE refunds (date date DEFAULT (now() AT TIME ZONE 'UTC'), reference text, amount numeric)")
        print("The company's services are ready.")
        return subprocess.call(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
