# SPDX-License-Identifier: Apache-2.0
"""The test server, the pytest plugin and the protocols."""

import asyncio
import contextlib
import ctypes
import inspect
import os
import pathlib
import re
import select
import signal
import subprocess
import sys
import tempfile
from unittest import mock

import pytest
from helpers import ROOT, python

import holdfast
from holdfast import protocols
from holdfast.testing import Server

BINARY = f"{os.environ['HOLDFAST_BIN']}/holdfastd"


@pytest.fixture(autouse=True)
def binary(monkeypatch):
    monkeypatch.setenv("HOLDFAST_TEST_BINARY", BINARY)
    monkeypatch.delenv("HOLDFAST_TEST_ADDRESS", raising=False)


def folder_of(address):
    return pathlib.Path(address.removeprefix("unix://")).parent


def run_pytest(folder, source, before=""):
    (folder / "example_test.py").write_text(source)
    return python(before, "import pytest; assert pytest.main(['-W', 'error']) == 0", cwd=folder).stdout


def test_readme_example_passes(tmp_path):
    section = (ROOT / "client/python/README.md").read_text().partition("## Testing")[2]
    example = re.search("```python\n(.*?)```", section, re.DOTALL)[1]
    assert "2 passed" in run_pytest(tmp_path, example, before="import holdfast")


def test_plugin_loads_nothing_until_it_is_used(tmp_path):
    source = "import sys\ndef test(): assert 'pytest_holdfast' in sys.modules and 'holdfast' not in sys.modules"
    assert "1 passed" in run_pytest(tmp_path, source)


def test_importing_the_client_loads_no_test_support():
    python("""
        import sys, holdfast
        assert not {"pytest", "holdfast.testing", "holdfast.protocols", "holdfast._pb.admin_pb2"} & set(sys.modules)
        import holdfast.testing
        assert "pytest" not in sys.modules
    """)


def test_fixture_points_default_clients_at_the_server(monkeypatch, request):
    monkeypatch.setenv("HOLDFAST_AUTH_TOKEN_FILE", "/missing")
    monkeypatch.setenv("HOLDFAST_NAMESPACE", "production")
    server = request.getfixturevalue("holdfast_server")
    with server.hold("k"), holdfast.Client() as client:
        assert client.try_acquire("k") is None


def test_env_overrides_the_credentials_of_a_child_process():
    names = ("AUTH_TOKEN", "AUTH_TOKEN_FILE", "TLS_CA", "TLS_CERT", "TLS_KEY", "TLS_SERVER_NAME")
    shell = {f"HOLDFAST_{name}": "/not valid" for name in names}
    with Server() as server:
        env = shell | server.env
        assert "/not valid" not in env.values()
        subprocess.run([f"{os.environ['HOLDFAST_BIN']}/holdfast", "run", "k", "--", "/bin/true"], env=env, check=True)


def test_start_does_not_call_a_mocked_sleep():
    with contextlib.ExitStack() as stack, mock.patch("time.sleep") as sleep:
        stack.enter_context(Server())
    assert not sleep.called


def test_namespace_flag_reaches_code_that_names_its_namespace():
    with Server(args=["--namespace=app"]) as server:
        lock = server.client(namespace="app").acquire("k")
        server.lose("k")
        assert not lock.held
        with server.hold("k"):
            assert server.client(namespace="app").try_acquire("k") is None


def test_environment_reaches_neither_daemon_nor_clients(monkeypatch):
    for name in ("MAX_LEASE", "AUTH_TOKEN_FILE", "NAMESPACE", "ADDRESS", "CONFIG"):
        monkeypatch.setenv(f"HOLDFAST_{name}", "/not valid")
    with Server() as server:
        assert server.client().acquire("k").held


def test_servers_share_no_state_and_leave_nothing(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    with Server() as one, Server() as other:
        lock = one.client().acquire("k", min_hold=60)
        assert other.client().try_acquire("k")
        assert folder_of(one.address).stat().st_mode & 0o777 == 0o700
    one.stop()
    assert not lock.held and not folder_of(one.address).exists() and not list(tmp_path.iterdir())
    with pytest.raises(holdfast.ClientClosedError):
        one.client()


@pytest.mark.parametrize("name", ["long" * 30, "a,b%41"])
def test_any_temporary_folder_works(monkeypatch, tmp_path, name):
    (tmp_path / name).mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / name))
    with Server() as server:
        assert server.hold("k").held


def test_hold_is_busy_even_for_the_same_thread(holdfast_server, holdfast_client):
    with holdfast_server.hold("k"):
        assert holdfast_client.try_acquire("k") is None
        with pytest.raises(holdfast.LockBusyError):
            holdfast_server.hold("k")
    assert holdfast_client.try_acquire("k")


