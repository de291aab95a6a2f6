# SPDX-License-Identifier: Apache-2.0
"""Each IP address of a host name is a candidate of its own. The CLI runs with a private hosts file."""

import pathlib
import subprocess

import pytest

from framework.certificates import Authority
from framework.daemon import BIN, Daemon
from framework.ports import free_ports
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT

WITH_HOSTS = ("unshare", "--user", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"')


@pytest.mark.parametrize("unused", [[], ["::1"]], ids=["ipv4", "mixed"])
@pytest.mark.parametrize("healthy", ["127.0.0.2", "127.0.0.3"])
def test_a_session_finds_the_address_whose_daemon_has_the_store(stack, folder, healthy, unused):
    ips, (port,) = ["127.0.0.2", "127.0.0.3"], free_ports(1)
    hosts = pathlib.Path(folder, "hosts")
    hosts.write_text("".join(f"{ip} locks.test\n" for ip in ips + unused))
    if subprocess.run([*WITH_HOSTS, hosts, "true"], capture_output=True, check=False).returncode:
        pytest.skip("no user namespaces")
    authority = Authority(folder)
    cert, key = authority.issue("daemon", "DNS:locks.test")
    redis = stack.enter_context(RedisServer(folder))
    for ip in ips:
        store = redis.url if ip == healthy else f"redis+unix://{folder}/absent"
        stack.enter_context(Daemon(store, "--no-grace", f"--tls-cert={cert}", f"--tls-key={key}", listen=f"{ip}:{port}", ready=False))
    run = [f"{BIN}/holdfast", f"--address=locks.test:{port}", f"--tls-ca={authority.file}", "run", "k", "--wait=30s", "--", "true"]
    ran = subprocess.run([*WITH_HOSTS, hosts, *run], capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert ran.returncode == 0, ran.stderr
