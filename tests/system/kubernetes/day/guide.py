"""The files and commands of the guide, filled in as its reader would."""

import re

from workstation import ROOT, WORK

COMMANDS_MAX = 12
TEXT = (ROOT / "docs/operators/kubernetes-guide.md").read_text()
BLOCKS: list[tuple[str, str, str]] = re.findall(r"^```(\w+) ?(\S*)\n(.*?)^```$", TEXT, re.MULTILINE | re.DOTALL)
COMMANDS = [line for kind, _, text in BLOCKS if kind == "sh" for line in text.replace("\\\n", "").splitlines()]

SECRETS = {"ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test-secret", "RANDOM_KEY": "k3y-" * 10}
# This company has its own CA and store. Its day is short, and its backup lags, so that the restore loses payments.
VARIABLES = {
    "SSL_CERT_FILE": "/etc/company/tls.crt",
    "AWS_ENDPOINT": "https://s3.example.com",
    "QUORATE_LEASE_S": "60",
    "QUORATE_CLUSTER__UPGRADE_AFTER_S": "10",
    "QUORATE_BACKUP__INTERVAL_S": "900",
}
CA_VOLUME = """
extraVolumes: [{ name: company, secret: { secretName: web, items: [{ key: tls.crt, path: tls.crt }] } }]
extraVolumeMounts: [{ name: company, mountPath: /etc/company }]
"""


def command(part: str) -> str:
    (found,) = (line for line in COMMANDS if part in line)
    return found


def replace(file: str, old: str, new: str) -> None:
    text = (WORK / file).read_text()
    assert text.count(old) == 1, f"{file} has {old!r} {text.count(old)} times"
    (WORK / file).write_text(text.replace(old, new))


def save_files() -> None:
    for _, name, text in BLOCKS:
        if name:
            (WORK / name).parent.mkdir(exist_ok=True)
            (WORK / name).write_text(text)
    for placeholder, value in SECRETS.items():
        replace("secrets.yaml", placeholder, value)
    variables = "".join(f'  - {{ name: {name}, value: "{value}" }}\n' for name, value in VARIABLES.items())
    replace("values.yaml", "\nenv:\n", f"{CA_VOLUME}env:\n{variables}")


def add_rule_of_success() -> None:
    (rule,) = (text for kind, _, text in BLOCKS if kind == "yml")
    bindings = WORK / "agent-calls/bindings.yaml"
    *kept, _last = bindings.read_text().splitlines(keepends=True)
    bindings.write_text("".join([*kept, rule]))
