# SPDX-License-Identifier: Apache-2.0
"""What a client says to take its session up again."""

import math
import os
from pathlib import Path

from holdfast.v1 import requests_pb2, session_pb2

from framework.requests import duration, seconds
from framework.waiting import boot_now

DEFAULT_FEATURES = ["resume", "detach"]  # of the libraries


def process_dialing(address):
    process = session_pb2.ClientProcess(boot_id=Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
                                        pid_namespace=os.stat("/proc/self/ns/pid").st_ino, pid=os.getpid())
    if not address.startswith("unix://"):
        process.port = int(address.rpartition(":")[2])
    elif os.path.exists(path := address.removeprefix("unix://")):
        file = os.stat(path)
        process.socket_device, process.socket_inode = file.st_dev, file.st_ino
    return process


def again(command, sent):
    """A command that had no answer, as it is sent on the next stream."""
    if "acquire" not in command:
        return command
    request = requests_pb2.AcquireRequest()
    request.CopyFrom(command["acquire"])
    if request.HasField("wait"):
        request.waited_before.CopyFrom(duration(seconds(request.waited_before) + boot_now() - sent))
    return {**command, "acquire": request}


def resume_of(session):
    """All that it believes in, and the secret that it heard last."""
    holds = [hold for hold in session.holds.values() if not (hold.lost or hold.given_back)]
    resume = session_pb2.SessionResume(
        session_id=session.session_id, resume_secret=session.opened.resume_secret,
        holds=[session_pb2.KnownHold(namespace=hold.namespace, key=hold.key, owner=hold.owner, hold_id=hold.hold_id,
                                     mode=hold.mode, limit=hold.limit) for hold in holds])
    if "resume" in session.opened.features:
        resume.store_id = session.opened.store_id
        for hold, known in zip(holds, resume.holds):
            known.count = hold.count
            if hold.is_valid():
                known.valid.fencing_token = hold.token
                if hold.hard_until < math.inf:
                    known.valid.max_hold_remaining.CopyFrom(duration(max(0, hold.hard_until - boot_now())))
    return resume
