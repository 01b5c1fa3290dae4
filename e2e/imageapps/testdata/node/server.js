const version = require('fs').readFileSync('/app/version');
const server = require('http').createServer((request, response) => {
  console.log(request.method, request.url);
  setTimeout(() => response.end(version), 100);
});
process.on('SIGTERM', () => server.close(() => console.log('closed after SIGTERM')));
server.listen(3000, () => console.log('listening'));
