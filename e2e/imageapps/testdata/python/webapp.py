import signal
import threading
import time
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer


class Handler(SimpleHTTPRequestHandler):
    def do_GET(self) -> None:
        time.sleep(0.1)
        self.path = "/version"
        super().do_GET()


with ThreadingHTTPServer(("0.0.0.0", 8000), Handler) as server:
    server.daemon_threads = False
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    print("listening")
    server.serve_forever()
print("closed after SIGTERM")
