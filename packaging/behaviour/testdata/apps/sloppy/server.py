"""An HTTP/1 server that accepts any request, sends sloppy responses, and hangs on demand."""

import os
import socketserver
import time

SHARED = "/run/scenario/shared"
OK = b"HTTP/1.1 200 OK\r\nConnection: close\r\n"
CONTENT = b"Content-Length: 2\r\n\r\nok"
CHUNKS = b"\r\n2\r\nok\r\n0\r\n\r\n"
RESPONSES = {
    b"/bare-cr": OK + b"X-Version: 1.2\r\r\n" + CONTENT,
    b"/nul": OK + b"X-Version: 1.2\0\r\n" + CONTENT,
    b"/version": b"HTTP/2.0 200 OK\r\nConnection: close\r\n" + CONTENT,
    b"/signed-status": b"HTTP/1.1 +200 OK\r\nConnection: close\r\n" + CONTENT,
    b"/float-length": OK + b"Content-Length: 2.0\r\n\r\nok",
    b"/no-length": OK + b"Content-Length: None\r\n\r\nok",
    b"/empty-coding": OK + b"Transfer-Encoding:\r\n\r\nok",
    b"/repeated-coding": OK + b"Transfer-Encoding: chunked, chunked\r\n" + CHUNKS,
    b"/old-coding": b"HTTP/1.0 200 OK\r\nTransfer-Encoding: binary\r\n" + CONTENT,
    b"/chunk-lines": OK + b"Transfer-Encoding: chunked\r\n\r\n 2\nok\r\n0\n\n",
    b"/trailer": OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\ndone\r\n\r\n",
}


class Sloppy(socketserver.StreamRequestHandler):
    def read_section(self) -> list[bytes]:
        lines = []
        while line := self.rfile.readline().strip():
            lines.append(line)
        return lines

    def handle(self) -> None:
        head = self.read_section()
        if not head:
            return
        if any(line.endswith(b"chunked") for line in head):
            self.read_section()  # the scenario's chunks contain no empty line
        if os.path.exists(SHARED + "/hang"):
            with open(SHARED + "/unanswered", "ab") as log:
                log.write(head[0] + b"\n")
            time.sleep(3600)
        self.wfile.write(RESPONSES.get(head[0].split()[1], OK + CONTENT))


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True


Server(("127.0.0.1", int(os.environ["PORT"])), Sloppy).serve_forever()
