import { describe, expect, it } from 'vitest';
import { deriveNestedCollectionId } from '../../../../node/data/collections/collection-drafts.js';
import { storeJobOutputsAsBlobs } from '../../../../node/jobs/dispatch/store-outputs.js';
import {
  buildDiscoveredOutputEntries,
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredOutputList,
  deriveDiscoveredDatasetId,
  readDiscoveredOutputList,
} from '../../../../node/jobs/outputs/discovered-list.js';
import { trimDiscoveredOutputList } from '../../../../node/jobs/outputs/fitted-list.js';
import type {
  DiscoveredJobOutputFile,
  JobRunOutputResult,
  JobRunResult,
  JobRunSpec,
} from '../../../../node/jobs/run-spec.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { validateDraftEntry } from '../../../../protocol/log/draft-check.js';

const JOB = '00000000000000c1';
const HISTORY = '00000000000000b1';
const blob = (name: string) => name.padEnd(60, '0');
const content: DiscoveredOutputList['datasets'][number]['content'] = {
  state: 'ok',
  extension: 'txt',
  files: [{ role: 'primary', path: '', blob: blob('a'), size: 1 }],
  size: 1,
  peek: '',
  blurb: '',
  info: '',
  metadata: {},
};
const outcome = { id: JOB, epoch: 2, attempt: 3, endedAt: 50 } as JobOutcome;
const empty: DiscoveredOutputList = { version: 1, datasets: [], collections: {}, files: {}, said: {} };
const found = (key: string) => ({ key, name: key, extension: 'txt', visible: true, content });

const withIds = (payload: JsonObject): JsonObject => ({ ...payload, id: '00000000000000d1' });

/** Builds a minimal account view that contains the test job and the given records. */
function account(records: Record<string, object> = {}): AccountView {
  const job = { id: JOB, history: HISTORY, inputs: {}, outputs: { out: 'd1' }, outputCollections: { c: 'c1' } };
  const all: Record<string, object> = { [JOB]: job, ...records };
  const view = { get: (_type: string, id: string) => all[id], nextHid: () => 7 };
  return view as unknown as AccountView;
}

describe('buildDiscoveredOutputEntries', () => {
  it("uses deterministic ids and the history's next hids", () => {
    const list = { ...empty, datasets: [found('out/a'), { ...found('out/b'), visible: false, genomeBuild: 'hg38' }] };
    const drafts = buildDiscoveredOutputEntries(account(), outcome, list);
    expect(drafts.map(({ type }) => type)).toEqual(['dataset.created', 'dataset.created']);
    expect(drafts[0]?.payload).toMatchObject({
      id: deriveDiscoveredDatasetId(JOB, 'out/a'),
      hid: 7,
      name: 'out/a',
      job: JOB,
      made: { epoch: 2, attempt: 3 },
    });
    expect(drafts[1]?.payload).toMatchObject({ hid: 8, visible: false, genomeBuild: 'hg38' });
    expect(buildDiscoveredOutputEntries(account(), outcome, list)).toEqual(drafts);
  });

  it("preserves the user's edits when the outcome is applied again", () => {
    const id = deriveDiscoveredDatasetId(JOB, 'out/a');
    const known = { id, hid: 4, name: 'my name', extension: 'bed', createdAt: 9, visible: false };
    const [draft] = buildDiscoveredOutputEntries(account({ [id]: known }), outcome, {
      ...empty,
      datasets: [found('out/a')],
    });
    expect(draft?.payload).toMatchObject({ hid: 4, name: 'my name', extension: 'bed', createdAt: 9, visible: false });
  });

  it("puts a dataset's files in separate entries if there are many", () => {
    const files = Array.from({ length: 130 }, (_, index) => ({
      role: 'extra' as const,
      path: `f${index}`,
      blob: blob('b'),
      size: 1,
    }));
    const drafts = buildDiscoveredOutputEntries(account(), outcome, {
      ...empty,
      datasets: [{ ...found('out/a'), content: { ...content, files } }],
      files: { out: files },
    });
    const counted = drafts.map(({ type, payload }) => [
      type,
      payload.id === 'd1',
      ((payload.files ?? (payload.content as { files: [] }).files) as []).length,
    ]);
    expect(counted).toEqual([
      ['dataset.created', false, 50],
      ['dataset.files', false, 80],
      ['dataset.files', true, 130],
    ]);
  });

  it('creates nested collections, and an explicit entry for an empty collection', () => {
    const collections = {
      c: [
        { identifiers: ['s1', 'forward'], key: 'c/s1/forward' },
        { identifiers: ['s1', 'reverse'], key: 'c/s1/reverse' },
      ],
    };
    const record = { id: 'c1', collectionType: 'list:paired', hid: 5 };
    const drafts = buildDiscoveredOutputEntries(account({ c1: record }), outcome, { ...empty, collections });
    const inner = deriveNestedCollectionId('c1', 's1');
    expect(drafts.map(({ type, payload }) => [type, payload.id])).toEqual([
      ['collection.created', inner],
      ['collection.elements', inner],
      ['collection.elements', 'c1'],
    ]);
    expect(drafts[0]?.payload).toMatchObject({ collectionType: 'paired', parent: 'c1', name: 's1' });
    expect(drafts[2]?.payload.elements).toEqual([{ identifier: 's1', kind: 'collection', id: inner }]);
    const [none] = buildDiscoveredOutputEntries(account({ c1: record }), outcome, { ...empty, collections: { c: [] } });
    expect(none).toMatchObject({ type: 'collection.elements', payload: { id: 'c1', part: 0, elements: [] } });
  });

  it('returns no entries for a missing job or an outcome without a list', () => {
    expect(
      buildDiscoveredOutputEntries(account(), { ...outcome, id: 'x' }, { ...empty, datasets: [found('a')] }),
    ).toEqual([]);
    expect(buildDiscoveredOutputEntries(account(), outcome, undefined)).toEqual([]);
  });
});

