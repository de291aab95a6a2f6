# SPDX-License-Identifier: Apache-2.0
"""Small libraries of the tests that a daemon is started with."""

import pathlib
import subprocess


def preload(folder, name):
    """Builds NAME.c of this package in `folder`; what is returned goes into the daemon's environment."""
    library = f"{folder}/{name}.so"
    source = pathlib.Path(__file__).parent / f"{name}.c"
    if not pathlib.Path(library).exists():
        subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-Wall", "-o", library, source], check=True)
    # A daemon built with AddressSanitizer wants to be the first library otherwise.
    return {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}
