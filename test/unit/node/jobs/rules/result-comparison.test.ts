import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { crc32, gunzipSync, gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { streamZipArchive } from '../../../../../node/formats/archives/zip-writer.js';
import { compressBgzfBlock } from '../../../../../node/formats/datatypes/bgzf-reader.js';
import type { DiscoveredOutputList } from '../../../../../node/jobs/outputs/discovered-list.js';
import type { JobOutcome } from '../../../../../protocol/account/entries.js';
import { ComparedRuns, COMPARED_JOB as JOB } from '../../../../fixtures/node/jobs/compared-runs.js';

const [NODE, VOLUNTEER] = ['/srv/galaxy', '/home/zoë/my volunteer'];
type Content = Buffer | string;

async function areSame(a: Content, b: Content, fields: Partial<JobOutcome>[] = [], chunkBytes = 7): Promise<boolean> {
  const runs = new ComparedRuns(chunkBytes);
  const { different } = await runs.compare(
    runs.run(NODE, { out: runs.content(a) }, fields[0]),
    runs.run(VOLUNTEER, { out: runs.content(b) }, fields[1]),
  );
  return different.length === 0;
}

const bgzf = (data: Content) => Buffer.concat([compressBgzfBlock(Buffer.from(data)), compressBgzfBlock(Buffer.of())]);
const zip = (members: Record<string, Content>) =>
  buffer(
    streamZipArchive(
      Object.entries(members).map(([path, content]) => {
        const bytes = Buffer.from(content);
        return { path, size: bytes.length, open: () => Readable.from([bytes]) };
      }),
    ),
  );

function withHeader(magic: string, header: string, records: string): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32LE(Buffer.byteLength(header));
  return Buffer.concat([Buffer.from(magic), length, Buffer.from(header + records)]);
}

function png(chunks: Record<string, Content>): Buffer {
  const parts = Object.entries(chunks).map(([type, data]) => {
    const chunk = Buffer.concat([Buffer.alloc(4), Buffer.from(type), Buffer.from(data), Buffer.alloc(4)]);
    chunk.writeUInt32BE(chunk.length - 12);
    chunk.writeUInt32BE(crc32(chunk.subarray(4, -4)), chunk.length - 4);
    return chunk;
  });
  return Buffer.concat([Buffer.from('89504e470d0a1a0a', 'hex'), ...parts]);
}

function flip(content: Content, at: number, mask = 1): Buffer {
  const bytes = Buffer.from(content);
  bytes.writeUInt8(bytes.readUInt8(at) ^ mask, at);
  return bytes;
}

