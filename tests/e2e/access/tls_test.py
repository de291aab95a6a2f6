# SPDX-License-Identifier: Apache-2.0
"""TLS on TCP, certificates of clients, and new files without a restart."""

import json
import signal
import socket
import ssl
import subprocess

import pytest

from framework.certificates import Authority, put
from framework.cli import holdfast, start_holdfast
from framework.daemon import BIN, Daemon
from framework.waiting import TIMEOUT

LOCAL = "DNS:localhost,IP:127.0.0.1"
HOLD = ["run", "k", "--", "sh", "-c", "echo begun; exec sleep 60"]


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def stranger(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("stranger"), "stranger")


class Files:
    """What the daemon is given, to be replaced while it runs."""

    def __init__(self, folder, certificate, key):
        self.certificate, self.key = f"{folder}/tls.crt", f"{folder}/tls.key"
        self.replace(certificate, key)

    def replace(self, certificate, key):
        put(key, self.key)
        put(certificate, self.certificate)


@pytest.fixture
def files(folder, authority):
    return Files(folder, *authority.issue("first", LOCAL))


@pytest.fixture
def serve(memory, folder, files):
    """Starts a daemon with TLS; its first address is a Unix socket, its second one the port."""
    daemons = []

    def start(*options):
        listen = [f"unix://{folder}/holdfast.sock", "127.0.0.1:0"]
        tls = [f"--tls-cert={files.certificate}", f"--tls-key={files.key}"]
        daemons.append(Daemon(memory, *tls, *options, listen=listen))
        return daemons[-1]

    yield start
    for daemon in daemons:
        daemon.close()


def name_seen(address, authority):
    """The common name that a new connection gets to see."""
    host, port = address.rsplit(":", 1)
    context = ssl.create_default_context(cafile=authority.file)
    context.set_alpn_protocols(["h2"])
    with socket.create_connection((host, int(port)), 5) as plain:
        with context.wrap_socket(plain, server_hostname=host) as tls:
            return dict(field for part in tls.getpeercert()["subject"] for field in part)["commonName"]


def sessions(daemon):
    """As the Unix socket tells them."""
    return [json.loads(line) for line in holdfast(daemon.address, "--json", "sessions").stdout.splitlines()]


def test_a_client_that_knows_the_authority_is_served(serve, authority):
    daemon = serve()
    served = holdfast(daemon.addresses[1], f"--tls-ca={authority.file}", "run", "k", "--", "echo", "done")
    assert (served.returncode, served.stdout) == (0, "done\n")


def test_a_unix_socket_stays_plain_whatever_the_environment_says(serve, authority):
    assert holdfast(serve().address, "ping", env={"HOLDFAST_TLS_CA": authority.file}).returncode == 0


def test_a_daemon_of_another_authority_or_name_is_not_trusted(serve, authority, stranger):
    address = serve().addresses[1]
    other = holdfast(address, f"--tls-ca={stranger.file}", "ping")
    assert other.returncode == 69 and other.stderr.startswith("holdfast: ") and "not signed by a CA" in other.stderr
    name = holdfast(address, f"--tls-ca={authority.file}", "--tls-server-name=elsewhere", "ping")
    assert name.returncode == 69 and "elsewhere" in name.stderr
    named = holdfast(address, f"--tls-ca={authority.file}", "--tls-server-name=localhost", "ping")
    assert named.returncode == 0


def test_who_speaks_plain_to_tls_or_tls_to_plain_is_told_what_to_do(serve, memory, folder, authority):
    plain = holdfast(serve().addresses[1], "ping")
    assert plain.returncode == 69 and "--tls-ca" in plain.stderr
    with Daemon(f"memory:{folder}/other") as daemon:
        encrypted = holdfast(daemon.address, f"--tls-ca={authority.file}", "ping")
        assert encrypted.returncode == 69 and "without --tls-ca" in encrypted.stderr


@pytest.mark.parametrize("alternative, principal", [
    ("URI:spiffe://example.org/billing,DNS:billing.example.org", "spiffe://example.org/billing"), ("", "billing")])
def test_a_clients_certificate_names_its_session(serve, authority, alternative, principal):
    daemon = serve(f"--tls-client-ca={authority.file}")
    certificate, key = authority.issue("billing", alternative)
    identity = [f"--tls-ca={authority.file}", f"--tls-cert={certificate}", f"--tls-key={key}"]
    with start_holdfast(daemon.addresses[1], *identity, *HOLD) as holder:
        holder.out.wait_for("begun")
        assert [session["principal"] for session in sessions(daemon)] == [principal]


def test_a_client_without_a_certificate_or_with_a_strangers_is_refused(serve, authority, stranger):
    address = serve(f"--tls-client-ca={authority.file}").addresses[1]
    none = holdfast(address, f"--tls-ca={authority.file}", "ping")
    certificate, key = stranger.issue("billing")
    other = holdfast(address, f"--tls-ca={authority.file}", f"--tls-cert={certificate}", f"--tls-key={key}", "ping")
    assert (none.returncode, other.returncode) == (69, 69)
    assert "--tls-cert" in none.stderr


@pytest.mark.parametrize("by_signal", [True, False])
def test_new_files_count_for_new_connections_and_no_session_notices(serve, files, authority, by_signal):
    daemon = serve()
    address = daemon.addresses[1]
    assert name_seen(address, authority) == "first"
    with start_holdfast(address, f"--tls-ca={authority.file}", *HOLD) as holder:
        holder.out.wait_for("begun")
        before = sessions(daemon)
        files.replace(*authority.issue("second", LOCAL))
        if by_signal:
            daemon.program.signal(signal.SIGHUP)
        daemon.log.wait_for("the TLS files were loaded")
        assert name_seen(address, authority) == "second"
        assert [s["session_id"] for s in sessions(daemon)] == [s["session_id"] for s in before]
        assert holdfast(daemon.address, "acquire", "k").returncode == 124


def test_broken_files_are_refused_with_the_reason_and_the_old_ones_stay(serve, files, authority, folder):
    daemon = serve()
    with open(f"{folder}/broken", "w", encoding="ascii") as broken:
        broken.write("-----BEGIN CERTIFICATE-----\nnonsense\n-----END CERTIFICATE-----\n")
    _, others_key = authority.issue("other", LOCAL)
    certificate, key = authority.issue("first", LOCAL)
    for wrong, named, reason in [((f"{folder}/broken", key), files.certificate, "no PEM certificate"),
                                 ((certificate, others_key), files.key, "does not match the certificate")]:
        files.replace(*wrong)
        refused = daemon.log.wait_for(lambda line, reason=reason: reason in line)
        assert "the previous ones stay in effect" in refused and named in refused
        assert name_seen(daemon.addresses[1], authority) == "first"
    files.replace(*authority.issue("second", LOCAL))
    daemon.log.wait_for("the TLS files were loaded")
    assert name_seen(daemon.addresses[1], authority) == "second"


def test_files_that_cannot_be_used_at_the_start_are_named(memory, authority, files, folder):
    def said(*options):
        ended = subprocess.run([f"{BIN}/holdfastd", "--listen=127.0.0.1:0", f"--store={memory}", *options],
                               capture_output=True, text=True, timeout=TIMEOUT)
        return ended.returncode, ended.stderr

    code, alone = said(f"--tls-cert={files.certificate}")
    assert code == 64 and "--tls-cert is given without --tls-key" in alone
    code, missing = said(f"--tls-cert={files.certificate}", f"--tls-key={folder}/none")
    assert code == 69 and f"--tls-key={folder}/none" in missing
