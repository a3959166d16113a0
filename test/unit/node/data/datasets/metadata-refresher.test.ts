/** Tests how datasets that an earlier release stored, or that were edited, are brought up to date. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import { afterEach, expect, it } from 'vitest';
import { getComputedDatasetState, NO_LIVE_JOB_STATES } from '../../../../../node/data/datasets/item-info.js';
import { MetadataRefresher } from '../../../../../node/data/datasets/metadata-refresher.js';
import { hasOutdatedMetadata, repairMetadata } from '../../../../../node/data/datasets/outdated-metadata.js';
import { compressBgzfBlock } from '../../../../../node/formats/datatypes/bgzf-reader.js';
import { encodeIntegers } from '../../../../../node/formats/datatypes/binning-index.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { listTiffPageOffsets } from '../../../../../node/formats/datatypes/metadata/tiff-metadata.js';
import { createToolParameterDataLookup } from '../../../../../node/jobs/submit/tool-context.js';
import type { LoadedToolParameter } from '../../../../../node/toolbox/loaded.js';
import { getDynamicOptionRows, getSelectChoices } from '../../../../../node/toolbox/parameters/dynamic-options.js';
import { parseDynamicOptions } from '../../../../../node/toolbox/parameters/options-xml.js';
import { passThroughParameterSanitizer } from '../../../../../node/toolbox/parameters/sanitizer.js';
import type { ToolParameterReferenceResolver } from '../../../../../node/toolbox/parameters/scope.js';
import { createInputMetadata } from '../../../../../node/toolbox/rendering/template-metadata.js';
import type { ToolInputDataset } from '../../../../../node/toolbox/tool.js';
import { parseXml } from '../../../../../node/toolbox/wrapper/wrapper-xml.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { type DatasetRecord, getDatasetContent, getMergedMetadata } from '../../../../../protocol/account/records.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { packageRoot } from '../../../../../protocol/runtime/package.js';
import {
  ANNA_ACCOUNT_ID as ANNA,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';

afterEach(removeJobFixtures);

async function openFixture() {
  const node = await JobManagerFixture.create();
  node.deps.refresher = {
    isOutdated: (...given) => refresher.isOutdated(...given),
    refreshForJob: (...given) => refresher.refreshForJob(...given),
  };
  const { log, blobs } = await node.open();
  const deps = { log, blobs, datatypes: createDatatypes(), clock: systemClock, logger: silentLogger };
  /** The files that another node has. */
  const remote = new Map<string, Buffer>();
  const bringBlob = async (_account: string, blob: string) => {
    await blobs.put(Readable.from([remote.get(blob) ?? Buffer.alloc(0)]));
  };
  const refresher: MetadataRefresher = new MetadataRefresher({ ...deps, bringBlob, indexPrograms: undefined });
  const view = await node.view();
  const edit = (id: string, change: JsonObject) =>
    log.append(ANNA, () => [{ type: 'dataset.updated', payload: { id, ...change } }]);
  async function store(bytes: string | Buffer, extension: string, metadata: JsonObject = {}, more: JsonObject[] = []) {
    const { blob, size } = await blobs.put(Readable.from([Buffer.from(bytes)]));
    const files = [{ role: 'primary', path: '', blob, size }, ...more];
    const content = { state: 'ok', extension, files, size, peek: '', blurb: '', info: '', metadata };
    const id = nextId();
    const names = { id, history: JOB_HISTORY_ID, hid: 1, uuid: id, createdAt: 1, name: 'old', extension: 'auto' };
    await log.append(ANNA, () => [{ type: 'dataset.created', payload: { ...names, content } }]);
    return id;
  }
  function read(id: string) {
    const record = view.get('dataset', id) as DatasetRecord;
    const content = getDatasetContent(view, record);
    return { metadata: getMergedMetadata(content, record), files: content?.files ?? [] };
  }
  async function queueJobOn(input: string) {
    const { job } = await node.submit('true', { input });
    await node.until(async () => view.get('job', job)?.attempts[1]);
  }
  const lookUp = (isForRun: boolean) =>
    createToolParameterDataLookup(view, JOB_HISTORY_ID, { blobs, tables: { table: () => undefined } }, { isForRun });
  /** Reads a field as the template of a starting job does. */
  function readForRun(id: string, name: string) {
    const dataset = lookUp(true).dataset(id) as ToolInputDataset;
    return createInputMetadata(dataset, passThroughParameterSanitizer, () => undefined).attribute(name);
  }
  function offer(id: string, options: string, multiple = true) {
    const dynamic = parseDynamicOptions(parseXml(options, 'tool.xml'));
    const scope = { find: () => ({ src: 'hda', id }) } as unknown as ToolParameterReferenceResolver;
    return getSelectChoices({ dynamic, multiple } as LoadedToolParameter, { scope, context: lookUp(false) });
  }
  return { node, log, refresher, remote, view, store, edit, read, queueJobOn, readForRun, offer };
}

