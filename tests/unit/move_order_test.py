# SPDX-License-Identifier: Apache-2.0
"""No list of arguments or captures may both move an object and use it.

C++ leaves their order of evaluation open: GCC goes from right to left on x86, and from left to right on arm64.
clang-tidy 14 misses a use in a lambda's captures, and does not read every file.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NOT_CODE = re.compile(r"""R"(\w*)\(.*?\)\1"|//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|(?<!\w)'(?:\\.|[^'\\])+'""", re.DOTALL)
NAME = r"\w+(?:(?:\.|->)\w+)*"
MOVE = re.compile(rf"std::(?:move|exchange|forward<[^()]*>)\(\s*\*?({NAME})\s*[,)]|({NAME})\.release\(\)")
# What precedes a block of statements, unlike a braced initializer.
BEFORE_BLOCK = re.compile(r"(?:[)\]]|\bmutable|\)\s*->[^(){};]+)\s*$")


def unordered_lists(code):
    """Yields the offset and the items of each list in parentheses or square brackets, without the lambdas' bodies."""
    stack = [(0, [""])]
    for token in re.finditer(r"[^()\[\]{},]+|.", code):
        text = token[0]
        if text in "([{":
            stack.append((token.start(), [""]))
        elif text in ")]}":
            start, items = stack.pop()
            if text != "}":
                yield start, items
            elif BEFORE_BLOCK.search(code[max(0, start - 200) : start]):
                items = []
            stack[-1][1][-1] += code[start] + ",".join(items) + text
        elif text == ",":
            stack[-1][1].append("")
        else:
            stack[-1][1][-1] += text


def uses(item, moved):
    """Whether `item` names the moved object, one of its members, or the object that contains it."""
    item = re.sub(r"&\w+(?=[,\]]|$)", "", item)  # an address or a capture by reference reads nothing
    for name in re.findall(rf"(?<![\w.:])(?<!->){NAME}\b(?!\s*=[^=])", item):
        inner, outer = sorted((re.split(r"\.|->", name), re.split(r"\.|->", moved)), key=len)
        if outer[: len(inner)] == inner:
            return True
    return False


def faults(source):
    """Yields the line and the name of each object that one item of a list moves and another uses."""
    code = NOT_CODE.sub(lambda found: "\n" * found[0].count("\n"), source)
    for start, items in unordered_lists(code):
        for index, item in enumerate(items):
            others = items[:index] + items[index + 1 :]
            for move in MOVE.finditer(item):
                moved = move[1] or move[2]
                if any(uses(other, moved) for other in others):
                    yield code.count("\n", 0, start) + 1, moved


CAUGHT = [
    "F(std::move(call), [peer = PeerOf(*call)] {});",
    "F(a->b, G(*std::move(a)));",
    "F(Pair{a.key, 1}, std::move(a));",
    "F(a, std::move(a.b));",
    "F(a.get(), a.release());",
    "auto f = [size = a.size(), a = std::move(a)] {};",
]
ALLOWED = [
    "F(std::move(a.b), a.c, other.a);",
    "F(std::move(a), [&a]() -> int { return G(a); });",
    "F(Pair{a.key, std::move(a)});",
    'F(std::move(a), "a");  // a',
]


def main():
    for example in CAUGHT + ALLOWED:
        assert any(faults(example)) == (example in CAUGHT), example
    found = [
        f"{path.relative_to(ROOT)}:{line}: `{name}` is moved and used in one list; read it into a variable first"
        for folder in ("src", "server", "client", "tests")
        for path in sorted((ROOT / folder).rglob("*"))
        if path.suffix in (".cc", ".h") and "node_modules" not in path.parts
        for line, name in faults(path.read_text(encoding="utf-8"))
    ]
    sys.exit("\n".join(found) or 0)


if __name__ == "__main__":
    main()
