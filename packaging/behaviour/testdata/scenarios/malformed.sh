# Sloppy messages through the proxy, and clients of a process that hangs. The proxy may repair a message, so the
# observations are the status and content that a client reads.
start_cluster 0
quietly app apply apps/sloppy.hcl
quietly deploy sloppy --artifact "$(starling artifact push apps/sloppy --app sloppy --quiet)"

outcome() {
  python3 -S apps/sloppy/client.py "$1"
}

# served REQUEST repeats a request that gets 503, because checks can time out on a busy computer.
served() {
  outcome "$1" >outcome.log && ! grep -qx 503 outcome.log
}

ask() {
  await served "$2"
  save "$1.txt" <outcome.log
}

head='HTTP/1.1\r\nHost: a\r\nConnection: close\r\n'
chunked="POST / ${head}Transfer-Encoding: chunked\r\n"
chunks='\r\n2\r\nok\r\n0\r\n\r\n'
ask request-space-in-path "GET /my file $head\r\n"
ask request-method "GET[] / $head\r\n"
ask request-second-host "GET / ${head}Host: a:80\r\n\r\n"
ask request-non-ascii-name "GET / ${head}X-Größe: 1\r\n\r\n"
ask request-nul "GET / ${head}X-Version: 1.2\x00\r\n\r\n"
ask request-empty-coding "POST / ${head}Transfer-Encoding: , chunked\r\n$chunks"
ask request-unused-length "${chunked}Content-Length: None\r\n$chunks"
ask request-chunk-extension "$chunked\r\n2;a\x01\r\nok\r\n0\r\n\r\n"
ask request-trailer "$chunked\r\n2\r\nok\r\n0\r\nX-Sum : 1\r\n\r\n"
for path in bare-cr nul version signed-status float-length no-length empty-coding repeated-coding old-coding chunk-lines trailer; do
  ask "response-$path" "GET /$path $head\r\n"
done

ask ambiguous-lengths "POST / ${head}Content-Length: 0\r\nContent-Length: 1\r\n\r\n"
ask ambiguous-coding "POST / ${head}Transfer-Encoding: chunked, gzip\r\n\r\n"
ask ambiguous-name "POST / ${head}Content-Length : 0\r\n\r\n"

# The agent tells the proxy after two failed checks. Checks do not overlap, so it has done that when the third arrives.
three_checks_hang() {
  [ "$(grep -c /health shared/unanswered)" -ge 3 ]
}

touch shared/hang
await three_checks_hang
outcome "GET / $head\r\n" | save hung-process.txt
