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
