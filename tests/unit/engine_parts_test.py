# SPDX-License-Identifier: Apache-2.0
"""Checks the layers of src/engine and the ownership of its records.

src/engine/parts.h lists the parts, lowest first. A part includes only earlier ones, other files include no part, and
no includes form a cycle. A record's field is written only by the files that its `Written by` comment names. Only
session/ reads a session's terms, epochs and state.
"""

import pathlib
import re
import sys

ENGINE = pathlib.Path(__file__).resolve().parents[2] / "src/engine"
TOP = ("invariants", "engine", "parts")  # above all parts
RECORDS = {"Hold": "records/hold.h", "Key": "records/key.h", "Waiter": "records/waiter.h",
           "Tenant": "records/tenant.h", "Session": "session/session.h"}
TABLES = {"Hold": "holds_?", "Key": "keys_?", "Waiter": "queue_?", "Tenant": "tenants_?", "Session": "sessions_?"}
# What follows a field that is assigned or changed in place, and what precedes one.
CHANGES = "Mutable|Append|Add|Remove|Clear|Confirm|Resume|clear|erase|insert|reset|splice|(push|pop)_\\w+|\\w*emplace\\w*"
WRITE_AFTER = rf"(\.\w+|\[\w+\])*(\s*[-+*|&]?=(?!=)|\+\+|--|\.({CHANGES})\()"
WRITE_BEFORE = r"(\+\+|--|std::(exchange|swap|erase\w*)\(|(?<![&\w])(?<!prefetch\()&|(?<!const )\b([A-Z]\w+|auto)& \w+ =\s+)"
SESSION_INTERNALS = re.compile(r"session\)?(\.|->)(terms|state)\b|(\.|->)terms\.(ttl|has_ttl|direct|lease)\(|(\.|->)epochs\b|session_state::|src/base/epoch\.h\"")


def snake(name):
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


def parts():
    text = (ENGINE / "parts.h").read_text(encoding="utf-8")
    body = text[text.index("struct Parts {"):]
    return [snake(name) for name in re.findall(r"^  ([A-Z]\w+) \w+\{&ctx", body, re.M)]


def includes(path):
    return re.findall(r'#include "src/engine/(?:\w+/)?(\w+)\.h"', path.read_text(encoding="utf-8"))


def floor_faults(names):
    rank = {name: n for n, name in enumerate(names)}
    for path in sorted(ENGINE.rglob("*.*")):
        own = path.stem
        if path.suffix not in (".h", ".cc") or own in TOP:
            continue
        for other in includes(path):
            if other in TOP:
                yield f"{path.name} includes {other}.h, which is above all parts"
            elif other != own and other in rank and rank[other] > rank.get(own, -1):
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


def owners_of(record):
    """Maps each field and `mutable_` method of the record to the files that may write it."""
    text = (ENGINE / RECORDS[record]).read_text(encoding="utf-8")
    body = text.partition(f"struct {record} {{")[2].partition("\n};")[0].partition("private:")[0]
    owners, files = {}, None
    for line in body.splitlines():
        if written := re.match(r"  // ---- Written by (.*)", line):
            files = written[1].split(", ")
        elif field := re.match(r"  (?!static| )[^(=]*? (\w+)( : 1)?( = .*)?;|  \S+ (mutable_\w+)\(", line.partition("//")[0]):
            if files is None:
                sys.exit(f"engine parts: {record} has a field without a `Written by` comment: {line}")
            owners[field[1] or field[4]] = files
    return owners


def write_faults(name, text, records):
    text = re.sub(r"//.*", "", text)
    for record, owners in records.items():
        # The record's usual name, variables of its type, and the results of its table's lookups.
        lookup = rf"{TABLES[record]}\.\w+\((?:[^()]|\([^()]*\))*\)"
        declared = rf"(?:(?<!const )\b{record}[&*] (?:const )?([a-z]\w*)|auto[&*]? (?:const )?(\w+) =[^;]*{lookup};)"
        variables = {record.lower(), *(typed or deduced for typed, deduced in re.findall(declared, text))}
        holder = rf"(?:[\w.>-]*[.>])?\b(?:{'|'.join(variables)}|{lookup}\)?)(?:\.|->)"
        for field, files in owners.items():
            if field not in text:  # the search below is slow
                continue
            writes = rf"{holder}{field}\b{WRITE_AFTER}|{WRITE_BEFORE}{holder}{field}\b(?!->)"
            if name not in files and re.search(rf"[.>]{field}\(" if field.startswith("mutable_") else writes, text):
                yield f"{name} writes {record}::{field}, which belongs to {', '.join(files)}"


def ownership_faults():
    records = {record: owners_of(record) for record in RECORDS}
    for example in ("hold.count = 0;", "++hold.session->tries;", "Hold* ours; ours->renewal.again = true;",
                    "key->mutable_requests();", "Renewal& renewal = hold.renewal;", "session.holds.erase(id);",
                    "hold.lost = true;", "waiter.max_hold = {};", "auto* h = holds_.Find(id); h->count = 0;",
                    "NotNull(holds_.Named(id)).count = 0;", "auto& r = hold.renewal;", "session.losses[id] = r;"):
        if not list(write_faults("other.cc", example, records)):
            sys.exit(f"engine parts: the rule of ownership does not catch `{example}`")
    for path in sorted([*ENGINE.rglob("*.h"), *ENGINE.rglob("*.cc")]):
        yield from write_faults(path.name, path.read_text(encoding="utf-8"), records)


def main():
    names = parts()
    if not {"holds", "scheduler"} <= set(names):
        sys.exit(f"engine parts: parts.h is not read as it is written: {names}")
    faults = [*floor_faults(names), *circle_faults(), *ownership_faults(), *session_faults()]
    print("\n".join(faults) or f"engine parts: clean, {len(names)} parts")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