describe('traces of a run', () => {
  it.each([
    [`in ${NODE}`, `in ${VOLUNTEER}`],
    [`${NODE}/jobs/${JOB}-2/working\t1\n`, `${VOLUNTEER}/jobs/${JOB}-1/working\t1\n`],
    [`cwd=${NODE}/jobs/${JOB}-12`, `cwd=${VOLUNTEER}/jobs/${JOB}-1`],
    [`galaxy-inputs-${JOB}-2-0a1b2c3d`, `galaxy-inputs-${JOB}-1-ffffffff`],
    ['CL:"/usr/bin/bowtie2-align-s -x"', `CL:"${VOLUNTEER}/conda/envs/x/bin/bowtie2-align-s -x"`],
    [`##reference=file://${NODE}/blobs/1f/b1f\n`, `##reference=file://${VOLUNTEER}/cache/b1f\n`],
    ['2026-03-09T12:00:01Z ok', '2026-03-10T01:00:44.120+13:00 ok'],
    ['report at 2026-03-09      12:00:01 <', 'report at 2026-03-09      12:00:44 <'],
    ['Date=Mon Mar  9 12:00:01 2026\n', 'Date=Tue Mar 10 01:00:59 2026\n'],
    ['Mon Mar  9 12:00:01 UTC 2026', 'Mon Mar  9 13:00:09 CET 2026'],
    ['<div>Mon 9 Mar 2026<br/>', '<div>Tue 10 Mar 2026<br/>'],
    ['March 9, 2026 at 12:00 PM.', 'March 9, 2026 at 7:00 AM.'],
    ['##fileDate=20260309\n', '##fileDate=20260310\n'],
    ['/CreationDate (D:20260309120001Z)', "/CreationDate (D:20260309130044+01'00')"],
    [`/ID [<${'a'.repeat(32)}> <${'a'.repeat(32)}>]`, `/ID [<${'b'.repeat(32)}> <${'b'.repeat(32)}>]`],
    ['x\n@PG\tID:bwa\tVN:0.7.17-r1188\tCL:bwa\n', 'x\n@PG\tID:bwa\tVN:0.7.19\tCL:bwa\n'],
    ['##bcftools_callVersion=1.16+htslib-1.16\n', '##bcftools_callVersion=1.21+htslib-1.21\n'],
  ])('do not count: %j', async (a, b) => {
    expect(await areSame(a, b)).toBe(true);
  });

  it.each([
    ['2019-03-09\t1\n', '2019-03-08\t1\n'],
    ['2026-03-09\t1\n', '2026-03-19\t1\n'],
    ['2026-03-09\t1\n', '2026-03-09\t2\n'],
    ['20260309\n', '20260308\n'],
    ['12:00:01\n', '12:00:02\n'],
    ['/usr/share/a/x.txt', '/usr/share/b/x.txt'],
    [`${NODE}/a.txt`, `${VOLUNTEER}/b.txt`],
    [`${NODE}/a.txt`, `${NODE}/a.txt and more`],
    ['@HD\tVN:1.6\n', '@HD\tVN:1.5\n'],
    ['##fileformat=VCFv4.2\n', '##fileformat=VCFv4.3\n'],
    ['@PG\tVN:1.0\tCL:bwa -t 2 -T 0.5\n', '@PG\tVN:1.0\tCL:bwa -t 2 -T 0.6\n'],
    ['@PG\tCL:bwa -t 2\n', '@PG\tCL:bwa -t 4\n'],
    ['', '\n'],
  ])('excuse nothing else: %j, %j', async (a, b) => {
    expect(await areSame(a, b)).toBe(false);
  });

  it('include the paths that differ between the command lines', async () => {
    const commands = [{ commandLine: "sed /A/d '/refs/hg38/genome.fa'" }, { commandLine: "sed /A/d '/g/genome.fa'" }];
    expect(await areSame('/refs/hg38/genome.fa.fai', '/g/genome.fa.fai', commands)).toBe(true);
    expect(await areSame('/A/d', '/g/d', commands)).toBe(false);
  });

  it('include the cores in a recorded command, if the runs had different resources', async () => {
    const resources = [{ metrics: { galaxy_slots: 2 } }, { metrics: { galaxy_slots: 16 } }];
    expect(await areSame('@PG\tCL:bwa -t 2 x\n', '@PG\tCL:bwa -t 16 x\n', resources)).toBe(true);
    expect(await areSame('@PG\tCL:bwa\nr1 2 x\n', '@PG\tCL:bwa\nr1 16 x\n', resources)).toBe(false);
  });

  it('cannot be widened by a run that names the root, or data, as its folder', async () => {
    const runs = new ComparedRuns();
    const honest = runs.run(NODE, { out: runs.content(`${NODE}\t/a/x\n`) });
    for (const text of [`/v\t/b/x\n`, '/v\t9\n\t/a/x\n']) {
      const other = { ...runs.run('', { out: runs.content(text) }), folders: ['', '/', '/v', '/v\t9\n'] };
      expect((await runs.compare(honest, other)).different).toEqual(['output "out": content']);
    }
  });
});