describe('trimDiscoveredOutputList', () => {
  const long = (key: string, details: Partial<typeof content>) => ({
    ...found(key),
    content: { ...content, ...details },
  });
  const list = {
    ...empty,
    datasets: ['a', 'b'].map((key) => long(key, { peek: 'p'.repeat(1000), metadata: { columns: 'm'.repeat(1000) } })),
  };

  it.each([
    [10_000, 1000, 1000],
    [4000, 0, 1000],
  ])('drops peeks, but no metadata, to fit %i bytes: %i and %i characters remain', (max, peek, columns) => {
    const { datasets } = trimDiscoveredOutputList(list, max);
    expect(datasets.map(({ content: one }) => [one.peek.length, String(one.metadata.columns ?? '').length])).toEqual([
      [peek, columns],
      [peek, columns],
    ]);
    expect(Buffer.byteLength(JSON.stringify({ ...list, datasets }))).toBeLessThanOrEqual(max);
  });

  it('throws if the list does not fit without its peeks', () => {
    expect(() => trimDiscoveredOutputList(list, 2000)).toThrow(
      /^the list of the tool's output files is too large \(\d+ bytes; the limit is 2000\)/,
    );
  });

  it('trims a dataset to fit its log entry, or throws', () => {
    const escaped = '\u0001'.repeat(1024);
    const files = Array.from({ length: 5 }, (_, index) => ({
      role: 'extra' as const,
      path: `${index}`.padEnd(4000, '\u0001'),
      blob: blob('b'),
      size: 1,
    }));
    const details = { peek: escaped.repeat(4), info: escaped, blurb: escaped, createdFrom: escaped };
    const metadata = { columns: '\u20ac'.repeat(4000) };
    const one = { ...long('a', { ...details, metadata, files: [...content.files, ...files] }), name: escaped };
    const fitted = trimDiscoveredOutputList({ ...empty, datasets: [one] });
    expect(fitted.datasets[0]?.content).toMatchObject({ peek: '', metadata, info: escaped });
    const tooLarge = long('a', { metadata: { columns: 'm'.repeat(50_000) } });
    expect(() => trimDiscoveredOutputList({ ...empty, datasets: [tooLarge] })).toThrow('exceed the limit');
    const drafts = buildDiscoveredOutputEntries(account(), outcome, fitted);
    expect(drafts.map(({ type }) => type)).toEqual([
      'dataset.created',
      'dataset.files',
      'dataset.files',
      'dataset.files',
    ]);
    for (const draft of drafts)
      expect(validateDraftEntry({ ...draft, payload: withIds(draft.payload) }).type).toBe(draft.type);
  });
});

