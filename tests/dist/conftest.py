# SPDX-License-Identifier: Apache-2.0
import os

import pytest


@pytest.fixture(autouse=True)
def no_settings_of_the_user(monkeypatch):
    for name in list(os.environ):
        if name.startswith("HOLDFAST_") or name == "PYTHONPATH":
            monkeypatch.delenv(name)
