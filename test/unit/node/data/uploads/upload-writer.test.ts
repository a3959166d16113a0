import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { UploadFileWriter } from '../../../../../node/data/uploads/upload-writer.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';

const MIB = 2 ** 20;

function setUp() {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-upload-writer-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const writer = new UploadFileWriter({ log: silentLogger }, { sizeMaxBytes: 8 * MIB });
  const append = async (name: number, content: (path: string) => Iterable<Buffer>) => {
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

it('stores all of many concurrent uploads, but keeps a limited number of scans', async () => {
  const { writer, append } = setUp();
  const paths = await Promise.all(
    Array.from({ length: 100 }, (_, name) => append(name, () => [Buffer.from('a'), Buffer.from('b')])),
  );
  expect(paths.map((path) => statSync(path).size)).toEqual(paths.map(() => 2));
  expect((await Promise.all(paths.map((path) => writer.takeScanner(path)))).filter(Boolean).length).toBeLessThanOrEqual(
    64,
  );
});
