import { deflateRawSync, gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { listArchiveMembersSync } from '../../../../../node/commands/tool-test/archive.js';
import { UnreadableToolTestFileError } from '../../../../../node/commands/tool-test/test-file.js';
import { buildSimpleTar, buildSimpleZip } from '../../../../fixtures/node/commands/tool-test/archives.js';

const named = (bytes: Buffer) =>
  listArchiveMembersSync(bytes, 'x')?.map(({ name, bytes: read }) => [name, read().toString('utf8')]);

describe('listing archive members', () => {
  it('reads a zip archive', () => {
    const zip = buildSimpleZip([
      ['a/one.txt', 'one'],
      ['two', 'two '.repeat(100)],
    ]);
    expect(named(zip)).toEqual([
      ['a/one.txt', 'one'],
      ['two', 'two '.repeat(100)],
    ]);
  });

  it('reads tar and tar.gz archives, preserving member names', () => {
    const tar = buildSimpleTar([
      ['./a/one.txt', 'one'],
      ['empty/', ''],
    ]);
    const expected = [
      ['./a/one.txt', 'one'],
      ['empty', ''],
    ];
    expect(named(tar)).toEqual(expected);
    expect(named(gzipSync(tar))).toEqual(expected);
  });

  it('returns undefined for a file that is not an archive', () => {
    expect(listArchiveMembersSync(Buffer.from('text'), 'x')).toBeUndefined();
  });

  it('reports a damaged archive by name', () => {
    const zip = buildSimpleZip([['a', 'b']]);
    expect(() => listArchiveMembersSync(zip.subarray(0, zip.length - 30), 'x')).toThrow(UnreadableToolTestFileError);
    expect(() => listArchiveMembersSync(Buffer.concat([Buffer.from('PK'), Buffer.alloc(100)]), 'x')).toThrow(
      'x is a damaged zip archive',
    );
  });

  it('reports an unsupported compression method when the member is read', () => {
    const zip = buildSimpleZip([['a', 'b']], { method: 12, pack: deflateRawSync });
    const [member] = listArchiveMembersSync(zip, 'x') ?? [];
    expect(() => member?.bytes()).toThrow('uses a compression method (12)');
  });
});
