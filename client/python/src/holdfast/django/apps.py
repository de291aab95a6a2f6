# SPDX-License-Identifier: Apache-2.0
"""Ends reentry with each request. A WSGI worker runs all its requests in one thread and context."""

from django.apps import AppConfig
from django.core import signals

from .._chain import start_afresh


class HoldfastConfig(AppConfig):  # type: ignore[misc]
    name, label = "holdfast.django", "holdfast"

    def ready(self) -> None:
        signals.request_started.connect(_separate_requests)
        signals.request_finished.connect(_separate_requests)


def _separate_requests(**_: object) -> None:
    start_afresh()
