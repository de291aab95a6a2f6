# SPDX-License-Identifier: Apache-2.0
"""One control plane for all tests, with two nodes, and a namespace for each test."""

import contextlib
import itertools
import tempfile

import pytest

from chart import Charts
from cluster import Cluster
from framework.certificates import Authority

NUMBERS = itertools.count()


def operator_resource(kind):
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}}


@pytest.fixture(scope="session")
def cluster():
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder, contextlib.closing(Cluster(folder)) as running:
        running.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "plain"}},
                       {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "tainted"},
                        "spec": {"taints": [{"key": "dedicated", "effect": "NoSchedule"}]}},
                       operator_resource("PodMonitor"), operator_resource("PrometheusRule"))
        running.kubectl("taint", "nodes", "--all", "node.kubernetes.io/not-ready-")
        yield running


@pytest.fixture(scope="session")
def charts(tmp_path_factory):
    return Charts(tmp_path_factory.mktemp("charts"))


@pytest.fixture
def authority(folder):
    return Authority(folder)


@pytest.fixture
def new_namespace(cluster, authority):
    """Creates a namespace that enforces a Pod Security level and has the secret holdfast-tls."""
    def create(level="restricted"):
        name = f"test-{next(NUMBERS)}"
        cluster.create({"apiVersion": "v1", "kind": "Namespace",
                        "metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": level}}})
        cert, key = authority.issue("holdfast", "IP:127.0.0.1")
        cluster.kubectl("-n", name, "create", "secret", "generic", "holdfast-tls", f"--from-file=tls.crt={cert}",
                        f"--from-file=tls.key={key}", f"--from-file=ca.crt={authority.file}")
        return name

    return create
