# SPDX-License-Identifier: Apache-2.0
"""The kustomize overlays, applied to an API server."""

import copy
import json
import os

import pytest
import yaml

from cluster import ROOT
from pod_runner import check_probes, daemon_of

KUBERNETES = ROOT / "deploy/kubernetes"
OVERLAYS = sorted(path.name for path in (KUBERNETES / "overlays").iterdir())
# By shape: the strictest Pod Security level that admits it, and its pods. One of the two nodes is tainted.
SHAPES = {"central": ("restricted", 2), "node": ("privileged", 2), "sidecar": ("restricted", 3)}


@pytest.mark.parametrize("overlay", OVERLAYS)
def test_pods_are_admitted_and_their_probes_follow_the_store(cluster, new_namespace, folder, redis_server, overlay):
    shape, store = overlay.split("-")
    level, count = SHAPES[shape]
    namespace = new_namespace(level)
    cluster.kubectl("-n", namespace, "apply", "--validate=strict", "-k", KUBERNETES / "overlays" / overlay)
    pod = cluster.pods(namespace, count)[0]
    assert [port["containerPort"] for port in daemon_of(pod)["ports"]] == ([7420, 7421] if shape == "central" else [7421])
    if shape == "node":
        assert pod["spec"]["priority"] > 1_000_000_000
    if shape == "sidecar":
        assert cluster.get(namespace, "networkpolicies") == []
    if store == "redis":
        check_probes(cluster, pod, folder, redis_server)


def test_the_node_agent_needs_a_privileged_namespace(cluster, new_namespace):
    namespace = new_namespace("baseline")
    cluster.kubectl("-n", namespace, "apply", "-k", KUBERNETES / "overlays/node-redis")
    cluster.wait_for(namespace, "events", lambda events: "hostPath" in str(events), "Pod Security refuses the pods")
    assert cluster.get(namespace, "pods") == []


def workloads():
    """One labelled workload of each kind, with the pod of the example."""
    template = yaml.safe_load((KUBERNETES / "example/workload.yaml").read_text())["spec"]["template"]
    for kind in ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob"):
        name, pod = kind.lower(), copy.deepcopy(template)
        pod["metadata"]["labels"] = {"app": name}
        spec = {"template": pod}
        if "Job" not in kind:
            pod["spec"]["restartPolicy"] = "Always"
            spec["selector"] = {"matchLabels": {"app": name}}
        if kind == "CronJob":
            spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": spec}}
        yield {"apiVersion": "batch/v1" if "Job" in kind else "apps/v1", "kind": kind,
               "metadata": {"name": name, "labels": {"holdfast": "sidecar"}}, "spec": spec}


def test_every_kind_of_workload_gets_the_same_sidecar(cluster, new_namespace, tmp_path):
    (tmp_path / "workloads.yaml").write_text(yaml.safe_dump_all(workloads()))
    components = [os.path.relpath(KUBERNETES / name, tmp_path) for name in ("sidecar", "stores/redis")]
    (tmp_path / "kustomization.yaml").write_text(json.dumps({"resources": ["workloads.yaml"], "components": components}))
    namespace = new_namespace()
    cluster.kubectl("-n", namespace, "apply", "--validate=strict", "-k", tmp_path)
    cluster.kubectl("-n", namespace, "create", "job", "manual", "--from=cronjob/cronjob")
    pods = cluster.pods(namespace, 6)
    assert all(daemon_of(pod) == daemon_of(pods[0]) and pod["metadata"]["labels"]["holdfast"] == "sidecar" for pod in pods)