@pytest.mark.parametrize("readers", [1, 20])
def test_every_holder_knows_when_lose_returns(holdfast_server, readers):
    clients = [holdfast_server.client() for _ in range(readers)]
    for _ in range(10):
        locks = [client.acquire("k", shared=True, reentrant=False) for client in clients]
        holdfast_server.lose("k")
        assert not any(lock.held for lock in locks)
        holdfast_server.hold("k").release()
    with pytest.raises(holdfast.LockLostError) as lost:
        locks[0].release()
    assert lost.value.reason is holdfast.LossReason.FORCED
    with pytest.raises(holdfast.NotHeldError, match="nobody holds 'k'"):
        holdfast_server.lose("k")


def test_lose_cancels_an_async_block(holdfast_server, holdfast_aio_client):
    async def main():
        async with asyncio.timeout(20), holdfast_aio_client.lock("k"):
            holdfast_server.lose("k")
            await asyncio.Event().wait()

    with pytest.raises(holdfast.LockLostError):
        asyncio.run(main())


def test_running_daemon_gives_each_server_a_namespace(monkeypatch):
    monkeypatch.setenv("HOLDFAST_TEST_ADDRESS", os.environ["HOLDFAST_ADDRESS"])
    with Server() as one, Server() as other, Server(binary=BINARY) as own:
        assert one.address == other.address != own.address
        first, second = one.client().acquire("k", wait=0), other.client().acquire("k", wait=0)
        one.lose("k")
        assert second.held and not first.held


def test_lookup_order(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setitem(sys.modules, "holdfast_server", mock.Mock(binary_path=lambda name: f"/package/{name}"))
    monkeypatch.setenv("HOLDFAST_TEST_BINARY", "/variable/holdfastd")
    with pytest.raises(holdfast.UnavailableError, match="cannot run /variable/holdfastd"):
        Server()
    monkeypatch.delenv("HOLDFAST_TEST_BINARY")
    with pytest.raises(holdfast.UnavailableError, match="cannot run /package/holdfastd"):
        Server()
    monkeypatch.setitem(sys.modules, "holdfast_server", None)
    with pytest.raises(holdfast.UnavailableError, match=r"holdfast_server wheel.*PATH.*TEST_BINARY.*TEST_ADDRESS"):
        Server()
    (tmp_path / "holdfastd").symlink_to(BINARY)
    Server().stop()


def test_failed_start_reports_stderr(monkeypatch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        monkeypatch.setattr(tempfile, "tempdir", folder)
        with pytest.raises(holdfast.UnavailableError, match="status 64.*max-lease"):
            Server(args=["--max-lease=soon"])
        assert not os.listdir(folder)


def test_forked_child_leaves_the_daemon_running():
    python("""
        import os, sys
        from holdfast.testing import Server
        with Server() as server:
            if not os.fork():
                sys.exit()
            os.wait()
            assert server.hold("k").held
    """)


def test_daemon_ends_with_a_killed_process_that_has_forked():
    source = """if True:
        import os, sys
        from holdfast.testing import Server
        server = Server()
        if not os.fork():
            print(server._daemon._process.pid, server.address, flush=True)
        sys.stdin.read()
    """
    with subprocess.Popen([sys.executable, "-c", source], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as test:
        pid, address = test.stdout.readline().decode().split()
        with contextlib.ExitStack() as stack:
            stack.callback(subprocess.run, ["rm", "-r", folder_of(address)], check=True)
            # pidfd_open, which the `os` of conda-forge's Python lacks.
            daemon = stack.enter_context(open(ctypes.CDLL(None).syscall(434, int(pid), 0)))
            test.send_signal(signal.SIGKILL)
            assert select.select([daemon], [], [], 20)[0]


@pytest.mark.parametrize("module", [holdfast, holdfast.aio, holdfast.testing, protocols])
def test_public_signatures_can_be_inspected(module):
    for name in module.__all__:
        public = getattr(module, name)
        for _, function in inspect.getmembers(public, inspect.isfunction) if inspect.isclass(public) else ():
            inspect.signature(function)  # evaluates the annotations


@pytest.mark.parametrize("name", protocols.__all__)
def test_protocols_have_every_public_member(name):
    real = getattr(holdfast.aio if name.startswith("Async") else holdfast, name.removeprefix("Async"))
    public = {member for member in dir(real) if not member.startswith("_")}
    assert public == {member for member in dir(getattr(protocols, name)) if not member.startswith("_")}


def test_protocols_can_be_mocked():
    client, lock = mock.create_autospec(protocols.AsyncClient), mock.create_autospec(protocols.AsyncLock, token=7)
    client.acquire.return_value = lock
    assert asyncio.run(client.acquire("k", wait=1)).token == 7


def test_daemon_outlives_its_server_object_until_exit():
    ran = python("""
        import gc
        from holdfast.testing import Server
        client = Server().client(connect_timeout=2)
        gc.collect()
        assert client.acquire("k").held
        print(client._dialer.config.addresses[0])
    """)
    assert not folder_of(ran.stdout.strip()).exists()
