# SPDX-License-Identifier: Apache-2.0
"""redis-py without the defaults that would hide a fault or show in a server's statistics."""

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

# By default it retries a command ten times, and sends HELLO and CLIENT SETINFO on each new connection.
PLAIN = {"protocol": 2, "driver_info": None, "retry": Retry(NoBackoff(), 0)}


def redis_client(port: int = 0, *, socket_timeout: float | None = None, **options) -> redis.Redis:
    """Of a port on loopback, or of `unix_socket_path`."""
    return redis.Redis("127.0.0.1", port, socket_timeout=socket_timeout, socket_connect_timeout=socket_timeout, **PLAIN | options)
