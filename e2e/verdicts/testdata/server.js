// Serves behaviour.json, which releases_test.go describes.
const b = require('./behaviour.json')
let firstVisit
if (b.CrashMS) setTimeout(() => process.exit(1), b.CrashMS)

function pageOf(request) {
  if (request.headers.host === b.RefusedHost) return {Status: 400, MS: 0}
  if (!request.headers.cookie) return b.Health
  if (!firstVisit) {
    firstVisit = Date.now()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, b.BlockedMS)
  }
  return (Date.now() - firstVisit < b.ColdMS ? b.ColdPages : b.Pages)[request.url]
}

require('http').createServer((request, response) => {
  const page = pageOf(request)
  setTimeout(() => response.writeHead(page.Status, {Version: b.Version, 'Content-Length': 0}).end(), page.MS * (0.8 + 0.4 * Math.random()))
}).listen(process.env.PORT, '127.0.0.1')
