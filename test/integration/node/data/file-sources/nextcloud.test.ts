/** Uploads in chunks, against a WebDAV server to which a front adds Nextcloud's joining of chunks and a size limit. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import {
  createTestFolder,
  expectFailure,
  SourceClient,
  stopAfterTest,
  streamOf,
} from '../../../../fixtures/node/data/source-client.js';
import { startFaultyFront } from '../../../../support/file-servers/faulty-front.js';
import { buildRemoteSource, startWebDavServer } from '../../../../support/file-servers/file-servers.js';
import { itWithPrograms } from '../../../../support/programs.js';

const it = itWithPrograms('rclone');
const REQUEST_BYTES_MAX = 600_000;

/** `MOVE` follows Nextcloud's manual on chunking, and apps/dav/lib/Upload/ChunkingPlugin.php. */
async function startNextcloud(joinedStatus = 201) {
  const server = await stopAfterTest(startWebDavServer(createTestFolder()));
  const front = await stopAfterTest(startFaultyFront(server.connection.url));
  const toFile = (url: string) => join(server.folder, decodeURIComponent(new URL(url, front.url).pathname));
  const url = `${front.url}/remote.php/dav/files/ada/our%20lab`;
  const [files, uploads] = [toFile(url), toFile('/remote.php/dav/uploads/ada')];
  for (const folder of [files, uploads]) mkdirSync(folder, { recursive: true });
  front.fault = (request, response) => {
    const { method, url: path = '', headers } = request;
    const respond = (status: number) => Boolean(request.resume().on('end', () => response.writeHead(status).end()));
    if (Number(headers['content-length']) > REQUEST_BYTES_MAX) return respond(413);
    if (method !== 'MOVE' || !path.endsWith('/.file')) return false;
    const chunks = dirname(toFile(path));
    const whole = Buffer.concat(
      readdirSync(chunks)
        .sort()
        .map((name) => readFileSync(join(chunks, name))),
    );
    if (headers['oc-total-length'] !== String(whole.length)) return respond(400);
    writeFileSync(toFile(String(headers.destination)), whole);
    rmSync(chunks, { recursive: true });
    return respond(joinedStatus);
  };
  const source = buildRemoteSource({ connection: { ...server.connection, url } });
  // Nothing may be assembled on the node's disk.
  return { client: new SourceClient(source, { minFreeBytes: 2 ** 60 }), files, uploads };
}

it("writes files above the web server's limit, whether or not their size is known", async () => {
  const { client, files, uploads } = await startNextcloud();
  for (const [bytes = 0, size] of [[9_000_000], [0], [700_000, 700_000], [2_000_000, 2_000_000]]) {
    const [path, content] = [`run #1/${bytes}`, randomBytes(bytes)];
    await client.write(path, { ...streamOf(content), size });
    expect(readFileSync(join(files, path)).equals(content)).toBe(true);
  }
  expect(readdirSync(uploads)).toEqual([]);
});

it('finishes although a gateway stops waiting for the chunks to be joined', async () => {
  expect(await (await startNextcloud(504)).client.write('a', streamOf('abc'))).toEqual({ size: 3 });
});

it('leaves no chunks of content that fails', async () => {
  const { client, files, uploads } = await startNextcloud();
  const content = streamOf(Buffer.alloc(9_000_000), () => Promise.reject(new Error('lost')));
  await expect(client.write('a', content)).rejects.toThrow('lost');
  expect([readdirSync(files), readdirSync(uploads)]).toEqual([[], []]);
});

it('sends a file whole to a server without chunks, and names its limit', async () => {
  const { client, uploads } = await startNextcloud();
  rmSync(uploads, { recursive: true });
  await client.write('a', streamOf('abc'));
  await expectFailure(client.write('b', 'x'.repeat(2_000_000)), 'too-large');
});
