"""Serves behaviour.json, which releases_test.go describes."""
import http
import json
import os
import random
import signal
import threading
import time

with open("behaviour.json") as file:
    b = json.load(file)
lock = threading.Lock()
first_visit = 0.0


def crash():
    os.kill(master, signal.SIGKILL)  # it would otherwise replace the worker
    os._exit(1)


if b["CrashMS"]:
    master = os.getppid()
    timer = threading.Timer(b["CrashMS"] / 1000, crash)
    timer.daemon = True
    timer.start()


def page_of(request):
    global first_visit
    if request.get("HTTP_HOST") == b["RefusedHost"]:
        return {"Status": 400, "MS": 0}
    if "HTTP_COOKIE" not in request:
        return b["Health"]
    if not first_visit:
        first_visit = time.monotonic()
        time.sleep(b["BlockedMS"] / 1000)
    cold = time.monotonic() - first_visit < b["ColdMS"] / 1000
    return b["ColdPages" if cold else "Pages"][request["PATH_INFO"]]


def application(request, respond):
    with lock:
        page = page_of(request)
    time.sleep(page["MS"] / 1000 * random.uniform(0.8, 1.2))
    status = http.HTTPStatus(page["Status"])
    respond(f"{status.value} {status.phrase}", [("Version", b["Version"]), ("Content-Length", "0")])
    return []
