# SPDX-License-Identifier: Apache-2.0
"""The history that clients record, and its check by checker/."""
import json
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path

from framework import ROOT

# The modes that the callers of each lock type choose from.
_MODES = {"mutex": ["MODE_EXCLUSIVE"], "read-write": ["MODE_EXCLUSIVE", *["MODE_SHARED"] * 3], "semaphore": ["MODE_PERMIT"]}


@dataclass
class Acquire:
    """As in checker/main.go."""
    key: str
    mode: str
    limit: int
    outcome: str
    token: int
    called: float
    returned: float
    used: float = 0
    released: float = 0
    waits: bool = False


def lock_types(store: str) -> dict[str, list[str]]:
    return {name: modes for name, modes in _MODES.items() if (store, name) != ("redlock", "semaphore")}


def is_legal(history: list[Acquire], store: str, path: Path) -> bool:
    """Saves the history at `path`. The checker prints the violations."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"redlock": store == "redlock", "acquires": [asdict(acquire) for acquire in history]}))
    with path.open() as source:
        return subprocess.call([ROOT / "scripts/go", "-C", Path(__file__).with_name("checker"), "run", "."], stdin=source) == 0
