#!/usr/bin/env python3
"""Gives each volume claim of the test cluster a folder, and deletes the folder with the claim.

Usage: volumes.py FOLDER (kubectl finds the cluster through KUBECONFIG)
"""
import json
import pathlib
import shutil
import subprocess
import sys
import threading
import time


def kubectl(*arguments, **options):
    return subprocess.run(["kubectl", *arguments], check=True, capture_output=True, text=True, **options).stdout


def volume(claim, folder):
    """A volume that all nodes can mount. The kubelet gives it to the pod's fsGroup, as it does for real disks."""
    return {
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": folder.name},
        "spec": {
            "capacity": claim["spec"]["resources"]["requests"],
            "accessModes": claim["spec"]["accessModes"],
            "storageClassName": "standard",
            "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": {"namespace": claim["metadata"]["namespace"], "name": claim["metadata"]["name"], "uid": claim["metadata"]["uid"]},
            "local": {"path": str(folder)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}},
        },
    }


def provide(folders):
    claims = json.loads(kubectl("get", "persistentvolumeclaims", "--all-namespaces", "-o", "json"))["items"]
    for claim in claims:
        if claim["status"].get("phase") == "Pending" and claim["spec"].get("storageClassName") == "standard":
            folder = folders / ("pvc-" + claim["metadata"]["uid"])
            folder.mkdir(parents=True, exist_ok=True)
            kubectl("apply", "-f", "-", input=json.dumps(volume(claim, folder)))
    for item in json.loads(kubectl("get", "persistentvolumes", "-o", "json"))["items"]:
        if item["status"].get("phase") == "Released":
            kubectl("delete", "persistentvolume", item["metadata"]["name"])
            shutil.rmtree(item["spec"]["local"]["path"], ignore_errors=True)


def watch(kind, changed):
    while True:
        with subprocess.Popen(["kubectl", "get", kind, "--all-namespaces", "--watch", "-o", "name"], stdout=subprocess.PIPE) as events:
            for _ in events.stdout:
                changed.set()
        time.sleep(1)


def main():
    changed = threading.Event()
    for kind in ["persistentvolumeclaims", "persistentvolumes"]:
        threading.Thread(target=watch, args=(kind, changed), daemon=True).start()
    while changed.wait():
        changed.clear()
        try:
            provide(pathlib.Path(sys.argv[1]))
        except subprocess.CalledProcessError as error:
            print(error.stderr, file=sys.stderr, flush=True)
            changed.set()
        time.sleep(1)


if __name__ == "__main__":
    main()
