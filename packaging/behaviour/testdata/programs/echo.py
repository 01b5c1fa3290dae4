"""An HTTP/1 server that answers with the exact bytes of the request."""

import os
import socketserver

RESPONSES = {
    b"/chunked": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n3\r\nok\n\r\n0\r\n\r\n",
    b"/redirect": b"HTTP/1.1 302 Found\r\nLocation: /next\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
    b"/error": b"HTTP/1.1 500 Custom Reason\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
    b"/upgrade": b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nframe\n",
    b"/no-response": b"",
}


def check_passes() -> bool:
    """Decide and log the result of a health check."""
    passes = not os.path.exists("/run/scenario/shared/unhealthy")
    with open("/run/scenario/shared/checks", "a") as log:
        print("passed" if passes else "failed", file=log)
    return passes


class Echo(socketserver.StreamRequestHandler):
    def read_through(self, last: bytes) -> bytes:
        data = b""
        while line := self.rfile.readline():
            data += line
            if line == last:
                break
        return data

    def read_body(self, head: bytes) -> bytes:
        for line in head.lower().splitlines():
            name, _, value = line.partition(b":")
            if name == b"content-length":
                return self.rfile.read(int(value))
            if name == b"transfer-encoding":
                return self.read_through(b"0\r\n") + self.read_through(b"\r\n")
        return b""

    def handle(self) -> None:
        head = self.read_through(b"\r\n")
        if not head:
            return
        request = head + self.read_body(head)
        method, path = head.split()[:2]
        if path == b"/health" and not check_passes():
            path = b"/error"
        echo = (
            b"HTTP/1.1 200 OK\r\nx-response-CASE: 1\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n"
            b"Content-Length: %d\r\nConnection: close\r\n\r\n%s"
        ) % (len(request), b"" if method == b"HEAD" else request)
        self.wfile.write(RESPONSES.get(path, echo))


socketserver.ThreadingTCPServer(("127.0.0.1", int(os.environ["PORT"])), Echo).serve_forever()
