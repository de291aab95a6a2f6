# SPDX-License-Identifier: Apache-2.0
"""Flask under gunicorn. The master has used the client before it forks the workers."""

import holdfast
from flask import Flask

from counter_client import increment

client, app = holdfast.Client(), Flask(__name__)
with client.lock("migration", wait=60):
    pass


@app.get("/ready")
def ready():
    return ""


@app.post("/increment")
def increment_counter():
    with client.lock("counter", wait=60) as lock:
        increment(lock.token)
    return ""
