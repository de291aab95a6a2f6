# SPDX-License-Identifier: Apache-2.0
"""What the Python tests share: programs in folders of their own, clients without a library, and waits that end."""

import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]

# The build generates the gRPC stubs there. ctest puts those of its own build folder on PYTHONPATH, which comes first.
sys.path.append(str(ROOT / "build/python"))
