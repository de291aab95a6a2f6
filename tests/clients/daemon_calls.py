# SPDX-License-Identifier: Apache-2.0
"""What the tests ask a daemon directly, without a library."""

import subprocess

import grpc
from holdfast.v1 import lock_pb2, lock_pb2_grpc

from framework.daemon import BIN
from framework.waiting import TIMEOUT, until


def cli(daemon, *arguments):
    subprocess.run([f"{BIN}/holdfast", f"--address={daemon.address}", *arguments], check=True, capture_output=True)


def state(daemon, key):
    with grpc.insecure_channel(daemon.address) as channel:
        return lock_pb2_grpc.LockServiceStub(channel).Inspect(lock_pb2.InspectRequest(key=key), timeout=TIMEOUT).state


def await_waiter(daemon, key, count=1):
    until(lambda: state(daemon, key).queue_length >= count, TIMEOUT, f"{count} wait for {key}")


def await_free(daemon, *keys):
    """Fails well before a default TTL or lease could have freed them."""
    until(lambda: all(state(daemon, key).free for key in keys), 6, f"{keys} are free")