describe('containers', () => {
  const [one, other] = [`@PG\tCL:x ${NODE}/a\n`, `@PG\tCL:x ${VOLUNTEER}/a\n`];

  it.each(['BAM\x01', 'BCF\x02\x02'])('%j may have a longer header, but no other records', async (magic) => {
    const file = bgzf(withHeader(magic, one, 'records'));
    expect(await areSame(file, bgzf(withHeader(magic, other, 'records')))).toBe(true);
    expect(await areSame(file, bgzf(withHeader(magic, other, 'recordz')))).toBe(false);
    expect(await areSame(file, bgzf(flip(withHeader(magic, other, 'records'), magic.length)))).toBe(false);
  });

  it('differ from another container, and from a damaged one, with the same content', async () => {
    expect(await areSame(gzipSync(one), gzipSync(other, { level: 0 }))).toBe(true);
    expect(await areSame(gzipSync(one), one)).toBe(false);
    expect(await areSame(gzipSync(one), Buffer.concat([gzipSync(one), Buffer.from('junk')]))).toBe(false);
    expect(await areSame(bgzf(one), gzipSync(one))).toBe(false);
    expect(await areSame(bgzf(one), compressBgzfBlock(Buffer.from(one)))).toBe(false);
  });

  it('a large gzip file is streamed to its end', async () => {
    const data = createHash('shake256', { outputLength: 600_000 }).digest('hex');
    const [a, b] = [gzipSync(one + data), gzipSync(other + data)];
    expect(await areSame(a, b, [], 65_536)).toBe(true);
    for (const damaged of [flip(b, b.length - 6), b.subarray(0, -1), Buffer.concat([b, Buffer.from('\0junk')])])
      expect(await areSame(a, damaged, [], 65_536)).toBe(false);
  });

  it('nested compression is not unpacked beyond a multiple of the size', async () => {
    const bomb = (start: string) => gzipSync(gzipSync(start + '0'.repeat(8_000_000)));
    expect(await areSame(bomb(one), bomb(other))).toBe(false);
  });

  it('zip archives are compared by member, in any order', async () => {
    const archive = await zip({ a: gzipSync(one), b: '1' });
    const same = await zip({ b: '1', a: gzipSync(other) });
    expect(await areSame(archive, same)).toBe(true);
    expect(await areSame(archive, await zip({ a: gzipSync(other), b: '2' }))).toBe(false);
    expect(await areSame(archive, await zip({ a: gzipSync(other), c: '1' }))).toBe(false);
    expect(await areSame(archive, flip(same, same.indexOf('PK\x01\x02') + 16))).toBe(false);
    expect(await areSame(archive, same.subarray(0, -30))).toBe(false);
  });

  it('PNG images may have other dates, but no other pixels or checksums', async () => {
    const image = (second: number, IDAT: string) =>
      png({ tIME: Buffer.of(7, 234, 3, 9, 12, 0, second), tEXt: `date:create\x002026-03-09T12:00:${second}`, IDAT });
    expect(await areSame(image(10, 'a'), image(20, 'a'))).toBe(true);
    expect(await areSame(image(10, 'a'), image(20, 'b'))).toBe(false);
    expect(await areSame(image(10, 'a'), flip(image(20, 'a'), image(20, 'a').length - 1))).toBe(false);
  });
});

describe('one flipped byte', () => {
  const header = (folder: string, time: string) => `# ${folder}/jobs/${JOB}-1/in.dat on 2026-03-09 ${time}\n`;
  const [ours, theirs] = [header(NODE, '12:00:01'), header(VOLUNTEER, '13:00:59')];
  const qualities = fc.string({ unit: fc.integer({ min: 33, max: 74 }).map((code) => String.fromCharCode(code)) });
  const day = fc.date({ min: new Date('1990-01-01'), max: new Date('2026-02-01'), noInvalidDate: true });
  const line = fc.oneof(
    qualities.map((text) => `@r/1\nACGT\n+\n${text}\n`),
    fc.tuple(day, fc.double()).map(([date, value]) => `${date.toISOString()}\t${value}\t/usr/share/x\n`),
  );
  const data = fc.array(line, { minLength: 1, maxLength: 8 }).map((lines) => lines.join(''));
  const change = [fc.nat(), fc.integer({ min: 1, max: 255 })] as const;

  it('is found anywhere in the data of any container', async () => {
    const packs = fc.constantFrom<(start: string, body: Buffer) => Buffer | Promise<Buffer>>(
      (start, body) => Buffer.concat([Buffer.from(start), body]),
      (start, body) => Buffer.concat([gzipSync(start), gzipSync(body)]),
      (start, body) => bgzf(Buffer.concat([withHeader('BAM\x01', start, ''), body])),
      (start, body) => zip({ start, body }),
    );
    const property = fc.property(data, packs, ...change, async (text, pack, at, mask) => {
      const expected = await pack(ours, Buffer.from(text));
      expect(await areSame(expected, await pack(theirs, Buffer.from(text)), [], 50)).toBe(true);
      expect(await areSame(expected, await pack(theirs, flip(text, at % text.length, mask)), [], 50)).toBe(false);
    });
    await fc.assert(property, { numRuns: 150 });
  });

  it('of a compressed file is found unless the file still has the same content', async () => {
    const packs = fc.constantFrom(bgzf, (text: Content) => gzipSync(text));
    const property = fc.property(data, packs, ...change, async (text, pack, at, mask) => {
      const packed = pack(theirs + text);
      const damaged = flip(packed, at % packed.length, mask);
      if (await areSame(pack(ours + text), damaged, [], 50)) expect(String(gunzipSync(damaged))).toBe(theirs + text);
    });
    await fc.assert(property, { numRuns: 150 });
  });
});

