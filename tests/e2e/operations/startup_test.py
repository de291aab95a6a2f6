# SPDX-License-Identifier: Apache-2.0
"""What the Kubernetes manifests rely on when a daemon starts. tests/kubernetes has the same in real pods."""

import os
import pathlib
import subprocess

import pytest

from framework.admin_http import ADMIN, fetch
from framework.daemon import BIN, Daemon
from framework.redis_server import RedisServer
from framework.waiting import until

ENTRY = pathlib.Path(__file__).resolve().parents[3] / "scripts/image-entry"


def probes(daemon):
    return [fetch(f"{daemon.admin}/{path}").status for path in ("startupz", "readyz?exclude=store", "readyz")]


def run(*command, **variables):
    return subprocess.run(command, env={"PATH": f"{BIN}:{os.defpath}", **variables}, capture_output=True, text=True, timeout=120, check=False)


def test_the_wait_for_the_store_is_bounded_and_is_not_repeated(folder):
    with RedisServer(folder) as redis:
        redis.kill()
        options = [redis.url, ADMIN, f"--startup-marker={folder}/started"]
        for _ in range(2):
            with Daemon(*options, "--startup-wait=1h", ready=False) as daemon:
                assert probes(daemon) == [503, 503, 503]
        with Daemon(*options, "--startup-wait=1s", ready=False) as daemon:
            until(lambda: probes(daemon) == [200, 200, 503], 60, "the wait is over")
        with Daemon(*options, "--startup-wait=forever", ready=False) as daemon:
            assert probes(daemon) == [200, 200, 503]


def test_check_store_succeeds_only_if_a_daemon_would_start(folder):
    with RedisServer(folder) as redis:
        check = ["holdfastd", "--check-store", f"--store={redis.url}"]
        assert run(*check).returncode == 0
        assert run(*check, "--replication=acked:1", "--startup-wait=1s").returncode == 69
        redis.kill()
        failed = run(*check, "--startup-wait=1s")
        assert failed.returncode == 69 and "never been reached" in failed.stderr


@pytest.mark.parametrize(("variables", "cause"), [({}, "HOLDFAST_STORE is not set"), ({"HOLDFAST_STORE": "memory:"}, "Use Redis")])
def test_the_embedded_store_is_refused_if_a_shared_one_is_required(variables, cause):
    refused = run("holdfastd", "--check-config", "--require-shared-store", **variables)
    assert refused.returncode == 64 and cause in refused.stderr


@pytest.mark.parametrize(("store", "option", "cause"), [
    ("redis+cluster://127.0.0.1:1/", "--redis-prefix={a}:", "cannot have a hash tag"),
    ("etcd://127.0.0.1:1/", "--replication=acked:1", "majority of etcd's members"),
])
def test_a_check_and_a_start_refuse_options_that_the_store_lacks(store, option, cause):
    assert run("holdfastd", "--check-config", f"--store={store}").returncode == 0
    refused = run("holdfastd", "--check-config", f"--store={store}", option)
    assert refused.returncode == 64 and cause in refused.stderr
    started = run("holdfastd", "--listen=127.0.0.1:0", f"--store={store}", option)
    assert started.returncode == 69 and cause in started.stderr


def test_a_configuration_can_be_checked_without_the_url_of_its_store():
    assert run("holdfastd", "--check-config", "--replication=acked:1").returncode == 0


def test_the_image_keeps_the_first_valid_settings(tmp_path):
    def start(config, **variables):
        (tmp_path / "given.yaml").write_text(config)
        return run(ENTRY, "--print-config", STATE_DIRECTORY=str(tmp_path), HOLDFAST_KEEP_SETTINGS=str(tmp_path),
                   HOLDFAST_CONFIG=str(tmp_path / "given.yaml"), **variables)

    assert start("max-lease: 30").returncode == 64
    first = start("max-lease: 17s", HOLDFAST_REDIS_PREFIX="it's $(text)")
    assert "17s" in first.stdout and "$(text)" in first.stdout and first.stderr == ""
    assert start("max-lease: 18s", HOLDFAST_NAMESPACE="added").stdout == first.stdout
