# SPDX-License-Identifier: Apache-2.0
"""The kustomize overlays, applied to an API server."""

import copy
import json
import os

import pytest
import yaml

from cluster import ROOT
from pod_runner import check_probes, daemon_of
from workload import application, check_client, names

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
    assert ({"name": "HOLDFAST_SESSION_LEASE", "value": "1m"} in daemon_of(pod)["env"]) == (shape != "central")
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


def test_the_cronjob_of_the_manual_is_admitted_with_a_sidecar(cluster, new_namespace, tmp_path):
    (tmp_path / "cronjob.yaml").write_text((ROOT / "docs/jobs.md").read_text().split("```yaml\n")[1].split("```")[0])
    components = [os.path.relpath(KUBERNETES / name, tmp_path) for name in ("sidecar", "stores/redis")]
    (tmp_path / "kustomization.yaml").write_text(json.dumps({"resources": ["cronjob.yaml"], "components": components}))
    namespace = new_namespace("baseline")
    cluster.kubectl("-n", namespace, "apply", "--validate=strict", "-k", tmp_path)
    cluster.kubectl("-n", namespace, "create", "job", "manual", "--from=cronjob/report")
    (pod,) = cluster.pods(namespace, 1)
    assert daemon_of(pod) and [variable["name"] for variable in pod["spec"]["containers"][0]["env"]] == ["HOLDFAST_ADDRESS"]


def test_every_kind_of_workload_gets_the_same_sidecar(cluster, new_namespace, tmp_path):
    (tmp_path / "workloads.yaml").write_text(yaml.safe_dump_all(workloads()))
    components = [os.path.relpath(KUBERNETES / name, tmp_path) for name in ("sidecar", "stores/redis")]
    (tmp_path / "kustomization.yaml").write_text(json.dumps({"resources": ["workloads.yaml"], "components": components}))
    namespace = new_namespace()
    cluster.kubectl("-n", namespace, "apply", "--validate=strict", "-k", tmp_path)
    cluster.kubectl("-n", namespace, "create", "job", "manual", "--from=cronjob/cronjob")
    pods = cluster.pods(namespace, 6)
    assert all(daemon_of(pod) == daemon_of(pods[0]) and pod["metadata"]["labels"]["holdfast"] == "sidecar" for pod in pods)
    for pod in pods:
        check_client(pod, "report")


def kustomize(cluster, folder, text):
    folder.mkdir(exist_ok=True)
    (folder / "workload.yaml").write_text(text)
    (folder / "kustomization.yaml").write_text(json.dumps({
        "resources": ["workload.yaml"], "components": [os.path.relpath(KUBERNETES / "sidecar", folder)]}))
    return list(yaml.safe_load_all(cluster.kubectl("kustomize", folder)))


@pytest.mark.parametrize("flow_style", [False, True])
@pytest.mark.parametrize("first", [False, True])
def test_the_sidecar_follows_the_pods_proxy_and_keeps_its_settings(cluster, new_namespace, tmp_path, first, flow_style):
    pod, namespace = application(), new_namespace()
    # Workloads written for earlier releases set these themselves.
    pod["spec"]["containers"][1] |= {"env": [{"name": "HOLDFAST_ADDRESS", "value": "unix:///run/holdfast/holdfast.sock"}],
                                     "volumeMounts": [{"name": "holdfast", "mountPath": "/run/holdfast", "readOnly": True}]}
    metadata = {"labels": {"holdfast": "sidecar"}, "annotations": {"holdfast.example/start": "first"} if first else {}}
    text = yaml.safe_dump_all([
        {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "a", **copy.deepcopy(metadata)},
         "spec": {"jobTemplate": {"spec": {"template": pod}}}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", **metadata}, "spec": {"template": pod}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "unlabelled"}, "spec": {"template": pod}},
    ], default_flow_style=flow_style, default_style='"' if flow_style else None).replace("--- ", "---\n")
    deployment, unlabelled, cronjob = kustomize(cluster, tmp_path, text)
    assert unlabelled["spec"]["template"] == pod
    assert cronjob["spec"]["jobTemplate"]["spec"]["template"] == deployment["spec"]["template"]
    pod = cluster.admit(namespace, deployment["spec"]["template"])
    own = ["setup", "proxy", "migrate"]
    assert names(pod["spec"]["initContainers"]) == (["holdfastd", *own] if first else [*own, "holdfastd"])
    check_client(pod, "app", "worker", *(own if first else []))
    assert pod["spec"]["securityContext"]["supplementalGroups"] == [174200, 7420]
    assert names(pod["spec"]["containers"][0]["env"]).count("HOLDFAST_ADDRESS_OLD") == 1
    assert "cache" in names(pod["spec"]["containers"][0]["volumeMounts"])
    assert names(daemon_of(pod)["env"]).count("HOLDFAST_ADDRESS") == 1


def test_two_bases_with_the_sidecar_can_be_combined(cluster, tmp_path):
    for workload in list(workloads())[:2]:
        kustomize(cluster, tmp_path / workload["kind"], yaml.safe_dump(workload))
    (tmp_path / "kustomization.yaml").write_text("resources: [Deployment, StatefulSet]")
    assert [one["kind"] for one in yaml.safe_load_all(cluster.kubectl("kustomize", tmp_path))] == ["Deployment", "StatefulSet"]
