# SPDX-License-Identifier: Apache-2.0
"""Renders the chart, its example and its last release without a cluster."""

import json
import os
import re
import shutil
import subprocess

import yaml

from cluster import ROOT, tool

CHART = ROOT / "deploy/helm/holdfast"
RELEASE = "ad07b92"


def nested(values):
    """Expands keys such as "image.tag"."""
    tree = {}
    for path, value in values.items():
        *parents, last = path.split(".")
        branch = tree
        for name in parents:
            branch = branch.setdefault(name, {})
        branch[last] = value
    return tree


def pod_in(objects):
    for one in objects:
        if one["kind"] in ("Deployment", "DaemonSet", "CronJob"):
            return one["spec"].get("jobTemplate", one)["spec"]["template"]
    raise AssertionError("there is no workload")


def as_released(spec):
    """Removes from a pod's spec what chart 0.3.0 changed for every daemon."""
    def older(entries):
        added = ("holdfast-pod", "HOLDFAST_KEEP_SETTINGS", "HOLDFAST_REQUIRE_SHARED_STORE", "HOLDFAST_SESSION_LEASE")
        return [one for one in entries if one["name"] not in added]

    (daemon,) = spec["containers"]
    spec["volumes"], daemon["volumeMounts"], daemon["env"] = map(older, (spec["volumes"], daemon["volumeMounts"], daemon["env"]))
    spec["volumes"][0].get("emptyDir", {}).pop("medium", None)
    daemon["env"][1]["valueFrom"]["secretKeyRef"].pop("optional", None)
    daemon.pop("terminationMessagePolicy", None)
    for probe in ("readinessProbe", "livenessProbe"):
        daemon[probe] |= {"periodSeconds": None, "failureThreshold": None}
    return spec


class Charts:
    def __init__(self, folder):
        self._folder, self._program = folder, f"{tool('helm')}/helm"
        archive = subprocess.check_output(["git", "-C", ROOT, "archive", RELEASE, "deploy"])
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        self.released = folder / "deploy/helm/holdfast"
        self.example = self.parent("example", ROOT / "deploy/helm/example/templates/cronjob.yaml")
        self.released_example = self.parent("released-example", folder / "deploy/helm/example/templates/cronjob.yaml")

    def parent(self, name, template):
        """The example chart with this template, and today's chart as its dependency."""
        chart = self._folder / name / "example"
        shutil.copytree(CHART.parent, chart.parent)
        shutil.copy(template, chart / "templates/cronjob.yaml")
        self._helm("dependency", "update", "--skip-refresh", chart)
        return chart

    def arguments(self, shape, values, chart=None):
        """The chart and its values. The shape "sidecar" is the example chart, and "injection" the chart on its own."""
        base = {"store.url": "redis://redis:6379/0", "shape": shape} | {
            "central": {"central.plaintext": True},
            "injection": {"shape": "sidecar", "injection.enabled": True},
        }.get(shape, {})
        tree = nested(base | values)
        if shape == "sidecar":
            tree = {"global": tree.pop("global", {}), "holdfast": tree}
        file = self._folder / "values.json"
        file.write_text(json.dumps(tree))
        return [chart or (self.example if shape == "sidecar" else CHART), "-f", file]

    def render(self, shape, values, *flags, chart=None, base=os.devnull):
        """The objects. `base` is a file of values that `values` override."""
        text = self._helm("template", "locks", "-f", base, *self.arguments(shape, values, chart), *flags)
        # These digests would make every value seem to have an effect.
        text = re.sub(r"  annotations:\n    holdfast.example/values: .*\n|  store-digest: .*\n", "", text)
        return [one for one in yaml.safe_load_all(text) if one]

    def _helm(self, *arguments):
        env = {"PATH": os.environ["PATH"], "HOME": str(self._folder), "KUBECONFIG": os.devnull}
        run = subprocess.run([self._program, *arguments], capture_output=True, text=True, env=env, timeout=300, check=False)
        if run.returncode != 0:
            raise RuntimeError(run.stderr)
        return run.stdout