it("a job starts only after its input's metadata was corrected, and the user's edit stays", async () => {
  const { store, edit, read, queueJobOn } = await openFixture();
  const [plain, edited] = [
    await store('gene\tn\na\t1\nb\t2\n', 'tsv', {
      data_lines: 3,
      comment_lines: 0,
      column_names: ['set', 'by a tool'],
    }),
    await store('gene\tn\na\t1\nb\t2\n', 'tsv', { data_lines: 3, comment_lines: 0 }),
  ];
  await edit(edited, { metadata: { comment_lines: 2 } });
  await queueJobOn(plain);
  expect(read(plain).metadata).toMatchObject({ data_lines: 2, comment_lines: 1, column_names: ['set', 'by a tool'] });
  expect(read(edited).metadata.data_lines).toBe(3);
  await queueJobOn(edited);
  expect(read(edited).metadata).toMatchObject({ data_lines: 2, comment_lines: 2 });
});

it('a job does not wait for metadata that cannot be detected', async () => {
  const { store, read, queueJobOn } = await openFixture();
  const id = await store('\0not an image', 'png');
  await queueJobOn(id);
  expect(read(id).metadata).toEqual({});
});

it('a form refreshes the dataset that it selects, and not those that it only offers', async () => {
  const { refresher, view, store, read } = await openFixture();
  const shared = () => store('label\tGroup\tnumOtus\n0.03\tsoil\t0\n', 'mothur.shared', { data_lines: 2 });
  const [selected, offered] = [await shared(), await shared()];
  const options = { hda: [{ src: 'hda', id: offered }] };
  const form = [{ model_class: 'DataToolParameter', options, value: { values: [{ src: 'hda', id: selected }] } }];
  expect(await refresher.refreshSelected(view, form)).toBe(true);
  expect(read(selected).metadata).toMatchObject({ labels: ['0.03'], groups: ['soil'], data_lines: 1 });
  expect(read(offered).metadata).toEqual({ data_lines: 2 });
  expect(await refresher.refreshSelected(view, form)).toBe(false);
});

const listNames = (count: number, length = 0) => Array.from({ length: count }, (_, at) => `n${at}`.padEnd(length, 'x'));
const toTable = (names: string[]) => `${names.join('\t')}\n${names.map(() => 1).join('\t')}\n`;
const toVcf = (samples: string[]) => `#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\tFORMAT\t${samples.join('\t')}\n`;
const cutTable = (columns: number) => ({
  columns,
  comment_lines: 1,
  column_types: Array(Math.min(columns, 250)).fill('int'),
});

it.each<[string, string, string, string, JsonObject, string[]]>([
  ['251 columns', 'column_types', 'tabular', toTable(listNames(251)), cutTable(251), Array(251).fill('int')],
  ['20,000 columns', 'column_types', 'tsv', toTable(listNames(20_000)), cutTable(20_000), Array(20_000).fill('int')],
  ['20,000 columns', 'column_names', 'tsv', toTable(listNames(20_000)), cutTable(20_000), listNames(20_000)],
  [
    'long names',
    'column_names',
    'tsv',
    toTable(listNames(2, 120)),
    { ...cutTable(2), column_names: listNames(2, 100) },
    listNames(2, 120),
  ],
  ['a job with many inputs', 'column_types', 'tabular', toTable(listNames(2)), {}, ['int', 'int']],
  ['3,000 samples', 'sample_names', 'vcf', toVcf(listNames(3000)), { columns: 0, column_types: [] }, listNames(3000)],
])('a job gets what an earlier release cut or omitted for %s: %s', async (_, name, extension, text, stored, whole) => {
  const { store, queueJobOn, readForRun, refresher, view } = await openFixture();
  const id = await store(text, extension, stored);
  expect(() => readForRun(id, name)).toThrow(`needs the metadata "${name}" of dataset 1`);
  await queueJobOn(id);
  expect(readForRun(id, name)).toEqual(whole);
  expect(await refresher.refreshSelected(view, { src: 'hda', id })).toBe(false);
});

