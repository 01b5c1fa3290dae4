"""Answers with the name of the release. A POST takes 50 ms."""

import os
import time
from typing import Any, Callable

RELEASE = os.environ["RELEASE"]


def app(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    if environ["REQUEST_METHOD"] == "POST":
        environ["wsgi.input"].read()
        time.sleep(0.05)
    status = "500 Internal Server Error" if RELEASE == "bad" else "200 OK"
    start_response(status, [("Content-Length", str(len(RELEASE)))])
    return [RELEASE.encode()]
