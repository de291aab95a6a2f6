# SPDX-License-Identifier: Apache-2.0
import contextlib
import itertools

import pytest

from namespace import Namespace

NUMBERS = itertools.count()


@pytest.fixture
def ns(request):
    failed_before = request.session.testsfailed
    with contextlib.closing(Namespace(next(NUMBERS))) as namespace:
        yield namespace
        if request.session.testsfailed > failed_before:
            print(namespace.kubectl("get", "pods"), namespace.kubectl("events", "--types=Warning"))
            for pod in namespace.pods(""):
                with contextlib.suppress(RuntimeError):
                    print(namespace.kubectl("logs", pod, "--all-containers", "--prefix", "--ignore-errors", "--tail=15"))
