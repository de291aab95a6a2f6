# SPDX-License-Identifier: Apache-2.0
"""The ledger in the PostgreSQL database that is also Holdfast's store."""

from contextlib import closing

import psycopg2  # type: ignore[import-untyped]
from ledger import Ledger, StaleToken

NOT_HELD = "HF001"


class PostgresLedger(Ledger):
    """The table needs no token column. It has no unique key either, so that it shows what happens without the lock."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self._url = url
        with closing(psycopg2.connect(url)) as connection, connection, connection.cursor() as cursor:
            cursor.execute("CREATE TABLE IF NOT EXISTS submissions (order_id text NOT NULL)")

    def submit_once(self, order: str, token: int | None = None) -> bool:
        with closing(psycopg2.connect(self._url)) as connection, connection, connection.cursor() as cursor:
            if token is not None:
                try:
                    # From here to the commit, nobody else gets this lock, however long this process pauses.
                    cursor.execute("SELECT holdfast.assert_held('default', %s, %s)", (f"orders/{order}", token))
                except psycopg2.Error as error:
                    if error.pgcode == NOT_HELD:
                        raise StaleToken(order) from error
                    raise
            cursor.execute("SELECT 1 FROM submissions WHERE order_id = %s", (order,))
            if cursor.fetchone():
                return False
            super().submit_once(order)  # takes its time, and counts for the demonstration
            cursor.execute("INSERT INTO submissions VALUES (%s)", (order,))
            return True
