# SPDX-License-Identifier: Apache-2.0
"""A Celery worker with a queue of its own. Its main process has used the client before it starts the pool."""

import os

import holdfast

from celery import Celery, signals
from counter_client import increment

client = holdfast.Client()
app = Celery(broker=f"redis+socket://{os.environ['REDIS_SOCKET']}")
app.conf.update(result_backend=app.conf.broker_url, task_default_queue=os.environ["PORT"], imports=["accounts"])


@signals.worker_init.connect
def migrate(**_):
    with client.lock("migration", wait=60):
        pass


@signals.worker_shutdown.connect
def close(**_):
    client.close()


@app.task
def ready():
    pass


@app.task
def increment_counter():
    with client.lock("counter", wait=60) as lock:
        increment(lock.token)
