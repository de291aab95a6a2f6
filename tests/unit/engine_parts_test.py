#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Holds src/engine to its floors.

src/engine/parts.h lists the parts, lowest first. A part includes only those above it in that list; records and
other values include no part but the lowest, which has the ids; nobody includes in a circle; and only session/
reads a session's terms, epochs and state.
"""

import pathlib
import re
import sys

ENGINE = pathlib.Path(__file__).resolve().parents[2] / "src/engine"
TOP = ("router", "invariants", "engine", "parts")  # above all parts
SESSION_INTERNALS = re.compile(r"session\)?(\.|->)(terms|state)\b|(\.|->)epochs\b|session_state::|src/base/epoch\.h\"")


def snake(name):
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


def parts():
    text = (ENGINE / "parts.h").read_text(encoding="utf-8")
    body = text[text.index("struct Parts {"):]
    return [snake(name) for name in re.findall(r"^  ([A-Z]\w+) \w+[;{]", body, re.M)]


def part_of(file, names):
    """The part whose file this is (takes.cc, sets_members.cc); else the file's own name."""
    owners = [name for name in names if file == name or file.startswith(name + "_") and file not in names]
    return max(owners, key=len, default=file)


def includes(path):
    return re.findall(r'#include "src/engine/(?:\w+/)?(\w+)\.h"', path.read_text(encoding="utf-8"))


def floor_faults(names):
    rank = {name: n for n, name in enumerate(names)}
    for path in sorted(ENGINE.rglob("*.*")):
        own = part_of(path.stem, names) if path.suffix == ".cc" else path.stem
        if path.suffix not in (".h", ".cc") or own in TOP:
            continue
        for other in includes(path):
            if other in TOP:
                yield f"{path.name} includes {other}.h, which is above all parts"
            elif other != own and other in rank and rank[other] > max(rank.get(own, 0), 0):
                yield f"{path.name} includes {other}.h, which is no lower part"


def circle_faults():
    graph = {path.stem: includes(path) for path in ENGINE.rglob("*.h")}
    done = set()

    def walk(name, way):
        if name in way:
            yield "a circle of includes: " + " -> ".join([*way[way.index(name):], name])
        elif name not in done:
            done.add(name)
            for other in graph.get(name, ()):
                yield from walk(other, [*way, name])

    for name in sorted(graph):
        yield from walk(name, [])


def session_faults():
    for path in sorted([*ENGINE.rglob("*.h"), *ENGINE.rglob("*.cc")]):
        found = SESSION_INTERNALS.search(path.read_text(encoding="utf-8"))
        if found and path.parent.name != "session":
            yield f"{path.name} has `{found[0]}`: use a method of Session"


def main():
    names = parts()
    if len(names) < 20 or names[0] != "turn":
        sys.exit(f"engine parts: parts.h is not read as it is written: {names}")
    faults = [*floor_faults(names), *circle_faults(), *session_faults()]
    print("\n".join(faults) or f"engine parts: clean, {len(names)} parts")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
