# SPDX-License-Identifier: Apache-2.0
"""The archive, unpacked below a path with a space, in a root that holds only glibc."""

import pathlib
import re
import shutil
import subprocess
import urllib.request

import pytest

from framework.certificates import Authority
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.postgres_server import PostgresServer
from framework.process import Program
from framework.redis_server import RedisServer
from framework.zookeeper_group import ZooKeeperGroup
from release import ARCHIVE, DIST, MACHINE, ROOT, SYSROOT, VERSION, in_root

GLIBC_FILES = ["ld-*", "libc.*", "libm.*", "libdl.*", "librt.*", "libpthread.*", "libresolv.*", "libnss_files.*"]
ADDRESS = "unix:///tmp/holdfast.sock"


def glibc_folder(version):
    if SYSROOT:
        return pathlib.Path(SYSROOT, f"usr/lib/{MACHINE}-linux-gnu")
    subdir = "linux-64" if MACHINE == "x86_64" else f"linux-{MACHINE}"
    prefix = subprocess.check_output([ROOT / "scripts/conda-env", f"glibc-{version}", f"sysroot_{subdir}={version}"], text=True)
    (folder,) = pathlib.Path(prefix.strip()).glob("*/sysroot/lib64")
    return folder


class BareRoot:
    def __init__(self, path, glibc):
        self.path = path
        libraries = glibc_folder(glibc)
        for folder in ("lib64", "etc", "tmp", "proc", "dev", "bin"):
            (path / folder).mkdir()
        (path / "lib").symlink_to("lib64")
        for pattern in GLIBC_FILES:
            for file in libraries.glob(pattern):
                if ".so." in file.name:
                    shutil.copy(file, path / "lib64")
        (path / "etc/hosts").write_text("127.0.0.1 localhost redis.test other.test\n")
        (path / "etc/nsswitch.conf").write_text("hosts: files\n")
        self.installed = path / "my tools" / ARCHIVE
        self.installed.parent.mkdir()
        subprocess.check_call(["tar", "-xf", DIST / f"{ARCHIVE}.tar.gz", "--no-same-owner", "-C", self.installed.parent])
        for program in ("holdfastd", "holdfast"):
            (path / "bin" / program).symlink_to(f"/my tools/{ARCHIVE}/bin/{program}")

    def command(self, program, *arguments):
        return in_root(self.path, f"/bin/{program}", *arguments)

    def daemon(self, store, *options):
        shutil.rmtree(self.path / "tmp")
        (self.path / "tmp").mkdir()
        daemon = Program(self.command("holdfastd", f"--listen={ADDRESS}", f"--store={store}", "--no-grace", *options))
        daemon.out.wait_for("serving: ", 30)
        return daemon

    def takes_a_lock(self):
        command = self.command("holdfast", f"--address={ADDRESS}", "run", "demo", "--wait=20s", "--",
                               "/bin/holdfast", f"--address={ADDRESS}", "ls")
        return "demo" in subprocess.check_output(command, text=True, timeout=60)


@pytest.fixture(scope="module", params=["debian"] if SYSROOT else ["2.28", "2.34"])
def root(request, tmp_path_factory):
    return BareRoot(tmp_path_factory.mktemp("root"), request.param)


@pytest.fixture
def tls_redis(root, tmp_path_factory):
    """The port of a Redis with a certificate for redis.test. Its CA is /etc/ca.crt in the root."""
    folder = tmp_path_factory.mktemp("redis")
    authority = Authority(folder)
    certificate, key = authority.issue("redis", "DNS:redis.test")
    shutil.copy(authority.file, root.path / "etc/ca.crt")
    (port,) = free_ports(1)
    with RedisServer(folder, "--bind", "127.0.0.1", "--tls-port", port, "--tls-cert-file", certificate,
                     "--tls-key-file", key, "--tls-auth-clients", "no"):
        yield port


@pytest.mark.parametrize("program", ["holdfastd", "holdfast"])
def test_the_version_names_the_commit(root, program):
    printed = subprocess.check_output(root.command(program, "--version"), text=True)
    assert re.fullmatch(rf"(holdfastd )?{re.escape(VERSION)} \(commit \S+\)\n", printed)


