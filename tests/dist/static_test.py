# SPDX-License-Identifier: Apache-2.0
"""The static command line, alone in a root without any library."""

import os
import shutil
import subprocess

import pytest

from framework.certificates import Authority
from framework.ports import free_ports
from framework.process import Program
from release import DIST, STATIC_ARCHIVE, in_root


@pytest.fixture
def root(tmp_path):
    path = tmp_path / "root"
    for folder in ("bin", "etc", "proc", "dev"):
        (path / folder).mkdir(parents=True)
    subprocess.check_call(["tar", "-xf", DIST / f"{STATIC_ARCHIVE}.tar.gz", "--no-same-owner", "--strip-components=1", "-C", path,
                           f"{STATIC_ARCHIVE}/bin/holdfast"])
    (path / "etc/hosts").write_text("127.0.0.1 locks.test other.test\n")
    return path


@pytest.fixture
def port(root, tmp_path):
    """Of a daemon with a certificate for locks.test, which requires one of its clients."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("daemon", "DNS:locks.test")
    for source, name in zip((authority.file, *authority.issue("job")), ("ca.crt", "job.crt", "job.key"), strict=True):
        shutil.copy(source, root / "etc" / name)
    (number,) = free_ports(1)
    with Program([DIST / "tree/bin/holdfastd", f"--listen=127.0.0.1:{number}", f"--store=memory:{tmp_path}/state", "--no-grace",
                  f"--tls-cert={certificate}", f"--tls-key={key}", f"--tls-client-ca={authority.file}"]) as daemon:
        daemon.out.wait_for("serving: ", 30)
        yield number


def run_and_list(root, address):
    """Lists the locks from inside `holdfast run`."""
    holdfast = ["/bin/holdfast", f"--address={address}", "--tls-ca=/etc/ca.crt", "--tls-cert=/etc/job.crt", "--tls-key=/etc/job.key"]
    return subprocess.run(in_root(root, *holdfast, "run", "demo", "--wait=0", "--", *holdfast, "ls", "--json"),
                          capture_output=True, text=True, timeout=120, check=False)


def test_it_runs_a_job_over_mutual_tls_by_host_name(root, port):
    done = run_and_list(root, f"locks.test:{port}")
    assert done.returncode == 0 and '"demo"' in done.stdout, done.stderr


def test_it_refuses_a_certificate_for_another_name(root, port):
    done = run_and_list(root, f"other.test:{port}")
    assert done.returncode == os.EX_UNAVAILABLE and not done.stdout, done.stderr


def test_it_ignores_name_services_that_need_a_library(root, port):
    (root / "etc/nsswitch.conf").write_text("hosts: myhostname [UNAVAIL=return] files\npasswd: systemd [UNAVAIL=return] files\n")
    (root / "etc/passwd").write_text("worker:x:0:0::/:/bin/sh\n")
    done = run_and_list(root, f"locks.test:{port}")
    assert "worker@" in done.stdout, done.stderr


def test_hold_takes_no_lock_without_proc(root):
    command = ["unshare", "--map-root-user", f"--root={root}", "/bin/holdfast", "--address=unix:///none", "hold", "demo",
               "--state-file=/lock", "--max-hold=1m"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == os.EX_USAGE and "/proc" in done.stderr, done.stderr
