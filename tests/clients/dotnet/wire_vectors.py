# SPDX-License-Identifier: Apache-2.0
"""Prints random values of each generated message, with protobuf's own encoding of them, for WireTests.cs."""

import base64
import json
import pathlib
import random
import sys

from google.protobuf import message_factory

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "client/dotnet"))

import generate

chance = random.Random(1)
EXTREMES = {"int": [-2**31, 2**31 - 1], "long": [-2**63, 2**63 - 1], "uint": [2**32 - 1], "ulong": [2**64 - 1]}


def scalar(field):
    if field.type == field.TYPE_STRING:
        return chance.choice(["", "k", "\ufeffü锁🔒", "a" * 127, "b" * 128] * 10 + ["c" * 16384])
    if field.type == field.TYPE_BYTES:
        return chance.randbytes(chance.choice([0, 1, 200]))
    if field.type == field.TYPE_BOOL:
        return chance.random() < 0.5
    return chance.choice([0, 1, 127, 128, *EXTREMES[generate.INTEGERS.get(field.type, "int")]])


def fill(message):
    message.SetInParent()
    if message.DESCRIPTOR.full_name == generate.DURATION:
        message.seconds, message.nanos = chance.choice([(0, 0), (0, 100), (86400, 999_999_900), (-1, -500)])
        return
    for field in chance.sample(list(message.DESCRIPTOR.fields), len(message.DESCRIPTOR.fields)):
        value = getattr(message, field.name)
        for _ in range(chance.randrange(3)):
            if field.message_type:
                fill(value.add() if field.is_repeated else value)
            elif field.is_repeated:
                value.append(scalar(field))
            else:
                setattr(message, field.name, scalar(field))


def plain(value):
    """The value as System.Text.Json reads it."""
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, (int, str)):
        return value
    if not hasattr(value, "ListFields"):
        return [plain(item) for item in value]
    if value.DESCRIPTOR.full_name == generate.DURATION:
        days, seconds = divmod(abs(value.seconds), 86400)
        return f"{'-' * (value.seconds < 0)}{days}.00:00:{seconds:02}.{abs(value.nanos) // 100:07}"
    return {generate.pascal(field.name): plain(item) for field, item in value.ListFields()}


for descriptor in generate.messages():
    for _ in range(10):
        sample = message_factory.GetMessageClass(descriptor)()
        fill(sample)
        print(json.dumps({"type": descriptor.name, "value": plain(sample), "bytes": plain(sample.SerializeToString())}))