def test_it_has_manuals_completions_and_licences(root):
    for name in ("man/man1/holdfast-run.1.gz", "man/man8/holdfastd.8.gz", "bash-completion/completions/holdfast",
                 "zsh/site-functions/_holdfast", "fish/vendor_completions.d/holdfast.fish", "doc/holdfast/LICENSE",
                 "holdfast/proto/holdfast/v1/lock.proto",
                 "doc/holdfast/third-party/libzookeeper-st2/copyright", "doc/holdfast/third-party/common-licenses/LGPL-2.1"):
        assert (root.installed / "share" / name).stat().st_size > 0
    assert list(root.installed.glob("share/doc/holdfast/third-party/libmicrohttpd*/*"))


def test_no_file_refers_to_the_build_folder(root):
    files = [path for path in root.installed.rglob("*") if path.is_file()]
    assert [path for path in files if b"/.deps/" in path.read_bytes()] == []
    assert SYSROOT or b"/opt/holdfast/ssl" in (root.installed / "lib/holdfast/libcrypto.so.3").read_bytes()


def test_the_embedded_store_and_the_metrics(root):
    with root.daemon("memory:/tmp/state", "--admin=127.0.0.1:0") as daemon:
        assert root.takes_a_lock()
        url = daemon.out.wait_for("admin: ", 10).removeprefix("admin: ")
        metrics = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{url}/metrics").read().decode()
        assert re.search(rf'holdfast_build_info{{commit="\S+",store="memory",version="{VERSION}"}} 1', metrics)


def test_redis_over_tls_by_host_name(root, tls_redis):
    with root.daemon(f"rediss://redis.test:{tls_redis}/0?cacert=/etc/ca.crt"):
        assert root.takes_a_lock()


@pytest.mark.parametrize("bundle", ["etc/ssl/certs/ca-certificates.crt", "etc/pki/tls/certs/ca-bundle.crt"])
def test_the_distributions_ca_bundle_is_trusted(root, tls_redis, bundle):
    (root.path / bundle).parent.mkdir(parents=True, exist_ok=True)
    (root.path / "etc/ca.crt").rename(root.path / bundle)
    try:
        with root.daemon(f"rediss://redis.test:{tls_redis}/0"):
            assert root.takes_a_lock()
    finally:
        (root.path / bundle).unlink()


@pytest.mark.parametrize("url", ["rediss://redis.test:{}/0", "rediss://other.test:{}/0?cacert=/etc/ca.crt"])
def test_an_unknown_ca_or_another_name_is_refused(root, tls_redis, url):
    command = root.command("holdfastd", f"--listen={ADDRESS}", f"--store={url.format(tls_redis)}")
    with Program(command) as daemon:
        daemon.err.wait_for("certificate", 30)


@pytest.mark.parametrize("group", [EtcdGroup, ZooKeeperGroup, lambda _: PostgresServer()], ids=["etcd", "zookeeper", "postgres"])
def test_the_versioned_stores(root, tmp_path, group):
    with group(tmp_path) as servers, root.daemon(servers.url):
        assert root.takes_a_lock()


def test_postgres_is_found_where_debians_libpq_would_look(root):
    with PostgresServer("unix_socket_directories = '.'") as server:
        for folder in ("var/run/postgresql", "etc/postgresql-common"):
            (root.path / folder).mkdir(parents=True)
        socket = f".s.PGSQL.{server.port}"
        (root.path / "var/run/postgresql" / socket).hardlink_to(server.data / socket)
        (root.path / "etc/postgresql-common/pg_service.conf").write_text(
            f"[locks]\nhost=127.0.0.1\nport={server.port}\n[local]\nport={server.port}\n")
        for url in (f"postgresql://holdfast@:{server.port}/postgres", "postgresql://holdfast@/postgres?service=locks",
                    "postgresql://holdfast@/postgres?service=local"):
            with root.daemon(url):
                assert root.takes_a_lock()
