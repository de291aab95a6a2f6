# SPDX-License-Identifier: Apache-2.0
"""The Helm chart: install, upgrade and uninstall against an API server."""

import json
import re
import shlex
import subprocess

import pytest
import yaml

from chart import CHART, as_released
from cluster import ROOT
from framework.cli import holdfast
from framework.daemon import BIN
from pod_runner import PodRunner, check_probes, daemon_of

STORE = "--set=store.url=redis://redis:6379/0"
TLS = "--set=central.tls.secretName=holdfast-tls"
POLICY = {"identities": {"orders": {"certificate": "orders"}},
          "rules": [{"identity": "orders", "namespace": "default", "prefix": "orders/", "allow": ["acquire"]}]}


def settings_of(workload):
    return workload["spec"]["template"]["metadata"]["annotations"]["holdfast.example/settings"]


def test_the_chart_is_valid_and_has_the_programs_version(cluster):
    cluster.helm("lint", "--strict", CHART, STORE, TLS)
    version = subprocess.check_output([f"{BIN}/holdfast", "--version"], text=True).split()[0]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version


@pytest.mark.parametrize(("values", "named"), [
    ([TLS], "store.url"),
    ([STORE], "central.tls.secretName"),
    ([STORE, TLS, "--set=store.existingSecret=s"], "store.existingSecret"),
    (["--set=store.url=memory:", TLS], "embedded store"),
    ([STORE, TLS, "--set=shape=daemonset"], "shape"),
    ([STORE, TLS, "--set=central.replica=3"], "replica"),
    ([STORE, TLS, "--set=config.listen=:1"], "config.listen"),
])
def test_wrong_values_are_named(cluster, values, named):
    with pytest.raises(RuntimeError, match=named):
        cluster.helm("template", CHART, *values)


@pytest.mark.parametrize(("shape", "level", "kind"), [("central", "restricted", "deployment"), ("node", "privileged", "daemonset")])
def test_install_upgrade_and_uninstall(cluster, new_namespace, folder, redis_server, shape, level, kind):
    namespace = new_namespace(level)
    release = ["-n", namespace, "locks", CHART, STORE, TLS, f"--set=shape={shape}"]
    cluster.helm("install", *release)
    check_probes(cluster, cluster.pods(namespace, 2)[0], folder, redis_server)
    before = settings_of(cluster.get(namespace, kind, "locks-holdfast"))

    cluster.helm("upgrade", *release, "--set=image.tag=next", "--set=config.max-lease=30s")
    assert settings_of(cluster.get(namespace, kind, "locks-holdfast")) != before
    pods = cluster.wait_for(namespace, "pods", lambda pods: "holdfast:next" in str(pods), "a new pod is admitted")
    if shape == "central":  # the new one never becomes ready here, so both old ones must stay
        old = "holdfast:" + yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
        assert sorted(daemon_of(pod)["image"] for pod in pods) == [old, old, "holdfast:next"]

    cluster.helm("uninstall", "-n", namespace, "locks")
    assert cluster.get(namespace, f"{kind},configmap,secret,service,networkpolicy", "-l=app.kubernetes.io/instance=locks") == []


def test_values_reach_the_daemon(cluster, new_namespace, folder, redis_server, authority, tmp_path):
    namespace = new_namespace()
    url = 'redis://app:p%40ss"word@redis:6379/0'
    cluster.kubectl("-n", namespace, "create", "secret", "generic", "mine", f"--from-literal=url={url}")
    (tmp_path / "values.json").write_text(json.dumps({
        "store": {"existingSecret": "mine", "existingSecretKey": "url"},
        "config": {"no-grace": True, "max-lease": "5s", "max-holds": 2_000_000, "release-delay": ["default:a=1s"]},
        "policy": POLICY,
        "podLabels": {"team": "orders"},
    }))
    cluster.helm("install", "-n", namespace, "holdfast", CHART, TLS, "-f", tmp_path / "values.json")
    pod = cluster.pods(namespace, 2)[0]
    assert pod["metadata"]["labels"]["team"] == "orders"
    with PodRunner(cluster, pod, folder, redis_server.url) as runner:
        assert runner.secret_store == url
        cert, key = authority.issue("orders", "DNS:orders")
        client = [f"127.0.0.1:{runner.ports['holdfast']}", f"--tls-ca={authority.file}", f"--tls-cert={cert}", f"--tls-key={key}"]
        assert holdfast(*client, "run", "orders/1", "--", "true").returncode == 0
        assert "to 5s" in holdfast(*client, "acquire", "orders/1", "--lease=6s").stderr
        assert "PERMISSION_DENIED" in holdfast(*client, "--json", "acquire", "other").stderr


