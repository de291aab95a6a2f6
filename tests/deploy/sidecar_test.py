# SPDX-License-Identifier: Apache-2.0
"""The chart's two ways to add the sidecar: injection by the API server, and the holdfast.pod template."""

import contextlib
import json

import pytest

from chart import pod_in
from pod_runner import check_probes, daemon_of
from values_test import (
    CONTAINER_VALUES,
    POD_VALUES,
    check_container_values,
    check_pod_values,
)
from workload import application, check_client, names


def inject(cluster, charts, namespace, values, into=None):
    """Installs the chart, and waits until the API server applies its policy."""
    cluster.helm("install", "-n", namespace, "locks", *charts.arguments("injection", values))

    def applies(_):
        with contextlib.suppress(RuntimeError):  # the namespace may not have its service account yet
            return "holdfastd" in str(cluster.admit(into or namespace, application()))

    cluster.wait_for(namespace, "configmaps", applies, "the policy applies")


@pytest.fixture(params=["injection", "template"])
def add_sidecar(request, cluster, charts, new_namespace, tmp_path):
    """Takes values and a pod template, and returns the pod that the API server admits."""
    def add(values, pod):
        namespace = new_namespace()
        if request.param == "injection":
            inject(cluster, charts, namespace, values)
        else:
            pod = through_template(charts, tmp_path, values, pod)
            cluster.wait_for(namespace, "serviceaccounts", bool, "the namespace has its service account")
        return cluster.admit(namespace, pod)

    return add


def through_template(charts, folder, values, pod):
    (folder / "job.yaml").write_text(
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: shop}, spec: {template: "
        f'{{{{ include "holdfast.pod" (list .Subcharts.holdfast `{json.dumps(pod)}`) | fromYaml | toJson }}}} }}}}')
    return pod_in(charts.render("sidecar", values, chart=charts.parent(folder.name, folder / "job.yaml")))


def test_the_daemon_starts_after_the_proxy_and_before_its_clients(add_sidecar):
    pod = add_sidecar({}, application())
    assert names(pod["spec"]["initContainers"]) == ["setup", "proxy", "holdfastd", "migrate"]
    check_client(pod, "migrate", "app", "worker")
    assert pod["spec"]["securityContext"]["supplementalGroups"] == [174200, 7420]
    assert names(pod["spec"]["containers"][0]["env"]) == ["HOLDFAST_ADDRESS", "HOLDFAST_ADDRESS_OLD"]


def test_an_annotation_starts_the_daemon_last(add_sidecar):
    pod = application()
    pod["metadata"]["annotations"] = {"holdfast.example/start": "last"}
    pod = add_sidecar({}, pod)
    assert names(pod["spec"]["initContainers"]) == ["setup", "proxy", "migrate", "holdfastd"]
    check_client(pod, "app", "worker")


def test_a_pod_keeps_what_it_sets_itself(add_sidecar):
    pod = application()
    address = [{"name": "HOLDFAST_ADDRESS", "value": "central:7420"}]
    mount = {"name": "holdfast", "mountPath": "/run/holdfast"}
    pod["spec"]["containers"][1] |= {"env": address, "volumeMounts": [mount]}
    pod["spec"] |= {"terminationGracePeriodSeconds": 600, "imagePullSecrets": [{"name": "own"}, {"name": "both"}],
                    "automountServiceAccountToken": False}
    pod["spec"]["securityContext"]["supplementalGroups"] = [7420]
    spec = add_sidecar({"imagePullSecrets": ["both", "new"]}, pod)["spec"]
    assert (spec["containers"][1]["env"], spec["containers"][1]["volumeMounts"]) == (address, [mount])
    assert spec["terminationGracePeriodSeconds"] == 600
    assert names(spec["imagePullSecrets"]) == ["own", "both", "new"]
    assert spec["securityContext"]["supplementalGroups"] == [7420]


def test_values_reach_the_sidecar(add_sidecar):
    pod = add_sidecar(CONTAINER_VALUES, application())
    check_container_values(pod)
    check_client(pod, "migrate", "app", "worker")


def test_the_template_adds_the_pods_values_or_names_the_conflict(charts, tmp_path):
    check_pod_values(pod_in(charts.render("sidecar", POD_VALUES)))
    pod = application()
    pod["spec"]["nodeSelector"] = {"pool": "own"}
    with pytest.raises(RuntimeError, match=r'spec.nodeSelector.pool to "own".*"locks"'):
        through_template(charts, tmp_path, POD_VALUES, pod)


def test_one_label_is_enough_in_the_listed_namespaces(cluster, charts, new_namespace, folder, redis_server):
    platform, shop, other = new_namespace(), new_namespace("baseline"), new_namespace("baseline")
    inject(cluster, charts, platform, {"injection.namespaces": [shop], "monitoring.podMonitor.enabled": True}, into=shop)
    bare = {"metadata": {"labels": {"holdfast": "sidecar"}},
            "spec": {"automountServiceAccountToken": False, "containers": [{"name": "app", "image": "app"}]}}
    cluster.create({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop"},
                    "spec": {"selector": {"matchLabels": {"holdfast": "sidecar"}}, "template": bare}}, namespace=shop)
    (pod,) = cluster.pods(shop, 1)
    check_client(pod, "app")
    check_probes(cluster, pod, folder, redis_server)
    monitor = cluster.get(platform, "podmonitor", "locks-holdfast")["spec"]
    assert monitor["namespaceSelector"]["matchNames"] == [shop]
    assert monitor["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()

    again = cluster.admit(shop, {"metadata": bare["metadata"], "spec": pod["spec"]})
    assert again["spec"]["initContainers"] == [daemon_of(pod)]
    assert "initContainers" not in cluster.admit(shop, {"spec": bare["spec"]})["spec"]
    assert "initContainers" not in cluster.admit(other, bare)["spec"]

    cluster.helm("uninstall", "-n", platform, "locks")
    cluster.wait_for(shop, "pods", lambda _: "holdfastd" not in str(cluster.admit(shop, bare)), "the policy is gone")


@pytest.mark.parametrize(("served", "used"), [([], "v1"), (["v1beta1"], "v1beta1"), (["v1", "v1beta1"], "v1")])
def test_injection_uses_the_newest_api_that_is_served(charts, served, used):
    flags = [f"--api-versions=admissionregistration.k8s.io/{version}/MutatingAdmissionPolicy" for version in served]
    versions = [one["apiVersion"] for one in charts.render("injection", {}, *flags) if one["kind"].startswith("Mutating")]
    assert versions == [f"admissionregistration.k8s.io/{used}"] * 2
