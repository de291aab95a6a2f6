# SPDX-License-Identifier: Apache-2.0
"""Does a kubelet's work for one container: runs holdfastd with a pod's settings, and calls its probes."""

import base64
import os
import pathlib
import re
import urllib.error
import urllib.request

from framework.daemon import BIN
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import until

PROBES = ("startupProbe", "readinessProbe", "livenessProbe")


def daemon_of(pod):
    (container,) = (one for one in pod["spec"].get("initContainers", []) + pod["spec"]["containers"]
                    if one["name"] == "holdfastd")
    return container


class PodRunner:
    """Paths move below `folder`, and ports to free ones on loopback. `store` replaces the URL of the pod's Secret."""

    def __init__(self, cluster, pod, folder, store):
        self._cluster, self._namespace = cluster, pod["metadata"]["namespace"]
        self._container = daemon_of(pod)
        declared = self._container["ports"]
        self.ports = dict(zip((port["name"] for port in declared), free_ports(len(declared)), strict=True))
        self._mount(pod["spec"]["volumes"], folder)
        self.env = {name: re.sub(r"(^|://)/(run|etc)/", rf"\1{folder}/\2/", value) for name, value in self._variables()}
        for port in declared:
            local = f"127.0.0.1:{self.ports[port['name']]}"
            self.env = {name: value.replace(f"0.0.0.0:{port['containerPort']}", local) for name, value in self.env.items()}
        assert "0.0.0.0" not in str(self.env), "the daemon listens on a port that the pod does not declare"
        self.secret_store, self.env["HOLDFAST_STORE"] = self.env["HOLDFAST_STORE"], store
        self.program = Program([f"{BIN}/holdfastd"], env=self.env)
        self.program.out.wait_for("serving: ", 30)

    def get(self, port, path):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[port]}{path}", timeout=10) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, ""

    def passing_probes(self):
        requests = {name: self._container[name]["httpGet"] for name in PROBES}
        return tuple(name for name, request in requests.items() if self.get(request["port"], request["path"])[0] == 200)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.program.kill()

    def _secret(self, name):
        data = self._cluster.get(self._namespace, "secret", name)["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def _variables(self):
        for source in self._container.get("envFrom", []):
            yield from self._secret(source["secretRef"]["name"]).items()
        for variable in self._container["env"]:
            reference = variable.get("valueFrom", {}).get("secretKeyRef")
            yield variable["name"], self._secret(reference["name"])[reference["key"]] if reference else variable["value"]

    def _mount(self, volumes, folder):
        for mount in self._container["volumeMounts"]:
            (volume,) = (one for one in volumes if one["name"] == mount["name"])
            files = {}
            if "secret" in volume:
                files = self._secret(volume["secret"]["secretName"])
            elif "configMap" in volume:
                files = self._cluster.get(self._namespace, "configmap", volume["configMap"]["name"])["data"]
            os.makedirs(folder + mount["mountPath"], exist_ok=True)
            for name, text in files.items():
                pathlib.Path(folder + mount["mountPath"], name).write_text(text)


def check_probes(cluster, pod, folder, redis_server):
    """A daemon that never reached its store is not ready; one that loses it later stays ready."""
    redis_server.kill()
    with PodRunner(cluster, pod, folder, redis_server.url) as runner:
        assert runner.passing_probes() == ("livenessProbe",)
        redis_server.start()
        until(lambda: runner.passing_probes() == PROBES, 30, "all probes pass")
        redis_server.kill()
        until(lambda: "\nholdfast_store_up 0" in runner.get("holdfast-admin", "/metrics")[1], 30, "the outage is noticed")
        assert runner.passing_probes() == PROBES
