# SPDX-License-Identifier: Apache-2.0
"""Each value of the chart has its effect or is refused, in every shape."""

import json
import re
import subprocess

import pytest
import yaml

from chart import CHART, as_released, pod_in
from framework.daemon import BIN
from pod_runner import daemon_of
from workload import names

DIGEST = "sha256:" + "ab" * 32
ZONES = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
AFFINITY = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
    "nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "Exists"}]}]}}}
# Injection accepts these too.
CONTAINER_VALUES = {
    "global.imageRegistry": "mirror.example:5000", "global.imagePullSecrets": ["mirror"],
    "image.repository": "registry.example/team/holdfast", "image.tag": "next", "image.digest": DIGEST,
    "image.pullPolicy": "Always", "imagePullSecrets": [{"name": "team"}],
    "securityContext.runAsUser": 1000680000, "securityContext.runAsGroup": 1000680001,
    "securityContext.readOnlyRootFilesystem": False,
    "startupProbe.failureThreshold": 600, "readinessProbe.exec": {"command": ["holdfast", "ping"]},
    "livenessProbe.enabled": False, "resources.limits.memory": "2Gi",
    "extraVolumes": [{"name": "ca", "secret": {"secretName": "ca"}}], "extraVolumeMounts": [{"name": "ca", "mountPath": "/ca"}],
    "extraEnv": [{"name": "NOTE", "value": 'a "b" \\ <é>\n'}, {"name": "HOLDFAST_ADMIN", "value": "[::]:7421"}],
    "extraEnvFrom": [{"secretRef": {"name": "more"}}], "config.drain-limit": "2m", "store.filesSecret": "database",
    "podLabels": {"example.org/team": "orders"}, "podAnnotations": {"example.org/owner": "on-call"},
}
POD_VALUES = {
    "podSecurityContext.fsGroup": 2000, "serviceAccount.create": True, "serviceAccount.name": "locks",
    "serviceAccount.annotations": {"iam/role": "locks"}, "priorityClassName": "system-cluster-critical",
    "nodeSelector": {"pool": "locks"}, "tolerations": [{"key": "dedicated", "operator": "Exists"}], "affinity": AFFINITY,
    "topologySpreadConstraints": [ZONES],
}
OTHER_VALUES = {
    "image.registry": "other.example", "store.url": "etcd://etcd:2379", "policy": {"rules": []},
    "existingPolicySecret": "mine", "openshift": True, "terminationGracePeriodSeconds": 45, "serviceAccount.automount": True,
    "http.enabled": True, "adminPort": 7431, "preflight": {"enabled": True, "timeoutSeconds": 5},
    "nameOverride": "other", "fullnameOverride": "other", "monitoring.podMonitor.enabled": True, "monitoring.rules.enabled": True,
}
CENTRAL_VALUES = {"central.replicas": 5, "central.service.port": 1, "central.allowFrom": [{"namespaceSelector": {}}],
                  "networkPolicy.enabled": False}
ALL_VALUES = CONTAINER_VALUES | POD_VALUES | OTHER_VALUES
SHAPES = ["central", "node", "sidecar"]


def check_container_values(pod):
    daemon, spec = daemon_of(pod), pod["spec"]
    assert (daemon["image"], daemon["imagePullPolicy"]) == (f"mirror.example:5000/team/holdfast:next@{DIGEST}", "Always")
    assert names(spec["imagePullSecrets"]) == ["mirror", "team"]
    assert daemon["securityContext"].items() >= {"runAsUser": 1000680000, "runAsGroup": 1000680001, "runAsNonRoot": True,
                                                 "readOnlyRootFilesystem": False}.items()
    assert (daemon["startupProbe"]["failureThreshold"], daemon["startupProbe"]["httpGet"]["path"]) == (600, "/startupz")
    assert "exec" in daemon["readinessProbe"] and "httpGet" not in daemon["readinessProbe"] and "livenessProbe" not in daemon
    assert daemon["resources"]["limits"] == {"memory": "2Gi"}
    assert "ca" in names(spec["volumes"]) and {"name": "ca", "mountPath": "/ca"} in daemon["volumeMounts"]
    assert [one for one in daemon["env"] if one["name"] in ("NOTE", "HOLDFAST_ADMIN")] == CONTAINER_VALUES["extraEnv"]
    assert daemon["envFrom"] == CONTAINER_VALUES["extraEnvFrom"]
    assert spec["terminationGracePeriodSeconds"] == 140
    assert pod["metadata"]["labels"]["example.org/team"] == "orders"
    assert pod["metadata"]["annotations"]["example.org/owner"] == "on-call"


