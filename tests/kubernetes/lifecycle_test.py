# SPDX-License-Identifier: Apache-2.0
"""The sidecar when its pod starts, restarts and ends."""

from namespace import INJECTION, eventually, is_ready, run

# As process 1 the shell ignores TERM.
HOLD = """holdfast run "$HOSTNAME" --wait=1m -- sh -c 'touch "$HOSTNAME"; sleep infinity'; sleep infinity"""


def test_a_pod_killed_at_the_end_of_its_grace_period_frees_its_key(ns):
    ns.install(INJECTION, "config.max-lease=10m")
    ns.start("next")
    for name in ("one", "two", "three"):
        ns.start(name, ns.template(HOLD.replace("--wait", "--lease=10m --wait")))
    ns.await_ready("next")
    for name in ("one", "two", "three"):
        ns.await_file(name)
        assert ns.try_lock("next", name, "1s") == 124
        ns.kubectl("delete", "pod", name, "--grace-period=4")
        assert ns.try_lock("next", name, "5s") == 0


def test_a_default_lock_survives_a_second_crash_just_before_its_renewal(ns):
    ns.install(INJECTION)
    work = "holdfast run key --wait=1m -- sh -c 'touch working; until [ -e finish ]; do sleep 0.2; done'"
    ns.start("pod", ns.template(f"{work}; echo $? >code; mv code ended; sleep infinity"))
    ns.await_file("working")
    ns.await_ready("pod")
    ns.crash("holdfastd", "pod")
    longest = 0

    def renewal_is_near():
        nonlocal longest
        left = ns.redis.client.pttl("holdfast:default:key")
        longest = max(longest, left)
        return left < longest * 2 / 3 + 2000

    eventually(renewal_is_near, "almost a third of the lease has passed")
    ns.crash("holdfastd", "pod")
    assert ns.try_lock("pod", "key", "1s") == 124
    (ns.shared / "finish").touch()
    ns.await_file("ended")
    assert (ns.shared / "ended").read_text() == "0\n"


def test_restarts_in_an_outage_keep_the_application_in_service(ns):
    ns.install(INJECTION, "config.startup-wait=forever")
    ns.start("running")
    ns.await_ready("running")
    ns.redis.kill()
    ns.start("new")
    ns.crash("holdfastd", "running")
    ns.crash("app", "running")
    eventually(lambda: "statuscode: 503" in str(ns.get("events?fieldSelector=involvedObject.name=new")), "the new pod waits")
    assert not is_ready(ns.get("pods/new"))
    ns.redis.start()
    ns.await_ready("new")


def test_by_default_a_new_pod_starts_in_an_outage(ns):
    ns.redis.kill()
    ns.install(INJECTION)
    ns.start("new")
    ns.await_ready("new")
    assert ns.try_lock("new", "key", "1s") == 69
    ns.redis.start()
    assert ns.try_lock("new", "key", "1m") == 0


def test_a_job_completes_although_its_sidecar_is_killed(ns):
    ns.install(INJECTION)
    work = "holdfast run job --wait=1m -- sh -c 'touch working; until [ -e finish ]; do sleep 0.2; done'"
    ns.create("batch/v1", "Job", "job", {"spec": {"backoffLimit": 0, "template": ns.template(work, restartPolicy="Never")}})
    ns.await_file("working")
    (pod,) = ns.pods("app=test")
    ns.await_ready(pod)
    ns.crash("holdfastd", pod)
    (ns.shared / "finish").touch()
    ns.kubectl("wait", "--for=condition=Complete", "job/job", "--timeout=2m")


def test_an_init_container_can_write_the_password_file(ns):
    values = [INJECTION, f"store.url={ns.redis.url}?password_file=/shared/password,config.startup-wait=forever",
              "extraVolumeMounts[0].name=shared,extraVolumeMounts[0].mountPath=/shared"]
    ns.install(*values)
    ns.redis.client.config_set("requirepass", "secret")
    (writer,) = ns.template("echo secret >password")["spec"]["containers"]
    pod = ns.template("sleep infinity", initContainers=[writer | {"name": "login"}])
    pod["metadata"]["annotations"] = {"holdfast.example/start": "last"}
    ns.start("pod", pod)
    ns.await_ready("pod")
    assert ns.try_lock("pod", "key", "1m") == 0
    ns.install(*values)  # the hook has no such file, so it must not try the store


def test_a_guaranteed_pod_under_a_cpu_quota_keeps_nothing_on_disk(ns):
    ns.kubectl("create", "quota", "cpu", "--hard=limits.cpu=2")
    eventually(lambda: ns.get("resourcequotas/cpu")["status"].get("used"), "the quota applies")
    ns.install(INJECTION, *(f"resources.{kind}.cpu=250m,resources.{kind}.memory=256Mi" for kind in ("requests", "limits")))
    ns.start("pod")
    ns.await_ready("pod")
    pod = ns.get("pods/pod")
    assert pod["status"]["qosClass"] == "Guaranteed"
    folder = f"/var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes/kubernetes.io~empty-dir"
    assert {run("findmnt", "-no", "FSTYPE", f"{folder}/{one['name']}").strip()
            for one in pod["spec"]["volumes"] if "emptyDir" in one} == {"tmpfs"}


def test_two_pods_on_the_hosts_network_share_a_node(ns):
    ns.install(INJECTION)
    for name, port in (("one", "7431"), ("two", "7432")):
        pod = ns.template("sleep infinity", hostNetwork=True)
        pod["metadata"]["annotations"] = {"holdfast.example/admin-port": port}
        ns.start(name, pod)
    ns.await_ready("one", "two")
    assert ns.try_lock("two", "key", "1m") == 0
