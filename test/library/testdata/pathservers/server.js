// Responds with the paths that Node applications commonly derive from a request. Argument: port.
const http = require('http');
const path = require('path');
const url = require('url');

const readings = [
  (request) => url.parse(request.url).pathname,
  (request) => new URL(request.url, 'http://localhost').pathname,
  (request) => new URL(`http://${request.headers.host}${request.url}`).pathname,
  (request) => decodeURI(new URL(request.url, 'http://localhost').pathname),
  (request) => path.normalize(decodeURIComponent(url.parse(request.url).pathname)),
];

http.createServer((request, response) => {
  response.end(readings.map((read) => {
    try {
      return read(request);
    } catch {
      return '';
    }
  }).join(' or '));
}).listen(process.argv[2], '127.0.0.1');
