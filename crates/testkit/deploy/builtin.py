"""Validates Kubernetes manifests against the schemas of two releases, and prints those of other APIs, a JSON line each."""

import json
import pathlib
import sys

import kubernetes_validate
import yaml

# The oldest and the newest one that the chart is for.
RELEASES = ("1.25", "1.37")


def check(file, manifest):
    for release in RELEASES:
        try:
            kubernetes_validate.validate(manifest, release, strict=True)
        except kubernetes_validate.ValidationError as error:
            place = ".".join(str(part) for part in error.path)
            name = manifest["metadata"]["name"]
            sys.exit(f"{file}: Kubernetes {release}: {manifest['kind']} {name}: {place}: {error.message}")


for path in map(pathlib.Path, sys.argv[1:]):
    for manifest in yaml.safe_load_all(path.read_text(encoding="utf-8")):
        if manifest is None:
            continue
        if manifest["apiVersion"] in ("v1", "apps/v1", "policy/v1", "networking.k8s.io/v1"):
            check(path.stem, manifest)
        else:
            print(json.dumps([path.stem, manifest]))
