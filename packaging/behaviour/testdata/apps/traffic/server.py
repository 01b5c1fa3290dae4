"""Answers as the file BEHAVIOUR says. The first release is slow, so that no load on the host makes the second one look slower."""
import collections
import http.server
import os
import time

with open("BEHAVIOUR") as file:
    behaviour = file.read().strip()
requests = collections.Counter()


def status_of(path):
    requests[path] += 1
    if behaviour == "first":
        time.sleep(0.5)
    elif behaviour == "warms-up" and path == "/ready" and requests[path] <= 40:
        return 503
    elif behaviour == "adds-login" and path == "/":
        return 401
    elif behaviour == "one-failed-visit" and path == "/" and requests[path] == 1:
        return 500
    return 200


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(status_of(self.path.partition("?")[0]))
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


Server(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
