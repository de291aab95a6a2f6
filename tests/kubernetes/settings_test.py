# SPDX-License-Identifier: Apache-2.0
"""Wrong and changed settings."""

import json
import os
import re

import pytest

from namespace import INJECTION, NODE, ROOT, eventually, run


def test_running_pods_keep_their_settings_and_a_new_store_needs_a_confirmation(ns):
    ns.install(INJECTION)
    ns.start("leader", ns.template("holdfast run leader --wait=1m -- sh -c 'touch leads; sleep infinity'"))
    ns.start("old")
    ns.await_file("leads")
    ns.await_ready("old")
    change = f"store.url={ns.redis.url}/1,config.redis-prefix=new:"
    with pytest.raises(RuntimeError, match="could hold the same lock") as refusal:
        ns.install(INJECTION, change)
    ns.install(INJECTION, change, re.search(r"store\.confirmChange=[\w.-]+", str(refusal.value))[0])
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


def test_a_bad_setting_or_an_unusable_store_fails_the_upgrade(ns):
    with pytest.raises(RuntimeError, match="max-lease: '30' is not allowed"):
        ns.install(INJECTION, "config.max-lease=30")
    ns.install(INJECTION)
    with pytest.raises(RuntimeError, match="max-lease: '30' is not allowed"):
        ns.install(INJECTION, "config.max-lease=30")
    with pytest.raises(RuntimeError, match="the store has never been reached") as refusal:
        ns.install(INJECTION, "preflight.timeoutSeconds=2", "store.url=" + ns.redis.url.replace(NODE, f":hunter2@{NODE}"))
    assert "hunter2" not in str(refusal.value)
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
