import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import type { ComputedDatasetState } from '../../../../../node/data/datasets/item-info.js';
import {
  applyPeekCorrections,
  hasOutdatedMetadata,
  repairMetadata,
} from '../../../../../node/data/datasets/outdated-metadata.js';
import {
  DatasetPeeks,
  type PeekRequest,
  type RemotePeekSource,
  toPeekRequest,
} from '../../../../../node/data/datasets/peeks.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { RemotePeekClient, servePeeks } from '../../../../../node/network/sharing/remote-peeks.js';
import { getPrimaryFile, logEntrySchemas } from '../../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import { withoutDraftPeeks, withoutPeek } from '../../../../../protocol/account/peeks.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import { hashSmallBlob } from '../../../../../protocol/blobs/manifest.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const BYTES = Buffer.from('secret\n');
const file = { id: hashSmallBlob(BYTES).blob, size: BYTES.length };
const REQUEST: PeekRequest = { account: 'ada', dataset: 'one', original: undefined, file, extension: 'txt' };
const datatypes = createDatatypes();

function setUp(local: Buffer | undefined, remote?: RemotePeekSource) {
  const clock = new ManualClock();
  const read = vi.fn(async function* () {
    if (local) yield local;
  });
  const blobs = { has: (id: string) => local !== undefined && id === file.id, read };
  const peeks = new DatasetPeeks({ blobs, links: undefined, datatypes, findRemote: () => remote, clock });
  const load = async (change: Partial<PeekRequest> = {}) =>
    (await peeks.createLoader('response')([{ ...REQUEST, ...change }]))[0];
  return { clock, read, peeks, load };
}

describe('the log', () => {
  const content = { extension: 'txt', peek: 'secret file' };

  const drafts: DraftLogEntry[] = [
    { type: 'dataset.created', payload: { content } },
    { type: 'dataset.created', payload: { guarded: { content } } },
    { type: 'dataset.updated', payload: { inspected: content } },
    { type: 'job.outcome', payload: { outputs: { a: content, b: content } } },
    { type: 'library.edited', payload: { inspected: content } },
  ];

  it('has no other type of entry with a peek', () => {
    const withPeek = Object.entries(logEntrySchemas).filter(([, schema]) =>
      JSON.stringify(z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })).includes('"peek"'),
    );
    expect(new Set(withPeek.map(([type]) => type))).toEqual(new Set(drafts.map(({ type }) => type)));
  });

  it.each(drafts)('omits the peek of $type', (draft) => {
    expect(JSON.stringify(withoutDraftPeeks(draft))).toBe(JSON.stringify(draft).replaceAll(content.peek, ''));
  });

  it.each(['null', 'bam file'])('retains the peek "%s"', (peek) => {
    expect(withoutPeek({ extension: 'bam', peek }).peek).toBe(peek);
  });

  it('gets the blurb of a copy that only its peek corrects', () => {
    const old = {
      blurb: '2 regions',
      peek: 'track name=a\nc\t1\t2',
      metadata: { columns: 3, data_lines: 2, comment_lines: 0 },
    };
    expect(applyPeekCorrections('bed', old).blurb).toBe('1 region 3 columns, 1 comments');
  });

  it('still shows that the header of a copied table was misread', () => {
    const detected = {
      columns: 1,
      column_names: ['#id'],
      column_types: ['str'],
      comment_lines: 1,
      data_lines: 2,
      delimiter: '\t',
    };
    const copy = withoutPeek(
      applyPeekCorrections('tsv', { blurb: '', peek: '#id\na\nb', metadata: { ...detected, column_names: ['a'] } }),
    );
    expect(hasOutdatedMetadata('tsv', copy)).toBe(true);
    expect(hasOutdatedMetadata('tsv', { ...copy, metadata: { ...copy.metadata, comment_lines: 1 } })).toBe(true);
    expect(repairMetadata('tsv', copy, detected)).toEqual(detected);
  });
});