it('a job that reads the references of a damaged BAM file fails', async () => {
  const { store, queueJobOn, readForRun } = await openFixture();
  const id = await store(compressBgzfBlock(Buffer.from('BAM\x01')), 'unsorted.bam');
  await queueJobOn(id);
  expect(() => readForRun(id, 'reference_names')).toThrow('could not be read in full');
});

it('a form offers all names of the metadata, and none before it has them', async () => {
  const { store, offer, refresher, view } = await openFixture();
  const id = await store(toVcf(listNames(30_000)), 'vcf');
  const options = '<options><filter type="data_meta" ref="input" key="sample_names"/></options>';
  expect(offer(id, options)).toMatchObject({ options: [], known: false, missing: expect.stringContaining('in full') });
  await refresher.refreshSelected(view, { src: 'hda', id });
  expect(offer(id, options).options.map(({ value }) => value)).toEqual(listNames(30_000));
});

it("a multiple choice offers all of a dataset's lines, or none", async () => {
  const { store, offer } = await openFixture();
  const options = '<options from_dataset="input"><column name="value" index="0"/></options>';
  expect(offer(await store(listNames(200_000).join('\n'), 'txt'), options).options).toHaveLength(200_000);
  const tooLong = await store(listNames(9000, 1000).join('\n'), 'txt');
  expect(offer(tooLong, options)).toMatchObject({ options: [], missing: expect.stringContaining('too large') });
  expect(offer(tooLong, options, false)).toMatchObject({
    known: false,
    options: expect.objectContaining({ 0: expect.anything() }),
  });
});

it.each([
  ['SVLEN=-90000', true],
  ['END=90100', false],
])("another program's index of a deletion with %s is replaced: %s", async (info, isReplaced) => {
  const { node, refresher, view, store, read, queueJobOn } = await openFixture();
  const bytes = compressBgzfBlock(Buffer.from(`${toVcf(['s'])}c\t100\t.\tA\t<DEL>\t.\t.\t${info}\n`));
  const header = Buffer.concat([Buffer.from('TBI\x01'), encodeIntegers(0, 2, 1, 2, 0)]);
  const { blob, size } = await node.blobs.put(Readable.from([compressBgzfBlock(header)]));
  const id = await store(bytes, 'vcf_bgzip', {}, [{ role: 'metadata', path: 'tabix_index', blob, size }]);
  expect(await refresher.hasUnfitIndex(view, id)).toBe(isReplaced);
  await queueJobOn(id);
  expect(read(id).files[1]?.blob !== blob).toBe(isReplaced);
  expect(await refresher.hasUnfitIndex(view, id)).toBe(false);
});