describe('readDiscoveredOutputList', () => {
  const blobs = (text: string) => ({
    async *read() {
      yield Buffer.from(text);
    },
  });
  const named = { found: { blob: blob('l'), size: 10 } };

  it('reads a valid list', async () => {
    const list = { ...empty, datasets: [found('out/a')] };
    expect(await readDiscoveredOutputList(blobs(JSON.stringify(list)), named)).toEqual(list);
    expect(await readDiscoveredOutputList(blobs(''), {})).toBeUndefined();
  });

  it.each(['no JSON', '{}', '{"version": 2}', JSON.stringify({ ...empty, datasets: [{ key: '' }] })])(
    'rejects %s as a bad outcome',
    async (text) => {
      await expect(readDiscoveredOutputList(blobs(text), named)).rejects.toMatchObject({ code: 'jobs/bad-outcome' });
    },
  );

  it('rejects a list whose declared size is too large', async () => {
    await expect(
      readDiscoveredOutputList(blobs('{}'), { found: { blob: blob('l'), size: 2 ** 40 } }),
    ).rejects.toMatchObject({
      code: 'jobs/bad-outcome',
    });
  });
});

describe('storeJobOutputsAsBlobs', () => {
  const adopted: string[] = [];
  const put: string[] = [];
  const deps = {
    blobs: {
      adopt: async (file: string) => {
        adopted.push(file);
        return { blob: blob(file.replace(/\W/g, '')), size: 3 };
      },
      put: async (source: AsyncIterable<Uint8Array>) => {
        let text = '';
        for await (const chunk of source) text += Buffer.from(chunk).toString();
        put.push(text);
        return { blob: blob('list'), size: text.length };
      },
    },
  };
  const spec = {
    folder: '/run',
    work: { kind: 'command', outputs: [{ name: 'out', file: '/run/outputs/dataset_1.dat', extension: 'txt' }] },
  } as unknown as JobRunSpec;
  const result = (outputs: Partial<JobRunOutputResult>[], overrides: Partial<JobRunResult> = {}) =>
    ({
      outputs: outputs.map((one) => ({
        name: 'out',
        file: '/run/outputs/dataset_1.dat',
        state: 'ok',
        extension: 'txt',
        peek: '',
        blurb: '',
        metadata: {},
        info: '',
        ...one,
      })),
      ...overrides,
    }) as JobRunResult;

  it('stores declared outputs with their indexes and extra files', async () => {
    const stored = await storeJobOutputsAsBlobs(
      deps,
      spec,
      result([
        {
          metadataFiles: [{ name: 'bam_index', file: '/run/outputs/i' }],
          extra: [{ path: 'a.png', file: '/run/outputs/x/a.png' }],
        },
      ]),
    );
    expect(stored.found).toBeUndefined();
    expect(stored.adopted.get('out')?.more?.map(({ role, path }) => [role, path])).toEqual([
      ['metadata', 'bam_index'],
      ['extra', 'a.png'],
    ]);
  });

  it('stores no file with an unexpected name or path', async () => {
    adopted.length = 0;
    const stored = await storeJobOutputsAsBlobs(deps, spec, result([{ name: 'other' }, { file: '/etc/passwd' }]));
    expect([stored.adopted.size, adopted]).toEqual([0, []]);
    for (const file of ['/etc/passwd', '/run/outputs/../secret', '/run/outputs-other/x']) {
      await expect(storeJobOutputsAsBlobs(deps, spec, result([{ extra: [{ path: 'x', file }] }]))).rejects.toThrow(
        "outside the run's output folder",
      );
    }
  });

  it('writes discovered datasets, tool-provided names and more than 40 extra files to a list blob', async () => {
    put.length = 0;
    const extra = Array.from({ length: 41 }, (_, index) => ({ path: `f${index}`, file: `/run/outputs/x/${index}` }));
    const file: DiscoveredJobOutputFile = {
      name: 'part',
      key: 'out/part',
      file: '/run/outputs/found/0',
      visible: true,
      state: 'ok',
      extension: 'bed',
      peek: '',
      blurb: '',
      metadata: {},
      info: '',
    };
    const { found: list, adopted: stored } = await storeJobOutputsAsBlobs(
      deps,
      spec,
      result([{ extra, label: 'Mine', genomeBuild: 'hg38' }], {
        found: [file],
        elements: { c: [{ identifiers: ['part'], key: 'out/part' }] },
      }),
    );
    expect(list?.blob).toBe(blob('list'));
    expect(stored.get('out')?.more).toEqual([]);
    const storedList = JSON.parse(put[0] ?? '') as DiscoveredOutputList;
    expect(storedList.files.out).toHaveLength(41);
    expect(storedList.said).toEqual({ out: { name: 'Mine', genomeBuild: 'hg38' } });
    expect(storedList.datasets).toMatchObject([
      { key: 'out/part', name: 'part', extension: 'bed', content: { size: 3, files: [{ role: 'primary' }] } },
    ]);
    expect(storedList.collections).toEqual({ c: [{ identifiers: ['part'], key: 'out/part' }] });
  });

  const part: DiscoveredJobOutputFile = {
    name: 'part',
    key: 'out/part',
    file: '/run/outputs/found/0',
    visible: true,
    state: 'ok',
    extension: 'html',
    peek: '',
    blurb: '',
    metadata: {},
    info: '',
  };
  const putList = () => ({
    async *read() {
      yield Buffer.from(put.at(-1) ?? '');
    },
  });

  it('supports a discovered dataset with over a thousand extra files', async () => {
    const extra = Array.from({ length: 1500 }, (_, index) => ({ path: `f${index}`, file: `/run/outputs/x/${index}` }));
    const { found: list } = await storeJobOutputsAsBlobs(deps, spec, result([], { found: [{ ...part, extra }] }));
    const storedList = await readDiscoveredOutputList(putList(), { found: list });
    const drafts = buildDiscoveredOutputEntries(account(), outcome, storedList);
    const files = drafts.flatMap(({ payload }) => {
      expect(Buffer.byteLength(JSON.stringify(payload))).toBeLessThan(64 * 1024);
      return (payload.files ?? (payload.content as JsonObject).files) as JsonObject[];
    });
    expect(files.map(({ path }) => path)).toEqual(['', ...extra.map(({ path }) => path)]);
  });

  it('moves extra files to the list if their paths do not fit in the outcome', async () => {
    const extra = Array.from({ length: 20 }, (_, index) => ({
      path: `${index}/`.padEnd(3000, 'long/'),
      file: `/run/outputs/x/${index}`,
    }));
    const { found: list, adopted: stored } = await storeJobOutputsAsBlobs(deps, spec, result([{ extra }]));
    expect(stored.get('out')?.more).toEqual([]);
    expect((await readDiscoveredOutputList(putList(), { found: list }))?.files.out).toHaveLength(20);
  });

  it('moves the metadata that a tool set to a file if the outcome has no space for it', async () => {
    const metadata = { column_names: ['n'.repeat(25_000)] };
    const outputs = ['a', 'b', 'c'].map((name) => ({ name, file: `/run/outputs/${name}`, extension: 'txt', metadata }));
    const three = { ...spec, work: { kind: 'command', outputs } } as unknown as JobRunSpec;
    const { found: list, adopted: stored } = await storeJobOutputsAsBlobs(deps, three, result(outputs));
    expect([...stored.values()].map((one) => one.metadata)).toEqual([undefined, undefined, {}]);
    expect(JSON.parse(put.at(-2) ?? '')).toEqual({ extension: 'txt', values: metadata });
    const { files } = (await readDiscoveredOutputList(putList(), { found: list })) ?? {};
    expect(files).toMatchObject({ c: [{ role: 'metadata', path: 'large_metadata' }] });
  });

  it('moves metadata to files to fit thousands of datasets in the list', async () => {
    const metadata = { columns: 'm'.repeat(16_000) };
    const many = Array.from({ length: 5000 }, (_, index) => ({
      ...part,
      key: `out/${index}`,
      peek: 'p'.repeat(4096),
      metadata,
    }));
    const { found: list } = await storeJobOutputsAsBlobs(deps, spec, result([], { found: many }));
    expect(list?.size).toBeLessThanOrEqual(DISCOVERED_OUTPUT_LIST_BYTES_MAX);
    const storedList = await readDiscoveredOutputList(putList(), { found: list });
    expect(storedList?.datasets).toHaveLength(5000);
    expect(storedList?.datasets[4999]?.content).toMatchObject({
      metadata: {},
      files: [{ size: 3 }, { path: 'large_metadata' }],
    });
  });
});
