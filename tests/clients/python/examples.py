# SPDX-License-Identifier: Apache-2.0
"""examples.py WHEEL: installs the library outside the checkout in each documented way, and runs its pages' examples."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE, REFERENCE = "client/python/README.md", "client/python/REFERENCE.md"


def blocks(page, language):
    found = re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.DOTALL | re.MULTILINE)
    assert found, f"{page} has no {language} block"
    return found


with tempfile.TemporaryDirectory() as folder:
    env = {**os.environ, "PATH": f"{folder}/venv/bin:{os.environ['PATH']}", "HOLDFAST": str(ROOT), "REPO": f"file://{folder}/repo",
           "WHEEL": sys.argv[1], "PIP_CONSTRAINT": str(ROOT / "scripts/python-requirements.txt")}

    def run(*command):
        return subprocess.check_output(command, cwd=folder, env=env, text=True, timeout=300)

    shutil.copytree(ROOT / "client/python", f"{folder}/repo/client/python")
    run("sh", "-ec", "cd repo; git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test")
    run(sys.executable, "-m", "venv", "venv")
    for install in ['pip install "$WHEEL"', *blocks(PAGE, "sh"), *blocks(REFERENCE, "sh")]:
        run("sh", "-ec", install)
        example, _ = blocks(PAGE, "python")  # testing_test.py runs the second
        run("python", "-B", ROOT / "tests/clients/first_example.py", "python", "-uc", example)
        preamble, *fragments = blocks(REFERENCE, "python")
        for start, programs in ((preamble, fragments), ("", blocks("README.md", "python"))):
            outputs = run("python", "-c", start + "print('---')\n".join(programs)).split("---")
            assert all(re.search(r"fencing token \d+", output) for output in outputs), outputs
        assert list(pathlib.Path(folder).glob("venv/lib/*/site-packages/holdfast/py.typed"))
        run("pip", "uninstall", "-y", "holdfast-client")