def test_monitoring_selects_the_pods_and_has_the_projects_rules(cluster, new_namespace):
    namespace = new_namespace()
    cluster.helm("install", "-n", namespace, "holdfast", CHART, STORE, "--set=central.plaintext=true",
                 "--set=monitoring.podMonitor.enabled=true,monitoring.podMonitor.labels.release=prometheus",
                 "--set=monitoring.rules.enabled=true")
    pod, monitor = cluster.pods(namespace, 2)[0], cluster.get(namespace, "podmonitor", "holdfast")
    assert monitor["metadata"]["labels"]["release"] == "prometheus"
    assert monitor["spec"]["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    assert monitor["spec"]["podMetricsEndpoints"][0]["port"] in [port["name"] for port in daemon_of(pod)["ports"]]
    alerts = yaml.safe_load((ROOT / "deploy/monitoring/alerts.yaml").read_text())
    assert cluster.get(namespace, "prometheusrule", "holdfast")["spec"] == alerts


def test_a_parent_chart_includes_the_sidecar(cluster, new_namespace, folder, redis_server, charts):
    namespace, example = new_namespace(), charts.example
    cluster.helm("install", "-n", namespace, "report", example)
    cluster.helm("upgrade", "-n", namespace, "report", example, "--set=holdfast.config.log-format=json")
    cluster.kubectl("-n", namespace, "create", "job", "manual", "--from=cronjob/report")
    (pod,) = cluster.pods(namespace, 1)
    assert daemon_of(pod)["restartPolicy"] == "Always"
    assert cluster.get(namespace, "networkpolicies") == []
    check_probes(cluster, pod, folder, redis_server)


def test_the_documented_command_accepts_the_commas_of_a_sentinel_url(cluster, new_namespace, folder, redis_server):
    url = "redis+sentinel://a:26379,b:26379,c:26379/mymaster"
    command = re.search(r"^helm (install (.*\\\n)*.*)", (ROOT / "docs/kubernetes.md").read_text(), re.MULTILINE)[1]
    command = re.sub(r"store\.url=\S+", f"store.url={url}", command.replace("\\\n", ""))
    namespace = new_namespace()
    cluster.helm("-n", namespace, *(CHART if word == "deploy/helm/holdfast" else word for word in shlex.split(command)))
    with PodRunner(cluster, cluster.pods(namespace, 2)[0], folder, redis_server.url) as runner:
        assert runner.secret_store == url


@pytest.mark.parametrize("reuse", ["--reuse-values", "--reset-then-reuse-values"])
def test_an_upgrade_from_the_released_chart_keeps_the_pods_settings(cluster, new_namespace, charts, reuse):
    namespace = new_namespace()
    cluster.helm("install", "-n", namespace, "holdfast", charts.released, STORE, TLS, "--set=image.tag=pinned")
    before = cluster.get(namespace, "deployment", "holdfast")["spec"]["template"]["spec"]
    cluster.helm("upgrade", "-n", namespace, "holdfast", CHART, reuse,
                 "--set=config.drain-limit=1m,startupProbe.periodSeconds=2,securityContext.runAsUser=9")
    before["terminationGracePeriodSeconds"] = 80
    before["containers"][0]["startupProbe"]["periodSeconds"] = 2
    before["containers"][0]["securityContext"]["runAsUser"] = 9
    assert as_released(cluster.get(namespace, "deployment", "holdfast")["spec"]["template"]["spec"]) == as_released(before)


@pytest.mark.parametrize("released", [False, True])
def test_each_change_of_store_needs_its_own_confirmation(cluster, new_namespace, charts, released):
    namespace = new_namespace()
    cluster.helm("install", "-n", namespace, "holdfast", charts.released if released else CHART, STORE, TLS)
    cluster.kubectl("-n", namespace, "create", "secret", "generic", "mine",
                    "--from-literal=HOLDFAST_STORE=redis://redis:6379/0", "--from-literal=other=etcd://etcd")

    def upgrade(*values):
        cluster.helm("upgrade", "-n", namespace, "holdfast", CHART, STORE, TLS, *(f"--set={one}" for one in values))

    def refused(*values):
        with pytest.raises(RuntimeError, match="could hold the same lock") as refusal:
            upgrade(*values)
        return re.search(r"store\.confirmChange=[\w.-]+", str(refusal.value))[0]

    refused("config.redis-prefix=other")
    refused("config.namespace=other")
    refused("store.url=,store.existingSecret=mine,store.existingSecretKey=other")
    upgrade("store.url=redis://:new@redis:6379/0,config.namespace=default")
    upgrade("store.url=redis://redis:6379/0?password_file=/password")
    upgrade("store.url=,store.existingSecret=mine")
    confirmation = refused("store.url=redis://redis:6379/1")
    upgrade("store.url=redis://redis:6379/1", confirmation)
    refused(confirmation)


def test_the_hook_runs_in_a_parent_chart_only_if_holdfasts_values_change(cluster, new_namespace, charts):
    namespace = new_namespace()

    def hook_pods(verb, *flags):
        cluster.helm(verb, "-n", namespace, "report", charts.example, *flags)
        hooks = yaml.safe_load_all(cluster.helm("get", "hooks", "-n", namespace, "report"))
        return [one["spec"]["template"] for one in hooks if one and one["kind"] == "Job"]

    assert hook_pods("install") == hook_pods("upgrade") == []
    (pod,) = hook_pods("upgrade", "--set=holdfast.store.filesSecret=files")
    cluster.wait_for(namespace, "serviceaccounts", bool, "the namespace has its service account")
    (check,) = cluster.admit(namespace, pod)["spec"]["containers"]
    assert "--check-store" in check["command"][-1] and "/run/secrets/holdfast-store" in str(check["volumeMounts"])


def test_a_misspelt_policy_fails_the_upgrade_and_leaves_the_old_one(cluster, new_namespace, tmp_path):
    namespace, file = new_namespace(), tmp_path / "policy.yaml"
    release = ["-n", namespace, "holdfast", CHART, STORE, TLS]
    file.write_text(yaml.safe_dump(POLICY))
    cluster.helm("install", *release, f"--set-file=policy={file}")
    before = cluster.get(namespace, "secret", "holdfast-policy")["data"]
    file.write_text(yaml.safe_dump(POLICY).replace("acquire", "aquire"))
    with pytest.raises(RuntimeError, match='unknown action "aquire"'):
        cluster.helm("upgrade", *release, f"--set-file=policy={file}")
    cluster.kubectl("-n", namespace, "create", "secret", "generic", "mine", f"--from-file={file}")
    with pytest.raises(RuntimeError, match='mine: policy.yaml.*"aquire"'):
        cluster.helm("upgrade", *release, "--set=existingPolicySecret=mine")
    file.write_text("")
    with pytest.raises(RuntimeError, match="policy is empty"):
        cluster.helm("upgrade", *release, f"--set-file=policy={file}")
    assert cluster.get(namespace, "secret", "holdfast-policy")["data"] == before
    cluster.helm("upgrade", *release, "--set=policy=null")
    assert "WARNING: policy is empty" in cluster.helm("upgrade", *release, f"--set-file=policy={file}")


def test_a_misspelling_below_the_schemas_depth_fails_at_the_api_server(cluster, new_namespace):
    with pytest.raises(RuntimeError, match="nodeSelectorTerm"):
        cluster.helm("install", "-n", new_namespace(), "holdfast", CHART, STORE, TLS,
                     "--set=affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerm=a")


def test_values_of_another_shape_get_a_warning(cluster):
    install = ["install", "--dry-run=client", "holdfast", CHART, STORE, TLS]
    assert "WARNING" not in cluster.helm(*install)
    assert "WARNING: the values set central," in cluster.helm(*install, "--set=shape=node")
