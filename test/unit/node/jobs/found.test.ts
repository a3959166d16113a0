import { describe, expect, it } from 'vitest';
import { deriveNestedCollectionId } from '../../../../node/data/collections/collection-drafts.js';
import { trimDiscoveredList } from '../../../../node/jobs/outputs/fitted-list.js';
import {
  buildDiscoveredEntries,
  DISCOVERED_LIST_BYTES_MAX,
  type DiscoveredOutputList,
  discoveredDatasetId,
  readDiscoveredList,
} from '../../../../node/jobs/outputs/found.js';
import { storeRunOutputs } from '../../../../node/jobs/outputs/store-outputs.js';
import type { DiscoveredFileResult, RunOutputResult, RunResult, RunSpec } from '../../../../node/jobs/run-spec.js';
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

/** As much of an account as is asked for. */
function account(records: Record<string, object> = {}): AccountView {
  const job = { id: JOB, history: HISTORY, inputs: {}, outputs: { out: 'd1' }, outputCollections: { c: 'c1' } };
  const all: Record<string, object> = { [JOB]: job, ...records };
  const view = { get: (_type: string, id: string) => all[id], nextHid: () => 7 };
  return view as unknown as AccountView;
}

describe('what was found becomes entries', () => {
  it('of the same ids each time, with the next numbers of the history', () => {
    const list = { ...empty, datasets: [found('out/a'), { ...found('out/b'), visible: false, genomeBuild: 'hg38' }] };
    const drafts = buildDiscoveredEntries(account(), outcome, list);
    expect(drafts.map(({ type }) => type)).toEqual(['dataset.created', 'dataset.created']);
    expect(drafts[0]?.payload).toMatchObject({
      id: discoveredDatasetId(JOB, 'out/a'),
      hid: 7,
      name: 'out/a',
      job: JOB,
      made: { epoch: 2, attempt: 3 },
    });
    expect(drafts[1]?.payload).toMatchObject({ hid: 8, visible: false, genomeBuild: 'hg38' });
    expect(buildDiscoveredEntries(account(), outcome, list)).toEqual(drafts);
  });

  it('what the user changed since stays hers when the outcome comes again', () => {
    const id = discoveredDatasetId(JOB, 'out/a');
    const known = { id, hid: 4, name: 'my name', extension: 'bed', createdAt: 9, visible: false };
    const [draft] = buildDiscoveredEntries(account({ [id]: known }), outcome, { ...empty, datasets: [found('out/a')] });
    expect(draft?.payload).toMatchObject({ hid: 4, name: 'my name', extension: 'bed', createdAt: 9, visible: false });
  });

  it('many files of one dataset go into entries of their own', () => {
    const files = Array.from({ length: 130 }, (_, index) => ({
      role: 'extra' as const,
      path: `f${index}`,
      blob: blob('b'),
      size: 1,
    }));
    const drafts = buildDiscoveredEntries(account(), outcome, {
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

  it('a nested list becomes collections within each other, and an empty one is said to be empty', () => {
    const collections = {
      c: [
        { identifiers: ['s1', 'forward'], key: 'c/s1/forward' },
        { identifiers: ['s1', 'reverse'], key: 'c/s1/reverse' },
      ],
    };
    const record = { id: 'c1', collectionType: 'list:paired', hid: 5 };
    const drafts = buildDiscoveredEntries(account({ c1: record }), outcome, { ...empty, collections });
    const inner = deriveNestedCollectionId('c1', 's1');
    expect(drafts.map(({ type, payload }) => [type, payload.id])).toEqual([
      ['collection.created', inner],
      ['collection.elements', inner],
      ['collection.elements', 'c1'],
    ]);
    expect(drafts[0]?.payload).toMatchObject({ collectionType: 'paired', parent: 'c1', name: 's1' });
    expect(drafts[2]?.payload.elements).toEqual([{ identifier: 's1', kind: 'collection', id: inner }]);
    const [none] = buildDiscoveredEntries(account({ c1: record }), outcome, { ...empty, collections: { c: [] } });
    expect(none).toMatchObject({ type: 'collection.elements', payload: { id: 'c1', part: 0, elements: [] } });
  });

  it('a job that is gone, or an outcome without a list, makes nothing', () => {
    expect(buildDiscoveredEntries(account(), { ...outcome, id: 'x' }, { ...empty, datasets: [found('a')] })).toEqual(
      [],
    );
    expect(buildDiscoveredEntries(account(), outcome, undefined)).toEqual([]);
  });
});

describe('a list that is too long', () => {
  const long = (key: string, words: Partial<typeof content>) => ({ ...found(key), content: { ...content, ...words } });
  const list = {
    ...empty,
    datasets: ['a', 'b'].map((key) => long(key, { peek: 'p'.repeat(1000), metadata: { columns: 'm'.repeat(1000) } })),
  };

  it.each([
    [10_000, 1000, 1000],
    [4000, 0, 1000],
    [2000, 0, 0],
  ])('of at most %i bytes gives up first lines, then metadata: %i and %i characters are left', (max, peek, columns) => {
    const { datasets } = trimDiscoveredList(list, max);
    expect(datasets.map(({ content: one }) => [one.peek.length, String(one.metadata.columns ?? '').length])).toEqual([
      [peek, columns],
      [peek, columns],
    ]);
    expect(Buffer.byteLength(JSON.stringify({ ...list, datasets }))).toBeLessThanOrEqual(max);
  });

  it('cannot be told when not even what the datasets are fits', () => {
    expect(() => trimDiscoveredList(list, 500)).toThrow(
      /^the list of the files that the tool left is \d+ bytes long, and 500/,
    );
  });

  it('of a dataset gives up what would not fit into its entry, whatever was said of it', () => {
    const escaped = '\u0001'.repeat(1024);
    const files = Array.from({ length: 5 }, (_, index) => ({
      role: 'extra' as const,
      path: `${index}`.padEnd(4000, '\u0001'),
      blob: blob('b'),
      size: 1,
    }));
    const words = { peek: escaped.repeat(4), info: escaped, blurb: escaped, createdFrom: escaped };
    const metadata = { columns: '\u20ac'.repeat(16_000) };
    const one = { ...long('a', { ...words, metadata, files: [...content.files, ...files] }), name: escaped };
    const fitted = trimDiscoveredList({ ...empty, datasets: [one] });
    expect(fitted.datasets[0]?.content).toMatchObject({ peek: '', metadata: {}, info: escaped });
    const drafts = buildDiscoveredEntries(account(), outcome, fitted);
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

describe('a list in the blob store', () => {
  const blobs = (text: string) => ({
    async *read() {
      yield Buffer.from(text);
    },
  });
  const named = { found: { blob: blob('l'), size: 10 } };

  it('is read when it is one', async () => {
    const list = { ...empty, datasets: [found('out/a')] };
    expect(await readDiscoveredList(blobs(JSON.stringify(list)), named)).toEqual(list);
    expect(await readDiscoveredList(blobs(''), {})).toBeUndefined();
  });

  it.each(['no JSON', '{}', '{"version": 2}', JSON.stringify({ ...empty, datasets: [{ key: '' }] })])(
    '%s is refused by name',
    async (text) => {
      await expect(readDiscoveredList(blobs(text), named)).rejects.toMatchObject({ code: 'jobs/bad-outcome' });
    },
  );

  it('that is said to be huge is not read at all', async () => {
    await expect(readDiscoveredList(blobs('{}'), { found: { blob: blob('l'), size: 2 ** 40 } })).rejects.toMatchObject({
      code: 'jobs/bad-outcome',
    });
  });
});

describe('taking over what a run made', () => {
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
  } as unknown as RunSpec;
  const result = (outputs: Partial<RunOutputResult>[], more: Partial<RunResult> = {}) =>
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
      ...more,
    }) as RunResult;

  it('takes the files of declared outputs, their index and their extra files', async () => {
    const taken = await storeRunOutputs(
      deps,
      spec,
      result([
        {
          metadataFiles: [{ name: 'bam_index', file: '/run/outputs/i' }],
          extra: [{ path: 'a.png', file: '/run/outputs/x/a.png' }],
        },
      ]),
    );
    expect(taken.found).toBeUndefined();
    expect(taken.adopted.get('out')?.more?.map(({ role, path }) => [role, path])).toEqual([
      ['metadata', 'bam_index'],
      ['extra', 'a.png'],
    ]);
  });

  it('takes nothing under another name or from another place than was prepared', async () => {
    adopted.length = 0;
    const taken = await storeRunOutputs(deps, spec, result([{ name: 'other' }, { file: '/etc/passwd' }]));
    expect([taken.adopted.size, adopted]).toEqual([0, []]);
    for (const file of ['/etc/passwd', '/run/outputs/../secret', '/run/outputs-other/x']) {
      await expect(storeRunOutputs(deps, spec, result([{ extra: [{ path: 'x', file }] }]))).rejects.toThrow(
        'outside the outputs',
      );
    }
  });

  it('tells in a list what was found, what the tool called its outputs, and files beyond some forty', async () => {
    put.length = 0;
    const extra = Array.from({ length: 41 }, (_, index) => ({ path: `f${index}`, file: `/run/outputs/x/${index}` }));
    const file: DiscoveredFileResult = {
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
    const { found: list, adopted: taken } = await storeRunOutputs(
      deps,
      spec,
      result([{ extra, label: 'Mine', genomeBuild: 'hg38' }], {
        found: [file],
        elements: { c: [{ identifiers: ['part'], key: 'out/part' }] },
      }),
    );
    expect(list?.blob).toBe(blob('list'));
    expect(taken.get('out')?.more).toEqual([]);
    const told = JSON.parse(put[0] ?? '') as DiscoveredOutputList;
    expect(told.files.out).toHaveLength(41);
    expect(told.said).toEqual({ out: { name: 'Mine', genomeBuild: 'hg38' } });
    expect(told.datasets).toMatchObject([
      { key: 'out/part', name: 'part', extension: 'bed', content: { size: 3, files: [{ role: 'primary' }] } },
    ]);
    expect(told.collections).toEqual({ c: [{ identifiers: ['part'], key: 'out/part' }] });
  });

  const part: DiscoveredFileResult = {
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

  it('a dataset that was found may have thousands of extra files', async () => {
    const extra = Array.from({ length: 1500 }, (_, index) => ({ path: `f${index}`, file: `/run/outputs/x/${index}` }));
    const { found: list } = await storeRunOutputs(deps, spec, result([], { found: [{ ...part, extra }] }));
    const told = await readDiscoveredList(putList(), { found: list });
    const drafts = buildDiscoveredEntries(account(), outcome, told);
    const files = drafts.flatMap(({ payload }) => {
      expect(Buffer.byteLength(JSON.stringify(payload))).toBeLessThan(64 * 1024);
      return (payload.files ?? (payload.content as JsonObject).files) as JsonObject[];
    });
    expect(files.map(({ path }) => path)).toEqual(['', ...extra.map(({ path }) => path)]);
  });

  it('extra files whose paths would not fit into the outcome are told in the list', async () => {
    const extra = Array.from({ length: 20 }, (_, index) => ({
      path: `${index}/`.padEnd(3000, 'long/'),
      file: `/run/outputs/x/${index}`,
    }));
    const { found: list, adopted: taken } = await storeRunOutputs(deps, spec, result([{ extra }]));
    expect(taken.get('out')?.more).toEqual([]);
    expect((await readDiscoveredList(putList(), { found: list }))?.files.out).toHaveLength(20);
  });

  it('thousands of datasets with all that may be said of them are told, with less of each', async () => {
    const metadata = { columns: 'm'.repeat(16_000) };
    const many = Array.from({ length: 5000 }, (_, index) => ({
      ...part,
      key: `out/${index}`,
      peek: 'p'.repeat(4096),
      metadata,
    }));
    const { found: list } = await storeRunOutputs(deps, spec, result([], { found: many }));
    expect(list?.size).toBeLessThanOrEqual(DISCOVERED_LIST_BYTES_MAX);
    const told = await readDiscoveredList(putList(), { found: list });
    expect(told?.datasets).toHaveLength(5000);
    expect(told?.datasets[4999]?.content).toMatchObject({ peek: '', size: 3 });
  });
});