it('a stored BAM without an index gets one before a job', async () => {
  const { store, read, queueJobOn } = await openFixture();
  const id = await store(readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data/one.bam')), 'bam');
  await queueJobOn(id);
  expect(read(id).files).toMatchObject([{ role: 'primary' }, { role: 'metadata', path: 'bam_index' }]);
});

it('a file that becomes BAM gets an index after the edit, or else before a job', async () => {
  const { node, refresher, view, store, edit, read, queueJobOn } = await openFixture();
  const bam = readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data/one.bam'));
  const [first, second] = [await store(bam, 'unsorted.bam'), await store(bam, 'unsorted.bam')];
  for (const id of [first, second]) await edit(id, { extension: 'bam' });
  await refresher.indexAfterEdit(view, [first]);
  const [, index] = read(first).files;
  expect(index).toMatchObject({ role: 'metadata', path: 'bam_index' });
  expect(readFileSync(node.blobs.path(index?.blob ?? '')).toString('latin1', 0, 4)).toBe('BAI\x01');
  await queueJobOn(second);
  expect(read(second).files[1]).toEqual(index);
});

it('a BAM file that only another node has is fetched for its index', async () => {
  const [{ node, log, refresher, remote, view, read }, lender] = [await openFixture(), await openFixture()];
  const bam = readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data/one.bam'));
  const id = await lender.store(bam, 'bam');
  const { history, hid, uuid, createdAt, name, extension, content } = lender.view.get('dataset', id) as DatasetRecord;
  remote.set(content?.files[0]?.blob ?? '', bam);
  await refresher.start();
  const payload = { id, history, hid, uuid, createdAt, name, extension, content, job: nextId() } as JsonObject;
  await log.append(ANNA, () => [{ type: 'dataset.created', payload }]);
  await node.until(async () => read(id).files[1]);
  expect(read(id).files[1]?.path).toBe('bam_index');
  expect(await refresher.ensureIndex(view, id)).toBe(true);
  await refresher.stop();
});

it('the Info says why a file has no index, for as long as that holds', async () => {
  const { refresher, view, store, edit } = await openFixture();
  const id = await store(compressBgzfBlock(Buffer.from('c\t5\t6\t30\t40\nc\t1\t2\t50\t60\n')), 'bgzip');
  const getInfoAfter = async (change: JsonObject) => {
    await edit(id, change);
    await refresher.indexAfterEdit(view, [id]);
    return getComputedDatasetState(view, view.get('dataset', id) as DatasetRecord, NO_LIVE_JOB_STATES).info;
  };
  const info = await getInfoAfter({ extension: 'bed_tabix.gz', info: 'mine' });
  expect(info).toMatch(/^This file has no index, because its records are not sorted.*\nmine$/);
  expect(await getInfoAfter({ extension: 'bgzip' })).toBe('mine');
  expect(await getInfoAfter({ extension: 'bed_tabix.gz' })).toBe(info);
  expect(await getInfoAfter({ metadata: { startCol: 4, endCol: 5 } })).toBe('mine');
});

it('a tabix index follows the datatype and the columns, and is not rebuilt while it fits', async () => {
  const { node, refresher, view, store, edit, read, queueJobOn } = await openFixture();
  const id = await store(compressBgzfBlock(Buffer.from('c\t1\t2\t30\t40\n')), 'bgzip');
  const listIndexedColumns = () =>
    read(id)
      .files.slice(1)
      .map(({ blob }) => gunzipSync(readFileSync(node.blobs.path(blob))))
      .map((index) => [12, 16, 20].map((at) => index.readInt32LE(at)));
  for (const [change, columns] of [
    [{ extension: 'bed_tabix.gz' }, [1, 2, 3]],
    [{ extension: 'gff_tabix.gz' }, [1, 4, 5]],
    [{ extension: 'bed_tabix.gz' }, [1, 2, 3]],
    [{ extension: 'gff_tabix.gz' }, [1, 4, 5]],
  ] as const) {
    await edit(id, change);
    // The second round checks the new index.
    for (const _round of [1, 2]) await refresher.refreshForJob(ANNA, [id], new AbortController().signal);
    expect(listIndexedColumns()).toEqual([columns]);
  }
  await edit(id, { metadata: { startCol: 3 } });
  await queueJobOn(id);
  expect(listIndexedColumns()).toEqual([[1, 3, 5]]);
  await refresher.indexAfterEdit(view, [id]);
  expect(view.get('dataset', id)?.moreFiles).toHaveLength(5);
});

it("a copy that has its original's index for other columns gets a new one", async () => {
  const { refresher, view, store, edit, read, queueJobOn } = await openFixture();
  const bytes = compressBgzfBlock(Buffer.from('c\t1\t2\t30\t40\n'));
  const original = await store(bytes, 'bgzip');
  await edit(original, { extension: 'bed_tabix.gz' });
  await refresher.indexAfterEdit(view, [original]);
  const { blob = '', size = 0 } = read(original).files[1] ?? {};
  const copy = await store(bytes, 'bed_tabix.gz', { endCol: 5 }, [
    { role: 'metadata', path: 'tabix_index', blob, size },
  ]);
  await queueJobOn(copy);
  expect(read(copy).files).toMatchObject([{ role: 'primary' }, { blob: expect.not.stringContaining(blob) }]);
});

it('lists the pages of a TIFF file without reading their entries, and stops when it is aborted', async () => {
  // Two overlapping pages, at 8 and 12, have 65,535 entries each.
  const file = Buffer.alloc(800_000);
  file.write('49492a0008000000ffff0000ffff', 'hex');
  file.writeUInt32LE(12, 10 + 65_535 * 12);
  let bytes = 0;
  const read = async (offset: number, length: number) => {
    bytes += length;
    return file.subarray(offset, offset + length);
  };
  expect(await listTiffPageOffsets(() => ({ read }))).toEqual([8, 12]);
  expect(bytes).toBeLessThan(100);
  await expect(listTiffPageOffsets(() => ({ read }), AbortSignal.abort())).rejects.toThrow('aborted');
});

it('a form gets the metadata file that lists its options, and a job gets any other', async () => {
  const { node, refresher, view, store, read, queueJobOn } = await openFixture();
  const blocks = 'a\ns hg.chr7 0 1 + 9 A\ns mm 0 1 + 9 A\n\na\ns hg.chr1.2 0 1 + 9 A\ns hg.chr7 1 1 + 9 A';
  const maf = await store(blocks, 'maf', { blocks: 2 });
  // The header is followed by two pages without entries.
  const tiff = await store(Buffer.from('49492a000800000000000e000000000000000000', 'hex'), 'tiff', { width: 1 });
  await refresher.refreshSelected(
    view,
    [maf, tiff].map((id) => ({ src: 'hda', id })),
  );
  const context = createToolParameterDataLookup(view, JOB_HISTORY_ID, {
    blobs: node.blobs,
    tables: { table: () => undefined },
  });
  const dynamic = parseDynamicOptions(
    parseXml('<options from_dataset="input" meta_file_key="species_chromosomes"/>', 'tool.xml'),
  );
  const scope = { find: () => ({ src: 'hda', id: maf }) } as unknown as ToolParameterReferenceResolver;
  expect(dynamic && getDynamicOptionRows(dynamic, { context, scope })).toMatchObject({
    known: true,
    rows: [
      ['hg', 'chr7', 'chr1.2'],
      ['mm', ''],
    ],
  });
  expect(read(tiff).files).toHaveLength(1);
  await queueJobOn(tiff);
  expect(context.metadataLines?.(tiff, 'offsets')).toEqual(['[8, 14]']);
});

it.each<[what: string, peek: string, stored: JsonObject, detected: JsonObject, repaired: JsonObject]>([
  [
    'a header that was taken for a comment',
    '#id\tko\ng1\t641',
    { data_lines: 1, comment_lines: 1, column_names: ['g1', '641'] },
    { data_lines: 1, comment_lines: 1, column_names: ['#id', 'ko'] },
    { column_names: ['#id', 'ko'] },
  ],
  [
    "a copy with its original's edit",
    'id',
    { data_lines: 4, comment_lines: 0 },
    { data_lines: 4, comment_lines: 1 },
    { data_lines: 4, comment_lines: 0 },
  ],
  [
    'a file that is too large to count',
    'id',
    { data_lines: 5, comment_lines: 0 },
    { comment_lines: 1 },
    { data_lines: 4, comment_lines: 1 },
  ],
])('repairs a table with %s', (_what, peek, metadata, detected, repaired) => {
  expect(hasOutdatedMetadata('tsv', { peek, metadata })).toBe(true);
  expect(hasOutdatedMetadata('tsv', { peek, metadata: { ...detected, dialect: [] } })).toBe(false);
  expect(repairMetadata('tsv', { peek, metadata }, detected)).toMatchObject(repaired);
});

it('an index that is needed does not wait for all those of a bulk change, and is built only once', async () => {
  const { log, refresher, view, store, read } = await openFixture();
  const bam = readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data/one.bam'));
  const ids: string[] = [];
  for (let count = 0; count < 8; count++) ids.push(await store(bam, 'bam'));
  const needed = ids.at(-1) as string;
  const written: unknown[] = [];
  const first = Promise.withResolvers<void>();
  log.onApplied(({ entries }) => {
    written.push(...new Set(entries.map(({ payload }) => payload.id)));
    first.resolve();
  });
  const editing = refresher.indexAfterEdit(view, ids);
  await first.promise;
  expect(await refresher.ensureIndex(view, needed)).toBe(true);
  await editing;
  expect(written.indexOf(needed)).toBeLessThan(ids.length / 2);
  expect(written.toSorted()).toEqual(ids.toSorted());
  expect(ids.map((id) => read(id).files[1]?.path)).toEqual(ids.map(() => 'bam_index'));
});
