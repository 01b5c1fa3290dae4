"""Sends its argument, written with backslash escapes, and prints the response's status and content. It reads leniently."""

import socket
import sys
from typing import BinaryIO


def read_content(stream: BinaryIO) -> bytes:
    chunked = False
    while line := stream.readline().strip():
        chunked = chunked or line.endswith(b"chunked")
    if not chunked:
        return stream.read()
    content = b""
    while size := int(stream.readline(), 16):
        content += stream.read(size)
        stream.readline()
    return content


def outcome(request: bytes) -> str:
    with socket.create_connection(("127.0.0.1", 8080), timeout=25) as connection:
        connection.sendall(request)
        stream = connection.makefile("rb")
        try:
            status = int(stream.readline().split()[1])
        except TimeoutError:
            return "no response"
        return f"200 {read_content(stream).decode()}" if status == 200 else str(status)


print(outcome(sys.argv[1].encode().decode("unicode_escape").encode("latin-1")))
