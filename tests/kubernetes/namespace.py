# SPDX-License-Identifier: Apache-2.0
"""One test's Kubernetes namespace, with its own Redis and a folder that its pods share."""

import json
import pathlib
import ssl
import subprocess
import time
import urllib.request

from framework.redis_server import RedisServer

ROOT = pathlib.Path(__file__).resolve().parents[2]
NODE = "10.88.0.1"
INJECTION = "shape=sidecar,injection.enabled=true"


def run(*command, stdin=None):
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=400, check=False)
    if done.returncode != 0:
        raise RuntimeError(done.stdout + done.stderr)
    return done.stdout


def eventually(condition, what, seconds=150):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.2)
    return result


def is_ready(pod):
    conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Namespace:
    def __init__(self, number):
        # This fails outside with-cluster, before any command could reach the user's own cluster.
        self._tls = ssl.create_default_context(cafile="/run/node/certs/apiserver.crt")
        self.name = f"test-{number}"
        self.shared = pathlib.Path("/run", self.name)
        self.shared.mkdir()
        self.shared.chmod(0o777)
        self.redis = RedisServer(f"/run/redis-{number}", "--bind", NODE, "--port", 6400 + number, "--protected-mode", "no")
        self.redis.url = f"redis://{NODE}:{6400 + number}"
        self.kubectl("create", "namespace", self.name)
        eventually(lambda: self.get("serviceaccounts")["items"], "the service account exists")

    def close(self):
        self.kubectl("delete", "deployments,daemonsets,jobs,pods", "--all", "--grace-period=1", "--wait=false")
        self.redis.kill()

    def kubectl(self, *arguments, stdin=None):
        return run("kubectl", "-n", self.name, *arguments, stdin=stdin)

    def get(self, path):
        """Cheaper than kubectl, for polling."""
        request = urllib.request.Request(f"https://{NODE}:6443/api/v1/namespaces/{self.name}/{path}",
                                         headers={"Authorization": "Bearer test"})
        with urllib.request.urlopen(request, context=self._tls, timeout=60) as response:
            return json.load(response)

    def pods(self, selector):
        return {pod["metadata"]["name"]: pod for pod in self.get(f"pods?labelSelector={selector}")["items"]}

    def install(self, *values):
        """Installs or upgrades the chart."""
        base = f"image.tag=dev,config.no-grace=true,store.url={self.redis.url}"
        run("helm", "-n", self.name, "upgrade", "--install", "--wait", "holdfast", ROOT / "deploy/helm/holdfast",
            *(f"--set={one}" for one in (base, *values)))
        if INJECTION in values:
            eventually(lambda: "holdfastd" in self.create("v1", "Pod", "trial", self.template(""), "--dry-run=server", "-o=json"),
                       "injection applies")

    def template(self, script, **spec):
        """A pod whose container `app` runs a shell script in the shared folder."""
        app = {"name": "app", "image": "holdfast:dev", "command": ["bash", "-c", script], "workingDir": "/shared",
               "volumeMounts": [{"name": "shared", "mountPath": "/shared"}], "resources": {"limits": {"cpu": "20m", "memory": "64Mi"}}}
        return {"metadata": {"labels": {"holdfast": "sidecar", "app": "test"}},
                "spec": {"containers": [app], "volumes": [{"name": "shared", "hostPath": {"path": str(self.shared)}}], **spec}}

    def create(self, api, kind, name, body, *flags):
        metadata = {"name": name, **body.get("metadata", {})}
        return self.kubectl("create", "-f-", *flags, stdin=json.dumps({**body, "apiVersion": api, "kind": kind, "metadata": metadata}))

    def start(self, name, pod=None):
        self.create("v1", "Pod", name, pod or self.template("sleep infinity"))

    def await_ready(self, *names):
        eventually(lambda: all(is_ready(self.get(f"pods/{name}")) for name in names), f"{names} are ready")

    def await_file(self, name):
        eventually((self.shared / name).exists, f"a pod has written {name}")

    def status(self, pod, container):
        status = self.get(f"pods/{pod}")["status"]
        statuses = status.get("initContainerStatuses", []) + status.get("containerStatuses", [])
        return next((one for one in statuses if one["name"] == container), {})

    def crash(self, container, *pods):
        """Kills that container of each pod, and waits until the pods are ready with new ones."""
        old = {pod: self.status(pod, container)["containerID"] for pod in pods}
        for identifier in old.values():
            run("ctr", "-n", "k8s.io", "tasks", "kill", "-s", "KILL", identifier.removeprefix("containerd://"))

        def is_back(pod):
            status = self.status(pod, container)
            return status["containerID"] != old[pod] and status["ready"]

        eventually(lambda: all(map(is_back, pods)), f"{container} of {pods} is ready again")
        self.await_ready(*pods)

    def try_lock(self, pod, key, wait):
        """The exit code of `holdfast run`: 0 if the key is free, 124 if it is held."""
        return int(self.kubectl("exec", pod, "-c", "app", "--", "sh", "-c", f"holdfast run {key} --wait={wait} -- true; echo $?"))
