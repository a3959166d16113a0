/** HTTP server that hashes a request's body as the node does, writes it and fsyncs it. Arguments: port and file. */
import { createWriteStream } from 'node:fs';
import { createServer } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { createBlake3 } from '../../../protocol/runtime/blake3.js';

const [port, file = ''] = process.argv.slice(2);

createServer({ requestTimeout: 0 }, async (request, response) => {
  const hash = createBlake3();
  request.on('data', (chunk) => hash.update(chunk));
  await pipeline(request, createWriteStream(file, { highWaterMark: 2 ** 20, flush: true }));
  response.end(hash.digest());
}).listen(Number(port), '127.0.0.1');
