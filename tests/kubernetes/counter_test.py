# SPDX-License-Identifier: Apache-2.0
"""Three replicas increment a counter under a lock, while their pods, daemons and Redis come and go."""

import pytest

from namespace import INJECTION, eventually, is_ready
from service import service_address

# Each replica also holds a key of its own from start to end, so every fault hits a live holder.
REPLICA = """
trap 'touch /tmp/stop' TERM
(
  holdfast run "own/$HOSTNAME" --wait=2m -- sh -c 'touch /tmp/holds; until [ -e /tmp/stop ]; do sleep 0.5; done'
  echo "$HOSTNAME $?" >>ends
) &
until [ -e /tmp/holds ]; do sleep 0.2; done
until [ -e /tmp/stop ]; do
  holdfast run counter --fifo --wait=10s -- sh -c '
    touch /tmp/granted; read n <counter; sleep 0.3; echo $((n + 1)) >counter; echo "$n $HOLDFAST_TOKEN $HOSTNAME" >>updates'
  code=$?
  if [ $code != 0 ] && [ -e /tmp/granted ]; then echo "$HOSTNAME $code" >>losses; fi
  rm -f /tmp/granted
done
wait
"""


def lines(file):
    return [line.split() for line in file.read_text().splitlines()] if file.exists() else []


def await_progress(ns, after):
    """Waits until there are exactly three replicas, and each has incremented the counter again."""
    seen = len(lines(ns.shared / "updates"))

    def all_counted():
        pods = ns.pods("app=test")
        counted = {pod for _, _, pod in lines(ns.shared / "updates")[seen:]}
        return len(pods) == 3 and all(map(is_ready, pods.values())) and counted >= set(pods)

    eventually(all_counted, f"all replicas count after {after}")
    assert lines(ns.shared / "losses") + [end for end in lines(ns.shared / "ends") if end[1] != "0"] == [], after


def daemons(ns):
    return [name for name, pod in ns.pods("holdfast.example/daemon").items() if is_ready(pod)]


def replica(ns, shape, service):
    pod = ns.template(REPLICA)
    (app,) = pod["spec"]["containers"]
    if shape == "central":
        app["env"] = [{"name": "HOLDFAST_ADDRESS", "value": service}]
    if shape == "node":
        app["env"] = [{"name": "HOLDFAST_ADDRESS", "value": "unix:///run/holdfast/holdfast.sock"}]
        app["volumeMounts"].append({"name": "socket", "mountPath": "/run/holdfast", "readOnly": True})
        pod["spec"]["volumes"].append({"name": "socket", "hostPath": {"path": "/run/holdfast"}})
    return pod


@pytest.mark.parametrize("shape", ["sidecar", "node", "central"])
def test_no_update_and_no_lock_is_lost(ns, shape):
    values = {"sidecar": INJECTION, "node": "shape=node", "central": "central.plaintext=true"}[shape]
    ns.install(values)
    (ns.shared / "counter").write_text("0\n")
    (ns.shared / "counter").chmod(0o666)
    with service_address(ns, "holdfast") as service:
        ns.create("apps/v1", "Deployment", "counter", {"spec": {
            "replicas": 3, "selector": {"matchLabels": {"app": "test"}}, "template": replica(ns, shape, service)}})
        await_progress(ns, "the start")

        old = set(daemons(ns))
        ns.install(values, "config.log-format=json")
        ns.kubectl("rollout", "restart", "deployment/counter")
        ns.kubectl("rollout", "status", "deployment/counter")
        eventually(lambda: old.isdisjoint(ns.pods("")), "the old daemons are gone")
        await_progress(ns, "a rollout")

        # The second restart waits for the kubelet's back-off. Remote clients need one daemon that stays up.
        for victims in [[one] for one in daemons(ns)] if shape == "central" else [daemons(ns)]:
            ns.crash("holdfastd", *victims)
            ns.crash("holdfastd", *victims)
        await_progress(ns, "two kills")

        ns.kubectl("delete", "pod", *{min(daemons(ns)), min(ns.pods("app=test"))})
        await_progress(ns, "a deletion")

        ns.redis.kill()
        ns.redis.start()
        await_progress(ns, "a restart of Redis")

        ns.kubectl("delete", "deployment/counter")
        eventually(lambda: not ns.pods("app=test"), "the replicas have ended")

    values_read, tokens, pods = zip(*lines(ns.shared / "updates"), strict=True)
    assert list(map(int, values_read)) == list(range(int((ns.shared / "counter").read_text())))
    assert list(map(int, tokens)) == sorted(set(map(int, tokens)))
    assert sorted(lines(ns.shared / "ends")) == [[pod, "0"] for pod in sorted(set(pods))]
    assert lines(ns.shared / "losses") == []
