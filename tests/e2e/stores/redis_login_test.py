# SPDX-License-Identifier: Apache-2.0
"""Open connections follow `user_file` and `password_file`, as services with expiring tokens demand."""
import pathlib
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import redis_servers
from framework.sentinel_group import SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until


def add_user(servers, name):
    for server in servers:
        server.execute_command("ACL", "SETUSER", name, "on", f">secret-{name}", "~*", "&*", "+@all")


def write_login(folder, name):
    """Returns the URL's options."""
    pathlib.Path(folder, "user").write_text(name)
    pathlib.Path(folder, "password").write_text(f"secret-{name}")
    return f"?user_file={folder}/user&password_file={folder}/password"


def connections(servers, user, subscribed):
    return {(number, client["id"]) for number, server in enumerate(servers) for client in server.client_list()
            if client["user"] == user and ("P" in client["flags"]) == subscribed}


def make_store(stack, folder, topology, options):
    if topology == "cluster":
        cluster = stack.enter_context(closing(RedisCluster(folder)))
        return cluster.url + options, list(cluster.clients.values())
    if topology == "sentinel":
        group = stack.enter_context(closing(SentinelGroup(folder, sentinels=1, down_after_ms=600_000)))
        return group.url + options, [group.clients[port] for port in group.servers]
    servers = redis_servers(stack, folder, 3 if topology == "redlock" else 1)
    url = ",".join(server.url + options for server in servers)
    return f"redlock:{url}" if topology == "redlock" else url, [server.client for server in servers]


@pytest.mark.parametrize("topology", ["single", "sentinel", "cluster", "redlock"])
def test_every_open_connection_takes_the_new_login(stack, folder, topology):
    url, servers = make_store(stack, folder, topology, write_login(folder, "old"))
    add_user(servers, "old")
    add_user(servers, "new")
    daemon = stack.enter_context(Daemon(url, "--no-grace"))
    session = stack.enter_context(RawSession(daemon.address))
    hold = session.acquire("job", wait=TIMEOUT)
    until(lambda: connections(servers, "old", subscribed=True), TIMEOUT, "the daemon has subscribed")
    named = {(number, client["id"]) for number, server in enumerate(servers) for client in server.client_list()
             if client["name"] == "holdfast"}
    write_login(folder, "new")
    until(lambda: not connections(servers, "old", True) | connections(servers, "old", False), TIMEOUT, "no old login is left")
    until(lambda: connections(servers, "new", subscribed=True), TIMEOUT, "the daemon has subscribed again")
    assert named and named <= connections(servers, "new", subscribed=False), "connections for commands stay open"
    assert session.release(hold) == 0 and "secret" not in daemon.log.text()


def test_a_login_that_the_server_does_not_know_yet_breaks_nothing_and_is_tried_again(stack, folder, redis_server):
    servers = [redis_server.client]
    add_user(servers, "old")
    daemon = stack.enter_context(Daemon(redis_server.url + write_login(folder, "old"), "--no-grace"))
    client = stack.enter_context(UnaryClient(daemon.address))
    client.acquire("before")
    subscribed = until(lambda: connections(servers, "old", subscribed=True), TIMEOUT, "the daemon has subscribed")
    write_login(folder, "new")
    daemon.log.wait_for("keeps its previous login")
    until(lambda: sum(entry["count"] for entry in redis_server.client.acl_log()) >= 2, TIMEOUT, "both connections have tried")
    client.acquire("meanwhile")
    assert connections(servers, "old", subscribed=True) == subscribed
    add_user(servers, "new")
    until(lambda: not connections(servers, "old", True) | connections(servers, "old", False), TIMEOUT, "no old login is left")