describe('parts of a result', () => {
  it('equal blobs are not read, and empty files prove nothing', async () => {
    const runs = new ComparedRuns();
    const outputs = { full: runs.content('x'), empty: runs.content('') };
    expect(await runs.compare(runs.run(NODE, outputs), runs.run(VOLUNTEER, outputs))).toEqual({
      same: ['output "full": content'],
      different: [],
    });
    expect(runs.reads).toBe(0);
  });

  it('datatype, state, metadata and extra files count', async () => {
    const runs = new ComparedRuns();
    const files = [runs.file('1', 'extra', 'a.png')];
    const a = {
      x: runs.content('x', { metadata: { columns: 2 } }),
      y: runs.content('y', { metadata: { a: NODE, b: 1 } }),
    };
    const b = {
      x: runs.content('x', { metadata: { columns: 3 }, extension: 'bed', state: 'failed_metadata', files }),
      y: runs.content('y', { metadata: { b: 1, a: VOLUNTEER } }),
    };
    expect((await runs.compare(runs.run(NODE, a), runs.run(VOLUNTEER, b))).different).toEqual(
      ['state', 'datatype', 'metadata', 'extra file "a.png"'].map((part) => `output "x": ${part}`),
    );
  });

  it('discovered datasets count with their names and their order in collections', async () => {
    const runs = new ComparedRuns();
    const run = (keys: string[], name: string) => {
      const list: DiscoveredOutputList = {
        version: 1,
        datasets: keys.map((key) => ({ key, name, extension: 'txt', visible: true, content: runs.content(key) })),
        collections: { list: keys.map((key) => ({ key, identifiers: [key] })) },
        files: {},
        said: {},
      };
      return runs.run(NODE, {}, { found: runs.file(JSON.stringify(list)) });
    };
    const differences = async (keys: string[], name = 'n') =>
      (await runs.compare(run(['a', 'b'], 'n'), run(keys, name))).different;
    expect(await differences(['a', 'b'])).toEqual([]);
    expect(await differences(['b', 'a'])).toEqual(['collection "list": elements']);
    expect(await differences(['a', 'b'], 'm')).toContain('dataset "a": name and attributes');
    expect(await differences(['a'])).toEqual(expect.arrayContaining(['dataset "b": presence', 'dataset "b": content']));
  });

  it('indexes are compared only if the indexed files are identical', async () => {
    const runs = new ComparedRuns();
    const run = (folder: string, index: string) =>
      runs.run(folder, {
        bam: runs.content(folder, { files: [runs.file(index, 'metadata', 'bam_index')] }),
        bai: runs.content(index, { extension: 'bai' }),
      });
    expect((await runs.compare(run(NODE, '1'), run(VOLUNTEER, '2'))).different).toEqual([]);
    expect((await runs.compare(run(NODE, '1'), run(NODE, '2'))).different).toEqual([
      'output "bam": index "bam_index"',
      'output "bai": content',
    ]);
    const unindexed = runs.run(NODE, { bam: runs.content(NODE), bai: runs.content('1', { extension: 'bai' }) });
    expect((await runs.compare(run(NODE, '1'), unindexed)).different).toEqual([]);
  });

  it('a long comparison yields to the event loop, and can be aborted', async () => {
    const runs = new ComparedRuns();
    const run = (folder: string) => runs.run(folder, { out: runs.content(`${folder}/x\n`.repeat(10_000)) });
    const stop = new AbortController();
    setImmediate(() => stop.abort(new Error('stopped')));
    await expect(runs.compare(run(NODE), run(VOLUNTEER), stop.signal)).rejects.toThrow('stopped');
  });
});
