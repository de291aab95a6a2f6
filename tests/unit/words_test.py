# SPDX-License-Identifier: Apache-2.0
"""Reads what the scripts and the daemon say to each other, for what the compiler cannot refuse.

Each word of words.cc is said on the sides that its row names, no two of a kind have one value, and the
scripts make no row out of bare numbers. Each rule is first shown an offending line of its own.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
REDIS = ROOT / "src/store/redis"
TABLE = REDIS / "scripting/words.cc"

SCRIPT_WORD = re.compile(r'\{"([A-Z0-9_]+)",\s')
ROW = re.compile(r'\{"([A-Z0-9_]+)",\s*\w+\(?([\w:]*k[A-Z]\w*)\)?,\s*Side::k(\w+)\}')
BARE_ROW = re.compile(r"\{\d+[,}]")


def code_of(path, text):
    return re.sub(r"--.*" if path.suffix == ".lua" else r"//.*", "", text)


def said(word, texts):
    return any(re.search(rf"\b{word}\b", text) for text in texts)


def is_said_in_cpp(constant, texts):
    """As `row::kCell`, or as `kCell` under a `using namespace row`."""
    space, _, name = constant.rpartition("::")
    for text in texts:
        if re.search(rf"\b{constant}\b", text):
            return True
        for block in re.split(rf"using namespace {space};", text)[1:] if space else []:
            if re.search(rf"(?<![:\w]){name}\b", block.partition("\n}\n")[0]):
                return True
    return False


def word_faults(table, lua, cpp):
    rows = ROW.findall(table)
    if len(rows) != table.count("Side::k"):
        yield "words.cc: a row of the table is not of the form that this test reads"
    for name, constant, side in rows:
        in_lua, in_cpp = said(name, lua), is_said_in_cpp(constant, cpp)
        if in_lua != (side != "Daemon"):
            yield f"words.cc: {name} is{'' if in_lua else ' not'} said in a script, but is of Side::k{side}"
        if in_cpp != (side != "Scripts"):
            yield f"words.cc: {constant} is{'' if in_cpp else ' not'} said in C++, but is of Side::k{side}"


def unsaid_faults(table, lua):
    """Those of WordsOf(), which are for the scripts alone."""
    for name in SCRIPT_WORD.findall(table.partition("WordTexts WordsOf(")[2]):
        if not said(name, lua):
            yield f"words.cc: {name} is not said in a script"


def letter_faults(layout):
    """The scripts read one letter as the mode, and the digits after it as its limit."""
    marks = re.findall(r'k\w+ = "(.*)"', layout.partition("namespace mode_mark {")[2].partition("}")[0])
    if not marks:
        yield "key_layout.h: mode_mark is not of the form that this test reads"
    for mark in marks:
        if len(mark) != 1 or not mark.isalpha():
            yield f"{mark} is the mark of a mode: the scripts read one letter"


def value_faults(header):
    for space, body in re.findall(r"\nnamespace (\w+) \{(.*?)\n\}", header, re.S):
        values = re.findall(r"\bk[A-Z]\w* = ([^,;]+)[,;]", body)
        for value in sorted(set(values)):
            if values.count(value) > 1:
                yield f"two words of {space} are {value}"


def bare_row_faults(path, text):
    for number, line in enumerate(text.splitlines(), 1):
        if BARE_ROW.search(line):
            yield f"{path}:{number}: a row begins with a number that has a name: {line.strip()}"


def check_rules():
    row = '{"FLAG_X", Letter(flag::kX), Side::kBoth},'
    assert not list(word_faults(row, ["FLAG_X"], ["flag::kX"]))
    assert list(word_faults(row, ["FLAG_XY"], ["flag::kX"]))
    assert list(word_faults(row, ["FLAG_X"], ["flag::kXY"]))
    assert not list(word_faults(row, ["FLAG_X"], ["{\n  using namespace flag;\n  return kX;\n}\n"]))
    assert list(word_faults(row, ["FLAG_X"], ["{\n  using namespace flag;\n}\n\n{ return kX; }\n"]))
    assert list(unsaid_faults('WordTexts WordsOf() {\n{"MAX", Code(1)}', ["MAXIMUM"]))
    assert list(letter_faults('namespace renamed {\nkY = "s";\n}'))
    assert list(letter_faults('namespace mode_mark {\nkY = "pq";\n}'))
    assert list(value_faults("\nnamespace flag {\nconst char kX = 'x';\nconst char kY = 'x';\n}\n"))
    assert list(bare_row_faults("a.lua", "return {10}"))


def main():
    check_rules()
    lua = {path: code_of(path, path.read_text()) for path in sorted((REDIS / "scripts").rglob("*.lua"))}
    own = {TABLE.name}
    cpp = [code_of(path, path.read_text()) for path in sorted(REDIS.rglob("*.*"))
           if path.suffix in (".cc", ".h") and path.name not in own and not path.name.endswith("_words.h")]
    faults = list(word_faults(TABLE.read_text(), lua.values(), cpp))
    faults += unsaid_faults(TABLE.read_text(), lua.values())
    faults += letter_faults((REDIS / "protocol/key_layout.h").read_text())
    for header in sorted([*REDIS.rglob("*_words.h"), REDIS / "protocol/key_layout.h", REDIS / "protocol/news_codec.h"]):
        faults += [f"{header.name}: {fault}" for fault in value_faults(header.read_text())]
    for path, text in lua.items():
        faults += bare_row_faults(path.name, text)
    print("\n".join(faults) or "words: clean")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
