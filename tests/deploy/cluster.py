# SPDX-License-Identifier: Apache-2.0
"""A Kubernetes control plane on loopback. Its clients never read the user's kubeconfig."""

import contextlib
import json
import os
import pathlib
import secrets
import subprocess

from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import boot_now, boot_to, until

ROOT = pathlib.Path(__file__).resolve().parents[2]


def tool(name):
    return subprocess.check_output([ROOT / "scripts/install-tool", name], text=True).strip()


class Cluster:
    def __init__(self, folder):
        self._folder = folder
        self._bin, self._helm = tool("kubernetes"), f"{tool('helm')}/helm"
        self._env = {"PATH": os.environ["PATH"], "HOME": folder, "KUBECONFIG": f"{folder}/kubeconfig"}
        self._running = contextlib.ExitStack()
        etcd = self._running.enter_context(EtcdGroup(folder))
        self._start_api_server(etcd.members[0])
        self._running.enter_context(Program([
            f"{self._bin}/kube-controller-manager", f"--kubeconfig={folder}/kubeconfig", "--secure-port=0",
            "--leader-elect=false", "--controllers=deployment,replicaset,job,daemonset,statefulset,serviceaccount"]))

    def kubectl(self, *arguments, stdin=None):
        return self._run([f"{self._bin}/kubectl", *arguments], stdin)

    def helm(self, *arguments):
        no_kubelet = ["--no-hooks"] if {"install", "upgrade"} & set(arguments) else []
        return self._run([self._helm, *arguments, *no_kubelet])

    def create(self, *objects, namespace="default"):
        self.kubectl("-n", namespace, "create", "-f-", stdin="\n".join(map(json.dumps, objects)))

    def get(self, namespace, *what):
        found = json.loads(self.kubectl("-n", namespace, "get", *what, "-o=json"))
        return found.get("items", found)

    def wait_for(self, namespace, kind, done, what):
        """The objects of that kind, once `done` accepts them."""
        def look():
            found = self.get(namespace, kind)
            if done(found):
                return [found]
            return boot_to(boot_now() + 0.3)  # kubectl is too expensive to call in a tight loop

        return until(look, 90, what)[0]

    def pods(self, namespace, count):
        return self.wait_for(namespace, "pods", lambda pods: len(pods) == count, f"{count} pods are admitted")

    def admit(self, namespace, pod):
        """The pod as the API server would store it."""
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "trial", **pod.get("metadata", {})}, "spec": pod["spec"]}
        return json.loads(self.kubectl("-n", namespace, "create", "--dry-run=server", "-o=json", "-f-", stdin=json.dumps(pod)))

    def close(self):
        self._running.close()

    def _run(self, command, stdin=None):
        run = subprocess.run(command, input=stdin, capture_output=True, text=True, env=self._env, timeout=300, check=False)
        if run.returncode != 0:
            raise RuntimeError(run.stdout + run.stderr)
        return run.stdout

    def _start_api_server(self, etcd_port):
        folder, token, (port,) = self._folder, secrets.token_hex(16), free_ports(1)
        pathlib.Path(folder, "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", f"{folder}/accounts.key", "2048"], check=True, capture_output=True)
        kubeconfig = pathlib.Path(folder, "kubeconfig")
        kubeconfig.touch(mode=0o600)
        kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://127.0.0.1:{port}", "certificate-authority": f"{folder}/certs/apiserver.crt"}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        server = self._running.enter_context(Program([
            f"{self._bin}/kube-apiserver", f"--etcd-servers=http://127.0.0.1:{etcd_port}", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", f"--secure-port={port}",
            f"--cert-dir={folder}/certs", f"--token-auth-file={folder}/tokens.csv", "--authorization-mode=RBAC",
            "--feature-gates=MutatingAdmissionPolicy=true", "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
            "--service-cluster-ip-range=10.96.0.0/16", "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={folder}/accounts.key",
            f"--service-account-signing-key-file={folder}/accounts.key"]))

        def is_ready():
            assert server.process.poll() is None, server.err.text()
            boot_to(boot_now() + 1)
            with contextlib.suppress(RuntimeError):
                return self.kubectl("get", "--raw=/readyz") == "ok"

        until(is_ready, 240, "the API server is ready")
