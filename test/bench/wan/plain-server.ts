/** HTTP server that responds to `GET /N` with N MiB of zeros, to measure the raw link. Arguments: address and port. */
import { createServer } from 'node:http';
import { Readable } from 'node:stream';

const block = Buffer.alloc(2 ** 20);

createServer((request, response) => {
  Readable.from(Array.from({ length: Number(request.url?.slice(1)) }, () => block)).pipe(response);
}).listen(Number(process.argv[3]), process.argv[2]);
