// Two workers answer with the name of the release. A POST takes 50 ms.
const cluster = require('node:cluster')
const http = require('node:http')
const { RELEASE, PORT, LISTEN_FDS } = process.env

if (cluster.isPrimary) {
  cluster.fork()
  cluster.fork()
  process.on('SIGTERM', () => cluster.disconnect())
} else {
  http
    .createServer((request, response) => {
      response.statusCode = RELEASE === 'bad' ? 500 : 200
      request.resume().on('end', () => setTimeout(() => response.end(RELEASE), request.method === 'POST' ? 50 : 0))
    })
    .listen(LISTEN_FDS ? { fd: 3 } : { host: '127.0.0.1', port: Number(PORT) })
}
