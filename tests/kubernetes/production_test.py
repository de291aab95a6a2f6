# SPDX-License-Identifier: Apache-2.0
"""The Kubernetes steps of docs/production.md work as written, and print what the page shows."""

import contextlib
import os
import re
import shutil

from framework.transcript import Shell, steps
from namespace import ROOT

PAGE = (ROOT / "docs/production.md").read_text(encoding="utf-8").partition("\n## On Kubernetes")[2]


def test_the_steps_for_kubernetes(ns, tmp_path):
    shutil.copytree(ROOT / "deploy/kubernetes", tmp_path / "holdfast/deploy/kubernetes")
    ns.redis.client.config_set("requirepass", "PASSWORD")
    for name, text in re.findall(r"Save this as `(.*?)`.*?```yaml\n(.*?)```", PAGE, re.DOTALL):
        text = re.sub(r"newName: .*}", "newTag: dev}", text).replace("redis.internal:6379", ns.redis.url.removeprefix("redis://"))
        # The Redis is new, and the reader would wait for its grace period.
        (tmp_path / name).write_text(text.replace("literals: [", 'literals: ["HOLDFAST_NO_GRACE=true", '))
    kubectl = tmp_path / "bin/kubectl"
    kubectl.parent.mkdir()
    kubectl.write_text(f'#!/bin/sh\nexec {shutil.which("kubectl")} -n {ns.name} "$@"\n')
    kubectl.chmod(0o755)

    with contextlib.ExitStack() as stack:
        env = {"PATH": f"{kubectl.parent}:{os.environ['PATH']}"}
        terminals = {name: stack.enter_context(Shell(tmp_path, env)) for name in ("terminal 1", "terminal 2")}
        for name, line in steps(PAGE):
            terminals[name].follow(line)
        assert "client holdfast run on check-0 " in terminals["terminal 2"].wait_for_prompt()
