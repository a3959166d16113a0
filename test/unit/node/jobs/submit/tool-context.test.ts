import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createToolParameterDataLookup } from '../../../../../node/jobs/submit/tool-context.js';
import { createDataTables } from '../../../../../node/toolbox/data-tables/data-tables.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../../../protocol/account/records.js';
import { blobErrors } from '../../../../../protocol/blobs/errors.js';

const HISTORY = '00000000000000b1';
const ANA = '00000000000000a1';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tool-context-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** Builds a dataset record. If `blob` is given, that blob is the dataset's content. */
function dataset(id: string, hid: number, blob?: string, overrides: Partial<DatasetRecord> = {}): DatasetRecord {
  return {
    id,
    history: HISTORY,
    hid,
    uuid: 'u',
    createdAt: 1,
    name: id,
    extension: 'txt',
    purged: false,
    metadata: {},
    applied: 1,
    writtenAt: 1,
    ...(blob === undefined
      ? {}
      : {
          content: {
            state: 'ok' as const,
            extension: 'txt',
            files: [{ role: 'primary' as const, path: '', blob, size: 1 }],
            size: 1,
            peek: '',
            blurb: '',
            info: '',
            metadata: {},
          },
        }),
    ...overrides,
  };
}

function collection(
  id: string,
  hid: number,
  collectionType: string,
  elements: [string, 'dataset' | 'collection', string][],
  overrides: Partial<CollectionRecord> = {},
): CollectionRecord {
  return {
    id,
    history: HISTORY,
    hid,
    name: id,
    collectionType,
    elements: elements.map(([identifier, kind, inner]) => ({ identifier, kind, id: inner })),
    createdAt: 1,
    applied: 1,
    writtenAt: 1,
    ...overrides,
  };
}

function createContext(datasets: DatasetRecord[], collections: CollectionRecord[] = []) {
  const account = { id: ANA, email: 'ana@example.org', username: 'ana' };
  const all: { [kind: string]: { id: string }[] } = { dataset: datasets, collection: collections, account: [account] };
  const view = {
    account: ANA,
    get: (kind: string, id: string) => all[kind]?.find((one) => one.id === id),
    list: (kind: string) => all[kind] ?? [],
    items: () => ({ datasets, collections: collections.filter(({ parent }) => parent === undefined) }),
  } as unknown as AccountView;
  const blobs = {
    path(blob: string) {
      if (blob === 'elsewhere') throw blobErrors('not-found', { blob });
      return join(folder, blob);
    },
  };
  return createToolParameterDataLookup(view, HISTORY, {
    blobs,
    tables: createDataTables({ folder: join(folder, 'tool-data') }),
  });
}

const nested = () => [
  collection('outer', 5, 'list:paired', [['s1', 'collection', 'inner']], { tags: ['name:x'] }),
  collection(
    'inner',
    5,
    'paired',
    [
      ['forward', 'dataset', 'd1'],
      ['reverse', 'dataset', 'd2'],
    ],
    { parent: 'outer' },
  ),
];

