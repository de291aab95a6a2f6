# SPDX-License-Identifier: Apache-2.0
"""Notices the application's open database transactions, without importing its framework."""

import sys


def in_django_transaction() -> bool:
    """Whether this thread is inside `atomic`, other than the one with which `TestCase` wraps a test."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    # Listing them reads the settings, which an application that has not used a database may not have completed.
    if connections is None or "settings" not in getattr(connections, "__dict__", ()):
        return False
    try:
        blocks = [block for one in connections.all(initialized_only=True) for block in one.atomic_blocks]
    except AttributeError, TypeError:  # Django before 4.1
        return False
    return not all(getattr(block, "_from_testcase", False) for block in blocks)
