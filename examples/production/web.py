"""Takes orders at POST /orders."""

import json
import os
from collections.abc import Callable
from typing import Any

from database import transaction

PRICE = 10


def app(request: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    status = "200 OK"
    body: dict[str, object] = {"machine": os.environ["STARLING_NODE"]}
    route = request["REQUEST_METHOD"], request["PATH_INFO"]
    if route == ("POST", "/orders"):
        with transaction() as db:
            db.execute("INSERT INTO orders (price) VALUES (%s) RETURNING id", [PRICE])
            body.update(order=db.fetchone()[0], price=PRICE)
    elif route != ("GET", "/healthz"):
        status = "404 Not Found"
    start_response(status, [("Content-Type", "application/json")])
    return [json.dumps(body).encode() + b"\n"]
