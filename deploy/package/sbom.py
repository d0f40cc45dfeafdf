#!/usr/bin/env python3
"""Prints a software bill of materials (CycloneDX 1.6): the crates in the binary `quorate`, and the system libraries that the
container image adds."""
import argparse
import json
import os
import subprocess
import time
import tomllib
from pathlib import Path

ROOT = Path(__file__).parent.parent.parent


def output(*command):
    return subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout


def crates(target):
    """All crates that the binary contains, and what each depends on."""
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target))
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    found, waiting = {}, [next(id for id, package in packages.items() if package["name"] == "quorate")]
    while waiting:
        crate = waiting.pop()
        if crate in found:
            continue
        # `None` is a normal dependency, neither of the tests nor of the build script.
        found[crate] = [dep["pkg"] for dep in nodes[crate]["deps"] if any(kind["kind"] is None for kind in dep["dep_kinds"])]
        waiting += found[crate]
    return packages, found


def component(package, checksums):
    name, version = package["name"], package["version"]
    result = {"type": "library", "bom-ref": reference(package), "name": name, "version": version}
    if package["license"]:
        result["licenses"] = [{"expression": package["license"].replace("/", " OR ")}]
    if (name, version) in checksums:
        result["hashes"] = [{"alg": "SHA-256", "content": checksums[name, version]}]
    return result | {"purl": reference(package)}


def reference(package):
    return f"pkg:cargo/{package['name']}@{package['version']}"


def system_libraries(names):
    for name in names:
        version, architecture = output("dpkg-query", "-W", "-f", "${Version} ${Architecture}", name).split()
        reference = f"pkg:deb/debian/{name}@{version}?arch={architecture}"
        yield {"type": "library", "bom-ref": reference, "name": name, "version": version, "purl": reference}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True)
    parser.add_argument("--target", required=True, help="Rust's name of the platform")
    parser.add_argument("system_packages", nargs="*", help="Debian packages of the system libraries")
    options = parser.parse_args()
    packages, found = crates(options.target)
    lock = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(crate["name"], crate["version"]): crate["checksum"] for crate in lock if "checksum" in crate}
    quorate, *others = sorted(found, key=lambda id: (packages[id]["name"] != "quorate", reference(packages[id])))
    time_of_commit = time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))
    bom = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time_of_commit),
            "component": component(packages[quorate], checksums) | {"type": "application", "version": options.version},
        },
        "components": [component(packages[id], checksums) for id in others] + list(system_libraries(options.system_packages)),
        "dependencies": [
            {"ref": reference(packages[id]), "dependsOn": sorted(reference(packages[dep]) for dep in found[id])}
            for id in [quorate, *others]
        ],
    }
    print(json.dumps(bom, indent=1))


if __name__ == "__main__":
    main()
