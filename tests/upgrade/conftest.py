# SPDX-License-Identifier: Apache-2.0
pytest_plugins = ["e2e.conftest"]
