# SPDX-License-Identifier: Apache-2.0
"""Certificates of authorities that a test makes for itself."""

import os
import shutil
import subprocess

from framework.waiting import TIMEOUT


class Authority:
    """Signs certificates in `folder`, whose files all begin with its name."""

    def __init__(self, folder, name="ca"):
        self._stem = f"{folder}/{name}"
        self.file = f"{self._stem}.crt"
        self._make(self._stem, f"/CN={name}", "-addext", "keyUsage=critical,keyCertSign")

    @staticmethod
    def _make(stem, subject, *options):
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
             "-keyout", f"{stem}.key", "-out", f"{stem}.crt", "-subj", subject, *options],
            check=True, capture_output=True, timeout=TIMEOUT)

    def issue(self, name, alternative="", days=30):
        """The certificate and the key for a common name; `alternative` as openssl wants it: "DNS:a,IP:127.0.0.1"."""
        stem = f"{self._stem}-{name}"
        names = ["-addext", f"subjectAltName={alternative}"] if alternative else []
        self._make(stem, f"/CN={name}", "-CA", self.file, "-CAkey", f"{self._stem}.key", "-days", str(days),
                   "-addext", "basicConstraints=critical,CA:false", *names)
        return f"{stem}.crt", f"{stem}.key"


def put(source, target):
    """As those do it who renew certificates: at once, never half of it."""
    shutil.copy(source, f"{target}.new")
    os.replace(f"{target}.new", target)
