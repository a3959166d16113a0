import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { UploadFileWriter } from '../../../../../node/data/uploads/upload-writer.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../../../protocol/runtime/waiting/deferred.js';

const MIB = 2 ** 20;

function setUp() {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-upload-writer-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const writer = new UploadFileWriter({ log: silentLogger }, { sizeMaxBytes: 8 * MIB });
  const append = async (name: number, content: (path: string) => Iterable<Buffer> | AsyncIterable<Buffer>) => {
    const path = join(folder, String(name));
    writeFileSync(path, '');
    await writer.append(path, Readable.from(content(path), { objectMode: false }), { offset: 0, bytesMax: 8 * MIB });
    return path;
  };
  return { writer, append };
}

it('reads little more from a fast client than it has written', async () => {
  await setUp().append(0, function* (path) {
    for (let sent = 0; sent < 8 * MIB; sent += MIB / 16) {
      expect(sent - statSync(path).size).toBeLessThan(3 * MIB);
      yield Buffer.alloc(MIB / 16);
    }
  });
});

it('stores all of many concurrent uploads, but scans only 32', async () => {
  const { writer, append } = setUp();
  const allStarted = createDeferred();
  let started = 0;
  async function* content() {
    yield Buffer.from('a');
    if (++started === 100) allStarted.end();
    await allStarted.ended;
    yield Buffer.from('b');
  }
  const paths = await Promise.all(Array.from({ length: 100 }, (_, name) => append(name, content)));
  expect(paths.map((path) => statSync(path).size)).toEqual(paths.map(() => 2));
  expect((await Promise.all(paths.map((path) => writer.takeScanner(path)))).filter(Boolean)).toHaveLength(32);
});

it('keeps the scans of the latest 64 paused uploads', async () => {
  const { writer, append } = setUp();
  const paths: string[] = [];
  for (let name = 0; name < 65; name++) paths.push(await append(name, () => [Buffer.from('a')]));
  const scanners = await Promise.all(paths.map((path) => writer.takeScanner(path)));
  expect(scanners.map(Boolean)).toEqual(paths.map((_, index) => index > 0));
});
