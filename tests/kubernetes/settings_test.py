# SPDX-License-Identifier: Apache-2.0
"""Wrong and changed settings."""

import json
import os
import re

import pytest

from namespace import INJECTION, NODE, ROOT, eventually, run


def confirmation(refusal):
    return re.search(r"store\.confirmChange=[\w.-]+", str(refusal))[0]


def test_running_pods_keep_their_settings_and_a_new_store_needs_a_confirmation(ns):
    ns.install(INJECTION)
    ns.start("leader", ns.template("holdfast run leader --wait=1m -- sh -c 'touch leads; sleep infinity'"))
    ns.start("old")
    ns.await_file("leads")
    ns.await_ready("old")
    change = f"store.url={ns.redis.url}/1,config.redis-prefix=new:"
    with pytest.raises(RuntimeError, match="could hold the same lock") as refusal:
        ns.install(INJECTION, change)
    ns.install(INJECTION, change, confirmation(refusal.value))
    ns.start("new")
    ns.await_ready("new")
    assert ns.try_lock("new", "leader", "1m") == 0

    ns.kubectl("annotate", "pod/old", "refresh=volumes")
    eventually(lambda: "new:" in ns.kubectl("exec", "old", "-c", "holdfastd", "--", "cat", "/etc/holdfast/holdfastd.yaml"),
               "the kubelet has updated the file")
    ns.crash("holdfastd", "old")
    assert ns.try_lock("old", "leader", "3s") == 124

    run("helm", "-n", ns.name, "uninstall", "holdfast")
    ns.crash("holdfastd", "leader")
    assert ns.try_lock("leader", "leader", "3s") == 124


def test_a_rollback_is_refused_only_if_it_changes_the_store(ns):
    def roll_back(*arguments):
        run("helm", "-n", ns.name, "rollback", "holdfast", *arguments)
        return ns.get("configmaps/holdfast")["data"]["holdfastd.yaml"]

    ns.install(INJECTION)
    with pytest.raises(RuntimeError) as refusal:
        ns.install(INJECTION, "config.redis-prefix=new")
    ns.install(INJECTION, "config.redis-prefix=new", confirmation(refusal.value))
    ns.redis.kill()
    with pytest.raises(RuntimeError, match="could hold the same lock"):
        roll_back("1")
    assert "new" in roll_back("2")
    assert "new" not in roll_back("1", "--no-hooks")
    with pytest.raises(RuntimeError, match="could hold the same lock"):
        roll_back("2")


def test_a_chart_rendered_without_the_cluster_needs_the_confirmation_too(ns):
    def run_hook(*values):
        """As Argo CD does before a sync. Returns the pod's last phase and its output."""
        job = run("helm", "-n", ns.name, "template", "holdfast", ROOT / "deploy/helm/holdfast", "-s", "templates/store-guard.yaml",
                  *(f"--set={one}" for one in (INJECTION, f"image.tag=dev,store.url={ns.redis.url}", *values)))
        assert "hook: pre-upgrade" in job
        ns.kubectl("delete", "jobs", "--all")
        selector = "controller-uid=" + ns.kubectl("create", "-f-", "-o=jsonpath={.metadata.uid}", stdin=job)
        (phase,) = eventually(lambda: {pod["status"]["phase"] for pod in ns.pods(selector).values()} & {"Succeeded", "Failed"}, "the hook ends")
        return phase, ns.kubectl("logs", "-l", selector)

    assert run_hook() == ("Succeeded", "")
    ns.install(INJECTION)
    phase, refusal = run_hook("config.redis-prefix=new")
    assert phase == "Failed"
    assert run_hook("config.redis-prefix=new", confirmation(refusal)) == ("Succeeded", "")
    assert run_hook("config.redis-prefix=third", confirmation(refusal))[0] == "Failed"


def test_a_bad_setting_or_an_unusable_store_fails_the_upgrade(ns):
    with pytest.raises(RuntimeError, match="max-lease: '30' is not allowed"):
        ns.install(INJECTION, "config.max-lease=30")
    ns.install(INJECTION)
    with pytest.raises(RuntimeError, match="max-lease: '30' is not allowed"):
        ns.install(INJECTION, "config.max-lease=30")
    with pytest.raises(RuntimeError, match="the store has never been reached") as refusal:
        ns.install(INJECTION, "preflight.timeoutSeconds=2", "store.url=" + ns.redis.url.replace(NODE, f":hunter2@{NODE}"))
    assert "hunter2" not in str(refusal.value)
    ns.kubectl("create", "secret", "generic", "mine", f"--from-literal=url={ns.redis.url}")
    with pytest.raises(RuntimeError, match="HOLDFAST_STORE is not set"):
        ns.install(INJECTION, "store.url=,store.existingSecret=mine")
    ns.start("pod")
    ns.await_ready("pod")
    assert ns.try_lock("pod", "key", "1m") == 0
    ns.redis.kill()
    with pytest.raises(RuntimeError, match="the store has never been reached"):
        ns.install(INJECTION, "preflight.timeoutSeconds=2")


def test_a_misnamed_secret_key_is_refused_until_it_is_corrected(ns):
    (ns.shared / "job.json").write_text(json.dumps({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job", "labels": {"holdfast": "sidecar"}},
        "spec": {"template": ns.template("holdfast run key --wait=1m -- true", restartPolicy="Never")}}))
    (ns.shared / "kustomization.yaml").write_text(json.dumps({
        "resources": ["job.json"], "components": [os.path.relpath(ROOT / "deploy/kubernetes/sidecar", ns.shared)]}))
    ns.kubectl("create", "secret", "generic", "holdfast-store", f"--from-literal=url={ns.redis.url}")
    ns.kubectl("apply", "-k", ns.shared)
    (pod,) = eventually(lambda: ns.pods("app=test"), "the pod exists")
    eventually(lambda: "HOLDFAST_STORE is not set" in str(ns.status(pod, "holdfastd")), "the pod's status names the cause")
    assert "waiting" in ns.status(pod, "app")["state"]
    ns.kubectl("patch", "secret", "holdfast-store", "-p",
               json.dumps({"stringData": {"HOLDFAST_STORE": ns.redis.url, "HOLDFAST_NO_GRACE": "true"}}))
    ns.kubectl("wait", "--for=condition=Complete", "job/job", "--timeout=3m")
