/** Tests how the reader of archives holds long lists, and stores many files. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { PackedList, PackedText } from '../../../../../node/data/model-store/packed.js';
import { readModelStoreArchive } from '../../../../../node/data/model-store/read.js';
import type { BlobStore } from '../../../../../protocol/blobs/blob.js';
import { blobErrors } from '../../../../../protocol/blobs/errors.js';
import { UNLIMITED_CPU_AND_MEMORY_SHARE } from '../../../../../protocol/runtime/input/shares.js';
import { buildTarArchive, type TarEntry } from '../../../../support/tar.js';

/** Names each blob by its content, and finishes earlier files later. */
function createBlobs() {
  const counts = { running: 0, most: 0 };
  const put: BlobStore['put'] = async (source, { sizeMax = Number.POSITIVE_INFINITY } = {}) => {
    counts.most = Math.max(counts.most, ++counts.running);
    const bytes = await buffer(source);
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, 20 - counts.running)));
    counts.running -= 1;
    if (bytes.length > sizeMax) throw blobErrors('too-large', { sizeMax });
    return { blob: bytes.toString(), size: bytes.length };
  };
  return { put, counts };
}

function read(entries: TarEntry[], blobs = createBlobs(), bytesMax = 2 ** 30) {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-archive-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'archive.tar');
  writeFileSync(file, buildTarArchive([{ path: 'datasets_attrs.txt', text: '[]' }, ...entries]));
  const [share, { signal }] = [UNLIMITED_CPU_AND_MEMORY_SHARE, new AbortController()];
  return readModelStoreArchive(file, blobs, { bytesMax, isLibrary: false, share, signal, onBytes() {} });
}

const FILES = Array.from({ length: 100 }, (_, index) => ({
  path: `datasets/${index}`,
  text: index === 50 ? 'large '.repeat(50_000) : `file ${index}`,
}));

it('a packed list gives back its items in every iteration, from a fraction of their size', () => {
  const items = Array.from({ length: 5000 }, (_, id) => ({ id, text: `line\n𝒳\ud800 ${'again '.repeat(40)}` }));
  const list = new PackedList<object>();
  const bytes = items.reduce((sum, item) => sum + list.push(item), 0);
  expect([[...list], [...list]]).toEqual([items, items]);
  expect(bytes).toBeGreaterThan(0);
  expect(bytes).toBeLessThan(JSON.stringify(items).length / 10);
});

it('a packed text knows its size in bytes, which an archive states before it sends the text', () => {
  const text = new PackedText();
  for (let count = 0; count < 100_000; count++) text.append('ä𝒳');
  expect([text.size, Buffer.concat([...text]).toString()]).toEqual([600_000, 'ä𝒳'.repeat(100_000)]);
});

it('stores small files concurrently, and keeps their order', async () => {
  const blobs = createBlobs();
  const { files } = await read(FILES, blobs);
  expect(Array.from(files, ([path, { blob }]) => ({ path, text: blob }))).toEqual(FILES);
  expect(blobs.counts.most).toBeGreaterThan(1);
});

it('rejects files that are too large together, and then stores nothing more', async () => {
  const blobs = createBlobs();
  await expect(read(FILES, blobs, 100)).rejects.toMatchObject({ code: 'uploads/too-large' });
  expect(blobs.counts.running).toBe(0);
});

it("reads a run's workflow files although only each by itself is within the limit for a workflow", async () => {
  const names = ['run.ga', 'run.gxwf.yml', 'run.2.ga'];
  const { workflows } = await read(names.map((name) => ({ path: `workflows/${name}`, text: ' '.repeat(6e6) })));
  expect([...workflows.keys()]).toEqual(names);
});
