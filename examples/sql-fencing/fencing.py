# SPDX-License-Identifier: Apache-2.0
"""Worker A stalls until it has lost its lock. The database rejects its late write."""

import sqlite3

import holdfast


def read_balance(db: sqlite3.Connection, token: int) -> int:
    """Raises the fence while reading, so that no earlier holder can write between this read and our write."""
    with db:
        row = db.execute("UPDATE accounts SET fence = max(fence, ?) WHERE id = 7 RETURNING balance", (token,)).fetchone()
    return int(row[0])


def write_balance(db: sqlite3.Connection, token: int, balance: int) -> bool:
    with db:
        return db.execute("UPDATE accounts SET balance = ? WHERE id = 7 AND fence = ?", (balance, token)).rowcount == 1


def main() -> None:
    db = sqlite3.connect(":memory:")
    db.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL, fence BIGINT NOT NULL)")
    db.execute("INSERT INTO accounts VALUES (7, 100, 0)")

    with holdfast.Client() as worker_a, holdfast.Client() as worker_b:
        try:
            with worker_a.lock("account:7", max_hold=1) as a:
                seen_by_a = read_balance(db, a.token)
                with worker_b.lock("account:7") as b:  # A makes no progress, so its lock expires
                    print("B wrote:", write_balance(db, b.token, read_balance(db, b.token) - 30))
                print("A wrote:", write_balance(db, a.token, seen_by_a - 10))
        except holdfast.LockLostError as error:
            print("A lost the lock:", error.reason.name)
    print("balance:", *db.execute("SELECT balance FROM accounts").fetchone())


if __name__ == "__main__":
    main()
