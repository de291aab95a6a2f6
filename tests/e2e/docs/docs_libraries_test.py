# SPDX-License-Identifier: Apache-2.0
"""The libraries' READMEs have the same sections, and warn of the max hold. tests/clients runs their examples."""

import pathlib
import re

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]
LANGUAGES = sorted(task.parent.name for task in ROOT.glob("tests/clients/*/task"))


@pytest.fixture(params=LANGUAGES)
def page(request):
    return (ROOT / "client" / request.param / "README.md").read_text(encoding="utf-8")


def test_the_sections(page):
    assert re.findall(r"^## (.*)", page, re.MULTILINE) == ["Install", "Take a lock", "A lost lock", "Errors", "Testing", "Next"]


def test_the_warning_of_the_max_hold_links_to_its_figure(page):
    assert re.findall(r"A lock is lost after \[[^]]+\]\(([^)]+)\)", page) == ["../../docs/failures.md"]


@pytest.mark.parametrize("language", ["dotnet", "node", "python"])
def test_the_packaged_page_has_a_tested_example_and_no_relative_link(language: str) -> None:
    packaged, readme = ((ROOT / "client" / language / name).read_text(encoding="utf-8") for name in ("PACKAGE.md", "README.md"))
    before, example, after = packaged.split("```")
    assert example in readme.split("```")
    assert re.findall(r"\]\((?!https://).*?\)", before + after) == []
