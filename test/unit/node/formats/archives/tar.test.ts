import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { computeTarLength, readTarEntries, streamTarArchive } from '../../../../../node/formats/archives/tar.js';
import { readTar } from '../../../../../node/remote/assets/tar.js';
import { buildTarArchive } from '../../../../support/tar.js';

async function read(bytes: Buffer): Promise<string[]> {
  const found: string[] = [];
  for await (const { path, content } of readTarEntries(Readable.from(bytes)))
    found.push(`${path}:${await text(content)}`);
  return found;
}

const file = { path: 'a', text: 'one' };
const pax = (records: string) => ({ path: 'pax', type: 'x', text: records });

describe('reading a tar archive', () => {
  it('stops at the end marker', async () => {
    expect(await read(Buffer.concat([buildTarArchive([file]), buildTarArchive([{ path: 'hidden' }])]))).toEqual([
      'a:one',
    ]);
  });

  it('applies pax records to the next member only', async () => {
    expect(await read(buildTarArchive([pax('9 path=b\n9 size=2\n'), file, file]))).toEqual(['b:on', 'a:one']);
  });

  it.each(['1', '2', '5'])('ignores the size field of type %s', async (type) => {
    expect(await read(buildTarArchive([{ path: 'b', type, size: 4096 }, file]))).toEqual(['b:', 'a:one']);
  });

  it.each([100, 512, 1024, 1100, 1537, 1600])('rejects an archive truncated to %i bytes', async (length) => {
    await expect(read(buildTarArchive([pax('9 path=b\n'), file]).subarray(0, length))).rejects.toThrow(
      'ends too early',
    );
  });

  it.each([
    ['a wrong checksum', buildTarArchive([file]).fill('b', 0, 1)],
    ['a pax record with a wrong length', buildTarArchive([pax('12 path=longname.txt\n'), file])],
    ['a negative size', buildTarArchive([{ path: 'a', size: -(8 ** 9) }])],
    ['an extended header above 1 MiB', buildTarArchive([{ ...pax(''), size: 2 ** 20 + 1 }])],
  ])('rejects %s', async (_, bytes) => {
    await expect(read(bytes)).rejects.toThrow('The tar file is damaged.');
  });

  it('accepts a checksum over signed bytes, as GNU tar does', async () => {
    const bytes = buildTarArchive([{ path: 'é', text: 'one' }]);
    // Read as signed, each of the name's two bytes adds 256 less to the checksum.
    const signed = Number.parseInt(bytes.toString('latin1', 148, 154), 8) - 2 * 256;
    bytes.write(signed.toString(8).padStart(6, '0'), 148);
    expect(await read(bytes)).toEqual(['é:one']);
  });

  it('requires an octal size in an npm package', async () => {
    const limits = { filesMax: 9, fileBytesMax: 9, totalBytesMax: 9 };
    const files = readTar(Readable.from(buildTarArchive([{ ...file, size: 2.5 }])), limits);
    await expect(files.next()).rejects.toThrow('invalid size');
  });

  it('distinguishes files from folders by the full name, not the truncated one', async () => {
    const kinds = [];
    const bytes = buildTarArchive([pax('12 path=a/b\n'), { path: 'a/' }, { path: 'c/' }]);
    for await (const { kind } of readTarEntries(Readable.from(bytes))) kinds.push(kind);
    expect(kinds).toEqual(['file', 'folder']);
  });

  it('closes the source when the consumer stops', async () => {
    const source = Readable.from([buildTarArchive([file, file]), Buffer.alloc(512)]);
    for await (const _ of readTarEntries(source)) break;
    expect(source.destroyed).toBe(true);
  });
});

describe('writing a tar archive', () => {
  it('reads no further than the consumer, and closes the member when the consumer stops', async () => {
    const events: string[] = [];
    async function* open() {
      try {
        for (;;) {
          events.push('read');
          yield Buffer.from('x');
        }
      } finally {
        events.push('closed');
      }
    }
    for await (const chunk of streamTarArchive([{ path: 'a', size: 100, open }])) if (chunk.length === 1) break;
    expect(events).toEqual(['read', 'closed']);
  });

  it.each([2, 4])('fails if a member of 3 bytes is declared with %i', async (size) => {
    const open = () => Readable.from(Buffer.from('one'));
    await expect(buffer(streamTarArchive([{ path: 'a', size, open }]))).rejects.toThrow(
      'differs from its declared size',
    );
  });

  it('computes the archive length in advance', async () => {
    const members = ['a', 'ü', `/${'b'.repeat(99)}`, 'c'.repeat(600)].flatMap((path) =>
      [0, 1, 512, 513].map((size) => ({ path, size, open: () => Readable.from(Buffer.alloc(size)) })),
    );
    expect(computeTarLength(members)).toBe((await buffer(streamTarArchive(members))).length);
  });

  it('propagates the error of a source', async () => {
    const error = new Error('read failed');
    await expect(buffer(streamTarArchive([{ path: 'a', size: 1, open: () => Promise.reject(error) }]))).rejects.toBe(
      error,
    );
  });
});