def check_pod_values(pod):
    spec = pod["spec"]
    assert (spec["securityContext"]["fsGroup"], spec["serviceAccountName"]) == (2000, "locks")
    assert (spec["priorityClassName"], spec["nodeSelector"]) == ("system-cluster-critical", {"pool": "locks"})
    assert POD_VALUES["tolerations"][0] in spec["tolerations"] and spec["affinity"] == AFFINITY
    (spread,) = spec["topologySpreadConstraints"]
    assert spread.items() >= ZONES.items()
    assert {}.items() < spread["labelSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()


@pytest.mark.parametrize("shape", SHAPES)
def test_the_api_server_admits_a_pod_with_all_values(cluster, charts, new_namespace, shape):
    namespace = new_namespace("privileged" if shape == "node" else "restricted")
    cluster.helm("install", "-n", namespace, "locks", *charts.arguments(shape, CONTAINER_VALUES | POD_VALUES))
    pod = cluster.admit(namespace, pod_in(cluster.get(namespace, "deployments,daemonsets,cronjobs")))
    check_container_values(pod)
    check_pod_values(pod)
    assert cluster.get(namespace, "serviceaccount", "locks")["metadata"]["annotations"]["iam/role"] == "locks"
    if shape == "node":
        assert pod["spec"]["initContainers"][0]["command"][1] == "1000680000:1000680001"
        assert pod["spec"]["initContainers"][0]["image"] == daemon_of(pod)["image"]


@pytest.mark.parametrize("shape", ["central", "sidecar", "injection"])
def test_each_value_alone_changes_the_output_or_is_refused(charts, shape):
    usual, refused = charts.render(shape, {}), set()
    for path, value in (ALL_VALUES | (CENTRAL_VALUES if shape == "central" else {})).items():
        try:
            assert charts.render(shape, {path: value}) != usual, path
        except RuntimeError as error:
            assert path.split(".")[0] in str(error) or path.split(".")[1] in str(error)
            refused.add(path)
    assert refused == {"serviceAccount.annotations"} | {
        "sidecar": {"serviceAccount.automount"},  # the example's pod says the opposite
        "injection": {*POD_VALUES, "serviceAccount.automount"},
    }.get(shape, set())


def test_the_tests_know_every_value():
    tested = {path.split(".")[0] for path in ALL_VALUES | CENTRAL_VALUES} | {"shape", "injection", "node"}
    assert set(yaml.safe_load((CHART / "values.yaml").read_text())) == tested


@pytest.mark.parametrize("shape", ["central", "sidecar"])
@pytest.mark.parametrize(("path", "value", "named"), [
    ("securityContex", {}, "securityContex"),
    ("securityContext.runAsUsr", 1, "runAsUsr"),
    ("securityContext.capabilities.drops", ["ALL"], "drops"),
    ("securityContext.fsGroup", 1, "fsGroup"),
    ("podSecurityContext.fsgroup", 1, "fsgroup"),
    ("image.digest", "abc", "digest"),
    ("image.registry", "https://mirror.example", "registry"),
    ("imagePullSecrets", [{"nam": "a"}], "imagePullSecrets"),
    ("serviceAccount.nme", "a", "nme"),
    ("topologySpreadConstraints", [ZONES | {"minDomain": 2}], "minDomain"),
    ("livenessProbe.periodSecond", 1, "periodSecond"),
    ("livenessProbe.httpGet.pat", "/", "pat"),
    ("resources.limit", {}, "limit"),
    ("resources.limits.memroy", "1Gi", "memroy"),
    ("tolerations", [{"efect": "NoSchedule"}], "efect"),
    ("affinity.nodeAfinity", {}, "nodeAfinity"),
    ("extraEnv", [{"name": "A", "vaule": "b"}], "vaule"),
    ("extraEnvFrom", [{"secretref": {}}], "secretref"),
    ("extraVolumes", [{"name": "a", "secrets": {}}], "secrets"),
    ("extraVolumeMounts", [{"name": "a", "mountPath": "/a", "readonly": True}], "readonly"),
    ("http.port", 8080, "without http.enabled"),
    ("config.drain-limt", "1m", "drain-limt"),
    ("config.drain-limit", 60, "must be a duration"),
    ("injection.namespaces", ["a"], "without injection.enabled"),
    ("monitoring.rules.alerts.HoldfastDown.enabled", False, "without monitoring.rules.enabled"),
    ("policy", {"rule": []}, 'unknown key "rule"'),
])
def test_a_misspelt_value_is_named(charts, shape, path, value, named):
    with pytest.raises(RuntimeError, match=named):
        charts.render(shape, {path: value})


def test_values_that_cannot_apply_are_refused(charts):
    for shape, values, chart, named in [
        ("central", {"global.imageRegistery": "a"}, None, "imageRegistery"),
        ("central", {"injection.enabled": True}, None, "needs shape: sidecar"),
        ("injection", {"injection.enabled": False, "openshift": True}, None, "openshift reaches no pod"),
        ("node", {"securityContext.runAsGroup": None}, None, "also set securityContext.runAsGroup"),
        ("sidecar", {"topologySpreadConstraints": [ZONES]}, charts.released_example, "use the holdfast.pod template"),
    ]:
        with pytest.raises(RuntimeError, match=named):
            charts.render(shape, values, chart=chart)


@pytest.mark.parametrize(("shape", "port", "address"), [
    ("central", None, "0.0.0.0:7422"), ("central", 8080, "0.0.0.0:8080"), ("node", None, "unix:///run/holdfast/http.sock"),
    ("sidecar", None, "unix:///run/holdfast/http.sock"), ("sidecar", 8080, "127.0.0.1:8080"),
])
def test_the_http_api_is_served_where_its_clients_are(charts, shape, port, address):
    assert "HOLDFAST_HTTP" not in names(daemon_of(pod_in(charts.render(shape, {})))["env"])
    objects = charts.render(shape, {"http.enabled": True, "http.port": port})
    daemon = daemon_of(pod_in(objects))
    assert {"name": "HOLDFAST_HTTP", "value": address} in daemon["env"]
    if shape == "central":
        specs = {one["kind"]: one.get("spec") for one in objects}
        assert {"name": "holdfast-http", "containerPort": port or 7422} in daemon["ports"]
        assert specs["Service"]["ports"][1].items() >= {"port": port or 7422, "targetPort": "holdfast-http"}.items()
        assert {"port": "holdfast-http"} in specs["NetworkPolicy"]["ingress"][1]["ports"]


@pytest.mark.parametrize(("shape", "values", "leases"), [
    ("central", {}, []), ("node", {}, ["1m"]), ("sidecar", {}, ["1m"]), ("sidecar", {"config.session-lease": "30s"}, [])])
def test_a_daemon_without_a_peer_has_a_longer_session_lease(charts, shape, values, leases):
    variables = daemon_of(pod_in(charts.render(shape, values)))["env"]
    assert [one["value"] for one in variables if one["name"] == "HOLDFAST_SESSION_LEASE"] == leases


@pytest.mark.parametrize(("shape", "enabled", "guarded"), [
    ("injection", "auto", True), ("injection", False, False), ("central", "auto", False), ("central", True, True), ("sidecar", True, True)])
def test_a_hook_guards_the_store_with_injection_or_on_request(charts, shape, enabled, guarded):
    names = [one["metadata"]["name"] for one in charts.render(shape, {"preflight.enabled": enabled})]
    assert ("locks-holdfast-guard" in names) == guarded


def test_config_accepts_the_daemons_options():
    options = re.findall(r"^  --([a-z0-9-]+)", subprocess.check_output([f"{BIN}/holdfastd", "--help"], text=True), re.MULTILINE)
    schema = json.loads((CHART / "values.schema.json").read_text())
    assert sorted(schema["properties"]["config"]["propertyNames"]["enum"]) == sorted(options[:options.index("config")])


@pytest.mark.parametrize(("values", "image"), [
    ({"image.digest": DIGEST}, f"holdfast@{DIGEST}"),
    ({"image.tag": "1", "image.registry": "a.example/"}, "a.example/holdfast:1"),
    ({"image.tag": "1", "image.registry": "a.example", "global.imageRegistry": "b.example/c"}, "b.example/c/holdfast:1"),
    ({"image.tag": "1", "image.registry": "a.example", "image.repository": "team/holdfast"}, "a.example/team/holdfast:1"),
    ({"image.tag": "1", "image.registry": "a.example", "image.repository": "localhost:5000/holdfast"}, "a.example/holdfast:1"),
])
def test_the_images_name(charts, values, image):
    assert daemon_of(pod_in(charts.render("central", values)))["image"] == image


@pytest.mark.parametrize("shape", ["central", "sidecar", "injection"])
def test_openshift_assigns_the_user(charts, shape):
    openshift = "--api-versions=security.openshift.io/v1"

    def ids(values, *flags):
        objects = [one for one in charts.render(shape, values, *flags) if one["kind"] not in ("Service", "ConfigMap")]
        return set(re.findall(r"runAsUser|runAsGroup|supplementalGroups/-|supplementalGroups': \[", str(objects)))

    assert ids({}, openshift) == ids({"openshift": True}) == set()
    assert ids({"openshift": False}, openshift) == ids({}) >= {"runAsUser", "runAsGroup"}
    assert ids({"securityContext.runAsUser": 5, "securityContext.runAsGroup": 5}, openshift) == ids({})
    if shape != "sidecar":  # Helm 4.2 ignores a null that a parent chart gives its dependency
        assert ids({"securityContext.runAsUser": None, "securityContext.runAsGroup": None}) == set()


@pytest.mark.parametrize("shape", SHAPES)
def test_the_containers_defaults_do_not_override_the_pods_user(charts, shape):
    pod = pod_in(charts.render(shape, {"podSecurityContext": {"runAsUser": 5, "runAsGroup": 6, "runAsNonRoot": True}}))
    assert (pod["spec"]["securityContext"] | daemon_of(pod)["securityContext"]).items() >= {"runAsUser": 5, "runAsGroup": 6}.items()
    if shape == "node":
        (chown,) = pod["spec"]["initContainers"]
        assert (chown["command"][1], chown["securityContext"]["runAsNonRoot"]) == ("5:6", False)


@pytest.mark.parametrize(("limit", "seconds"), [
    ("0", 30), ("250ms", 30), ("45s", 65), ("1m30s", 110), ("1.5min", 110), ("2minutes", 140), ("1h", 3620), ("20500ms", 41)])
def test_the_grace_period_follows_the_drain_limit(charts, limit, seconds):
    subprocess.run([f"{BIN}/holdfastd", f"--drain-limit={limit}", "--check-config"], check=True, capture_output=True)
    variable = {"config.drain-limit": "5m", "extraEnv": [{"name": "HOLDFAST_DRAIN_LIMIT", "value": limit}]}
    for shape, values in [("central", {"config.drain-limit": limit}), ("sidecar", variable)]:
        assert pod_in(charts.render(shape, values))["spec"]["terminationGracePeriodSeconds"] == seconds


def test_a_grace_period_that_cuts_the_drain_short_is_refused(charts):
    with pytest.raises(RuntimeError, match="at least 66"):
        charts.render("central", {"config.drain-limit": "1m", "terminationGracePeriodSeconds": 60})


@pytest.mark.parametrize("shape", SHAPES)
def test_the_released_charts_values_give_the_same_objects(charts, shape):
    defaults = charts.released / "values.yaml"
    known = yaml.safe_load(defaults.read_text())
    values = {key: value for key, value in ALL_VALUES.items() if key in known and key != "existingPolicySecret"} | {
        "shape": shape, "image.tag": "1", "config.max-lease": "30s", "global.imagePullPolicy": "of another chart",
        "extraEnv": [{"name": "A", "value": "b"}], "terminationGracePeriodSeconds": 12, "monitoring.podMonitor.enabled": True}

    def objects(chart):
        found = charts.render("central", values, chart=chart, base=defaults)
        if shape != "sidecar":
            as_released(pod_in(found)["spec"])
        rendered = [json.dumps(one, sort_keys=True) for one in found]
        return sorted(re.sub(r'version": "[^"]*"', "", text) for text in rendered)

    assert objects(CHART) == objects(charts.released)


def test_a_parent_chart_written_for_the_released_chart_gets_the_same_daemon(charts):
    values = {"image.tag": "1", "nodeSelector": {"ignored": "as before"}}
    assert daemon_of(pod_in(charts.render("sidecar", values, chart=charts.released_example))) == daemon_of(
        pod_in(charts.render("sidecar", values)))
