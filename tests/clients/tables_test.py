# SPDX-License-Identifier: Apache-2.0
"""Each table row of the library guide and the contract has a case in this suite."""

import ast
import itertools
import pathlib

HERE = pathlib.Path(__file__).resolve().parent
PAGES = [HERE.parents[1] / "docs" / name for name in ("libraries.md", "internals/library-contract.md")]


def first_cells(page):
    for is_table, lines in itertools.groupby(map(str.strip, page.read_text().splitlines()), lambda line: line.startswith("|")):
        if is_table:
            yield from (line.split("|")[1].strip() for line in list(lines)[2:])


def marked_starts(module):
    for node in ast.walk(ast.parse(module.read_text())):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "pytest.mark.rows":
            yield from map(ast.literal_eval, node.args)


def test_each_row_has_a_case_and_each_marker_one_row():
    cells = [cell for page in PAGES for cell in first_cells(page)]
    matches = {start: [cell for cell in cells if cell.startswith(start)] for module in HERE.glob("*_test.py") for start in marked_starts(module)}
    assert {start: found for start, found in matches.items() if len(found) != 1} == {}
    assert cells and [cell for cell in cells if [cell] not in matches.values()] == []