describe('the tool context', () => {
  it("provides the user and this node's data tables", () => {
    const context = createContext([]);
    expect(context.user).toEqual({ id: ANA, email: 'ana@example.org', name: 'ana' });
    expect(context.tables?.table('all_fasta')?.rows).toEqual([]);
    expect(context.tables?.table('nothing')).toBeUndefined();
  });

  it('provides a nested collection both flattened and as a tree, with its tags', () => {
    const context = createContext([dataset('d1', 1), dataset('d2', 2)], nested());
    const outer = context.collection('outer');
    expect(outer).toMatchObject({ collectionType: 'list:paired', hid: 5, tags: ['name:x'] });
    expect(outer?.elements.map(({ identifier, dataset: one }) => [identifier, one.record.id])).toEqual([
      ['forward', 'd1'],
      ['reverse', 'd2'],
    ]);
    expect(outer?.tree).toMatchObject([
      { identifier: 's1', id: 'inner', collectionType: 'paired', elements: [{ identifier: 'forward' }, {}] },
    ]);
    expect(context.collection('inner')?.tree).toBeUndefined();
  });

  it('finds a collection element by id', () => {
    const context = createContext([dataset('d1', 1), dataset('d2', 2)], nested());
    const [first] = context.collection('outer')?.tree ?? [];
    const [leaf] = first && 'elements' in first ? first.elements : [];
    expect(context.element?.(leaf?.id ?? '')).toMatchObject({ identifier: 'forward', dataset: { hid: 1 } });
    expect(context.element?.('0000000000000000')).toBeUndefined();
  });

  it('lists selectable collections, excluding nested, hidden, deleted and unpopulated ones', () => {
    const context = createContext(
      [dataset('d1', 1), dataset('d2', 2)],
      [
        ...nested(),
        collection('hidden', 6, 'list', [['a', 'dataset', 'd1']], { visible: false }),
        collection('deleted', 7, 'list', [['a', 'dataset', 'd1']], { deleted: true }),
        collection('unknown', 8, 'list', [], { discovered: true, job: 'not here yet' }),
        collection('newest', 9, 'list', [['a', 'dataset', 'd1']]),
      ],
    );
    expect(context.collections?.().map(({ id }) => id)).toEqual(['newest', 'outer']);
  });

  it("loads a collection's elements lazily and only once", () => {
    const accessed: string[] = [];
    const observed = (id: string, hid: number): DatasetRecord => ({
      ...dataset(id, hid),
      get content() {
        accessed.push(id);
        return undefined;
      },
    });
    const context = createContext([observed('d1', 1), observed('d2', 2)], nested());
    expect(context.collections?.().map(({ name }) => name)).toEqual(['outer']);
    expect(context.collection('outer')?.hid).toBe(5);
    expect(accessed).toEqual([]);
    expect(context.collections?.().map(({ elements }) => elements.length)).toEqual([2]);
    expect(accessed).toEqual(['d1', 'd2']);
    expect(context.collection('outer')?.elements[0]?.dataset.hid).toBe(1);
    expect(context.collection('outer')?.tree).toHaveLength(1);
    expect(accessed).toEqual(['d1', 'd2']);
  });

  it('reloads a collection whose record was replaced', () => {
    const collections = [collection('list', 5, 'list', [['a', 'dataset', 'd1']])];
    const context = createContext([dataset('d1', 1), dataset('d2', 2)], collections);
    expect(context.collection('list')?.elements.map(({ identifier }) => identifier)).toEqual(['a']);
    collections[0] = collection('list', 5, 'list', [['b', 'dataset', 'd2']]);
    expect(context.collection('list')?.elements.map(({ identifier }) => identifier)).toEqual(['b']);
  });

  it('does not loop on a collection that contains itself', () => {
    const context = createContext([], [collection('self', 1, 'list:list', [['me', 'collection', 'self']])]);
    expect(context.collection('self')?.elements).toEqual([]);
  });
});

describe('lines of a dataset', () => {
  it('are returned without line endings', () => {
    writeFileSync(join(folder, 'text'), 'a\tb\r\nc\td\n\nlast');
    expect(createContext([dataset('d1', 1, 'text')]).lines?.('d1')).toEqual(['a\tb', 'c\td', '', 'last']);
  });

  it('are limited to the first complete lines of a large file', () => {
    const line = 'x'.repeat(999);
    writeFileSync(join(folder, 'long'), `${line}\n`.repeat(3000));
    const lines = createContext([dataset('d1', 1, 'long')]).lines?.('d1') ?? [];
    expect(lines.length).toBe(Math.floor((1024 * 1024) / 1000));
    expect(new Set(lines)).toEqual(new Set([line]));
  });

  it.each([
    ['binary content', 'binary'],
    ['content on another node', 'elsewhere'],
    ['a dataset without content', undefined],
  ])('are unavailable for %s', (_, blob) => {
    writeFileSync(join(folder, 'binary'), Buffer.from([1, 0, 2]));
    expect(createContext([dataset('d1', 1, blob)]).lines?.('d1')).toBeUndefined();
  });

  it('are unavailable for a purged dataset', () => {
    writeFileSync(join(folder, 'text'), 'secret\n');
    expect(createContext([dataset('d1', 1, 'text', { purged: true })]).lines?.('d1')).toBeUndefined();
  });
});
