# SPDX-License-Identifier: Apache-2.0
"""The stores of tests/e2e."""

from e2e.conftest import new_store, quick_postgres, shared_store, store_pool  # noqa: F401
