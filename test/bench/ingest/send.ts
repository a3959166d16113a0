/** The ways in which a client brings a file to a node. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import type { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import type { GalaxyApiRequestOptions } from '../../../bin/node-commands/api-client.js';
import { tusCreate, tusSend } from '../../support/tus.js';
import type { IngestFile } from './files.js';

export const INGEST_TRANSPORTS = ['chunks', 'patch', 'form', 'url'] as const;
export type IngestTransport = (typeof INGEST_TRANSPORTS)[number];

/** The chunk size of BioBlend. Galaxy's web client sends 10 MiB. */
const TUS_CHUNK_BYTES = 10_000_000;

/** Reused in turn, because allocating buffers would cost the client as much CPU time as the server needs. */
const SEND_BUFFERS = Array.from({ length: 4 }, () => Buffer.alloc(2 ** 19));

/** Streams a part of a file. Only one such stream may be in use, and its reader must not read ahead. */
export function readForSending(path: string, start = 0, end = Number.POSITIVE_INFINITY): Readable {
  return Readable.from(readChunks(path, start, end), { objectMode: false });
}

function* readChunks(path: string, start: number, end: number): Generator<Buffer> {
  const file = openSync(path, 'r');
  try {
    for (let at = start, turn = 0; at < end; turn++) {
      const buffer = SEND_BUFFERS[turn % SEND_BUFFERS.length] as Buffer;
      const length = readSync(file, buffer, 0, Math.min(buffer.length, end - at), at);
      if (length === 0) return;
      at += length;
      yield buffer.subarray(0, length);
    }
  } finally {
    closeSync(file);
  }
}

/** Uploads a file and returns the dataset's id. `settings` override the fields of the fetch element. */
export async function sendFile(
  { visitor, history }: { visitor: SimulatedUser; history: string },
  { path, size }: Pick<IngestFile, 'path' | 'size'>,
  transport: IngestTransport,
  settings: object = {},
): Promise<string> {
  const element = { name: 'sample', ext: 'auto', to_posix_lines: true, auto_decompress: true, ...settings };
  const targets = (source: object) => [{ destination: { type: 'hdas' }, elements: [{ ...element, ...source }] }];
  const submit = async (request: GalaxyApiRequestOptions) =>
    (await visitor.api<{ outputs: [{ id: string }] }>('/api/tools/fetch', { method: 'POST', ...request })).outputs[0]
      .id;
  if (transport === 'url') {
    return submit({
      json: { history_id: history, targets: targets({ src: 'url', url: await serveOnce(path, size) }) },
    });
  }
  if (transport === 'form')
    return submit(buildForm({ history_id: history, targets: JSON.stringify(targets({ src: 'files' })) }, path, size));
  const upload = await tusCreate(visitor, size);
  const step = transport === 'chunks' ? TUS_CHUNK_BYTES : size;
  for (let start = 0; start < size; start += step) {
    const end = Math.min(size, start + step);
    const { status, body } = await tusSend(visitor, upload, start, readForSending(path, start, end), end - start);
    if (status !== 204) throw new Error(`failed to send the upload: ${status} ${body}`);
  }
  const session = { session_id: upload.split('/').at(-1) };
  return submit({ json: { history_id: history, targets: targets({ src: 'files' }), 'files_0|file_data': session } });
}

function buildForm(fields: Record<string, string>, path: string, size: number): GalaxyApiRequestOptions {
  const boundary = randomUUID();
  const part = (name: string) => `--${boundary}\r\nContent-Disposition: form-data; name="${name}"`;
  const texts = Object.entries(fields).map(([name, value]) => `${part(name)}\r\n\r\n${value}\r\n`);
  const head = `${texts.join('')}${part('files_0|file_data')}; filename="sample"\r\n\r\n`;
  const tail = `\r\n--${boundary}--\r\n`;
  function* body() {
    yield head;
    yield* readChunks(path, 0, size);
    yield tail;
  }
  const length = String(Buffer.byteLength(head + tail) + size);
  return {
    headers: { 'content-type': `multipart/form-data; boundary=${boundary}`, 'content-length': length },
    body: Readable.from(body(), { objectMode: false }),
  };
}

async function serveOnce(path: string, size: number): Promise<string> {
  const server = createServer((_request, response) => {
    server.close();
    readForSending(path).pipe(response.writeHead(200, { 'content-length': size, connection: 'close' }));
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/sample`;
}
