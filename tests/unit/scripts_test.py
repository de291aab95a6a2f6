#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Reads the scripts of the Redis store for what only a call would show: Lua takes an unknown name for nil.

Each name is declared where it is used, and hides no other. An include's "Needs:" lists the names that it uses and does not
declare; the name of another include there stands for all that it declares. In a part that is made where it is needed,
`(function() ... end)()`, a name may hide one from outside that the part does not use.
"""

import pathlib
import re
import sys

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "src/store/redis/scripts"
IN_CLUSTER = "_in_cluster"
INCLUDE = re.compile(r"^\s*-- #include (\w+)$", re.M)
TOKEN = re.compile(r"--[^\n]*|'(?:\\.|[^'\\])*'|\"(?:\\.|[^\"\\])*\"|\d[\w.]*|[A-Za-z_]\w*|[=~<>]=|\.{2,3}|\S")
KEYWORDS = set("and break do else elseif end false for function if in local nil not or repeat return then true until while"
               .split())
GIVEN = set("KEYS ARGV redis cmsgpack string math table tonumber tostring type pairs ipairs next pcall error unpack".split())


class Part:
    """What begins at that depth of scopes."""

    def __init__(self, depth):
        self.depth, self.declared, self.from_outside = depth, set(), set()


class Scopes:
    """Walks over a text once. `free`: names that it does not declare; `top`: those that it does, outermost."""

    def __init__(self, text):
        self.tokens = [t for t in TOKEN.findall(text) if not t.startswith("--")] + [""]
        self.scopes, self.free, self.hidden, self.brackets = [set()], set(), set(), []
        self.parts = [Part(0)]
        at = 0
        while self.tokens[at]:
            at = self.step(at)
        self.top = self.scopes[0]

    def declare(self, names):
        for name in names:
            if name != "_" and any(name in scope for scope in self.scopes[self.parts[-1].depth:]):
                self.hidden.add(name)
            self.scopes[-1].add(name)
            self.parts[-1].declared.add(name)

    def use(self, name):
        if not any(name in scope for scope in self.scopes):
            self.free.add(name)
        for part in self.parts:
            if not any(name in scope for scope in self.scopes[part.depth:]):
                part.from_outside.add(name)

    def leave(self):
        self.scopes.pop()
        if len(self.scopes) == self.parts[-1].depth:
            part = self.parts.pop()
            self.hidden |= part.declared & part.from_outside

    def names_from(self, at, ends):
        end = next(i for i in range(at, len(self.tokens)) if self.tokens[i] in ends)
        return [t for t in self.tokens[at:end] if t != ","], end

    def step(self, at):
        token, after = self.tokens[at], self.tokens[at + 1]
        if token == "local" and after != "function":
            end = at + 2
            while self.tokens[end] == ",":
                end += 2
            self.declare(t for t in self.tokens[at + 1:end] if t != ",")
            return end
        if token == "function":
            named = after != "("
            if named and self.tokens[at - 1] == "local":
                self.declare([after])
            parameters, end = self.names_from(at + 2 + named, ")")
            if self.tokens[at - 1] == "(" and self.tokens[at - 2] in KEYWORDS:
                self.parts.append(Part(len(self.scopes)))
            self.scopes.append(set())
            self.declare(parameters)
            return end + 1
        if token == "for":
            names, end = self.names_from(at + 1, ("=", "in"))
            self.scopes.append(set())
            self.declare(names)
            self.tokens[self.tokens.index("do", end)] = ";"  # this scope is the body's
            return end + 1
        if token in ("do", "then", "repeat"):
            self.scopes.append(set())
        elif token in ("end", "until", "else", "elseif"):
            self.leave()
            if token == "else":
                self.scopes.append(set())
        elif token in "{(":
            self.brackets.append(token)
        elif token in "})":
            self.brackets.pop()
        elif re.match(r"[A-Za-z_]", token) and token not in KEYWORDS | GIVEN and not re.fullmatch(r"[A-Z][A-Z0-9_]+", token):
            is_field = self.tokens[at - 1] in (".", ":") or self.brackets[-1:] == ["{"] and after == "="
            if not is_field:
                self.use(token)
        return at + 1


def expanded(text, files):
    return INCLUDE.sub(lambda include: expanded(files[include[1]], files), text)


def needs_of(text, files, included):
    header = re.sub(r"\n-- ?", " ", text.partition("\n\n")[0])
    listed = re.search(r"Needs: ([^.]*)\.", header)
    names = re.split(r",\s*", re.sub(r"\s*\([^)]*\)", "", listed[1])) if listed else []
    return {name: Scopes(expanded(files[name], files)).top if name in included else {name} for name in names}


def in_cluster(files):
    """Some parts have another form there (src/store/redis/scripting/script_set.cc)."""
    return {name: files.get(name + IN_CLUSTER, text) for name, text in files.items() if not name.endswith(IN_CLUSTER)}


def included_in(files):
    return {name for text in files.values() for name in INCLUDE.findall(text)}


def faults(files, included=None):
    """`included`: the parts, where `files` lacks some that include them."""
    included = included or included_in(files)
    for name, text in files.items():
        scopes = Scopes(expanded(text, files))
        for hidden in sorted(scopes.hidden):
            yield f"{name}.lua: {hidden} hides another of that name"
        needs = needs_of(text, files, included) if name in included else {}
        for free in sorted(scopes.free - set().union(*needs.values())):
            yield f"{name}.lua: {free} is not declared" + (", nor does its header say `Needs: `" if name in included else "")
        for needed in sorted(n for n, gives in needs.items() if not gives & scopes.free):
            yield f"{name}.lua: its header says that it needs {needed}"


def check_rules():
    part = "-- Needs: now.\nlocal function late(t) return t < now end\n"
    assert not list(faults({"a": "local now = 1\n-- #include b\nreturn late(now, {t = 1})", "b": part}))
    assert list(faults({"a": "local t, now = 1, 2\n-- #include b\nreturn late(t)", "b": part}))
    assert list(faults({"a": "-- #include b\nreturn late(1)", "b": part}))
    assert list(faults({"a": "local now = 1\n-- #include b", "b": part.replace("now.", "then_.")}))
    assert list(faults({"a": "for i = 1, 2 do local x = i end return i"}))
    made = "local t, now = 1, 2 if t then (function()\n-- #include b\nlocal f = late end)() end"
    assert not list(faults({"a": made, "b": part}))
    assert list(faults({"a": made, "b": part + "local function early(now) return now end\n"}))


def main():
    check_rules()
    files = {path.stem: path.read_text() for path in sorted(SCRIPTS.rglob("*.lua"))}
    alone = {name: text for name, text in files.items() if not name.endswith(IN_CLUSTER)}
    found = sorted({*faults(alone), *faults(in_cluster(files), included_in(files))})
    print("\n".join(found) or "scripts: clean")
    sys.exit(bool(found))


if __name__ == "__main__":
    main()