describe('a computed peek', () => {
  it.each<DraftLogEntry>([
    { type: 'dataset.purged', payload: { id: 'one' } },
    { type: 'library.edited', payload: { id: 'one', purged: true } },
  ])('is cached until an erasure or a purge by $type, even one during the read', async (purge) => {
    const { peeks, read, load } = setUp(BYTES);
    expect([await load(), await load(), read.mock.calls.length]).toEqual(['secret', 'secret', 1]);
    peeks.clear();
    await Promise.all([load(), peeks.forgetPurged([purge])]);
    await load();
    expect(read).toHaveBeenCalledTimes(3);
  });

  it('follows a change of datatype, and needs no file for a binary one', async () => {
    const { read, load } = setUp(BYTES);
    expect([await load(), await load({ extension: 'bam' }), read.mock.calls.length]).toEqual(['secret', 'bam file', 1]);
  });

  it('comes from another holder if the local file is damaged', async () => {
    const { load } = setUp(Buffer.from('broken\n'), { ask: async () => {}, readFirstChunk: async () => BYTES });
    expect(await load()).toBe('secret');
  });

  it('delays one batch of one response if the holders are silent, and is tried again later', async () => {
    const ask = vi.fn(async () => {}).mockReturnValueOnce(new Promise(() => {}));
    const { clock, peeks, load } = setUp(undefined, { ask, readFirstChunk: async () => BYTES });
    const loadBatch = peeks.createLoader('response');
    const first = loadBatch([REQUEST]);
    await vi.waitFor(() => expect(ask).toHaveBeenCalled());
    clock.advance(5000);
    expect([await first, await loadBatch([{ ...REQUEST, dataset: 'two' }]), await load()]).toEqual([[''], [''], '']);
    clock.advance(20_000);
    expect(await load()).toBe('secret');
  });

  it('still comes from a local file after the holders of another were silent', async () => {
    const ask = vi.fn(() => new Promise<void>(() => {}));
    const { clock, peeks } = setUp(BYTES, { ask, readFirstChunk: async () => undefined });
    const loadBatch = peeks.createLoader('response');
    const first = loadBatch([{ ...REQUEST, dataset: 'two', file: { id: 'elsewhere', size: 1 } }]);
    await vi.waitFor(() => expect(ask).toHaveBeenCalled());
    clock.advance(5000);
    expect([await first, await loadBatch([REQUEST])]).toEqual([[''], ['secret']]);
  });

  it('is not requested for a purged dataset', () => {
    const content = { peek: '', files: [{ role: 'primary', blob: file.id, size: file.size }] };
    const dataset = { id: 'one', record: {}, extension: 'txt', content } as ComputedDatasetState;
    expect([false, true].map((purged) => toPeekRequest('ada', { ...dataset, purged }))).toEqual([REQUEST, undefined]);
  });
});

it.each([true, false])('a peer gets only the peeks of files that it may have (permitted: %s)', async (isPermitted) => {
  const content = { files: [], linked: { node: 'n', nodeName: 'N', uri: 'gxfiles://runs/a', size: 1, changedAt: 1 } };
  const deps = {
    accountLog: {
      ownerOf: async () => 'ada',
      view: async () => ({ get: () => ({ content }) }) as unknown as AccountView,
    },
    blobs: { size: (id: string) => (id === file.id ? file.size : undefined) },
    peeks: { readLocal: async () => 'secret' },
    mayHaveBlob: async () => isPermitted,
    mayHaveLog: async () => isPermitted,
    clock: new ManualClock(),
  };
  const linkedBy = ['one'];
  const queries = [
    { file: file.id },
    { file: String(getPrimaryFile(content)?.id), linkedBy },
    { file: 'other', linkedBy },
  ];
  const peek = isPermitted ? 'secret' : null;
  expect(
    await servePeeks(
      deps,
      queries.map((one) => ({ ...one, extension: 'txt' })),
    ),
  ).toEqual([peek, peek, null]);
});

it('asks a busy home for the rest, and a permitted former home for what that lacks', async () => {
  const remote = new RemotePeekClient({
    accountLog: { writingNodes: async () => ['home', 'down', 'excluded', 'former'] },
    mayPlace: (_account, peer) => peer !== 'excluded',
    isReachable: (peer) => peer !== 'down',
    call: async (peer, [first]) => [peer === 'home' && first?.file === 'b' ? null : `${first?.file} from ${peer}`],
    readFirstChunk: async () => undefined,
    clock: new ManualClock(),
    logger: silentLogger,
  });
  const load = setUp(undefined, remote).peeks.createLoader('response');
  const requests = ['a', 'b', 'c'].map((id) => ({ ...REQUEST, dataset: id, file: { id, size: 1 } }));
  expect(await load(requests)).toEqual(['a from home', 'b from former', 'c from home']);
});
