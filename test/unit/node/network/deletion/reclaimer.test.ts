/** Early deletion on a standalone node, with a real log and blob store. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { listUnloggedBlobs } from '../../../../../node/data/bulk/unlogged-blobs.js';
import { NODE_DATABASE_NAMESPACES } from '../../../../../node/namespaces.js';
import { ReclaimJudge } from '../../../../../node/network/deletion/reclaim-judge.js';
import { PURGE_SETTLE_MS, SpaceReclaimer } from '../../../../../node/network/deletion/reclaimer.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import type { BlobRef, BlobStore, EarlyBlobRemover } from '../../../../../protocol/blobs/blob.js';
import { DAY_MS } from '../../../../../protocol/deletion/decision.js';
import { BlobUseReader } from '../../../../../protocol/log/blob-uses.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { BlobFixture, generateTestBytes, putTestBlob } from '../../../../fixtures/protocol/blobs/fixture.js';
import {
  datasetCreated,
  historyCreated,
  type ManualClock,
  manualClock,
  openTestLog,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';

const [ADA, BEN] = [toHexEntityId(1), toHexEntityId(2)] as [string, string];
const BYTES = generateTestBytes(5000);

let clock: ManualClock;
let test: TestLog;
let fixture: BlobFixture;
let blobs: BlobStore;
let file: BlobRef;
/** Runs where the reclaimer waits for large changes, which is after its verdict. */
let meanwhile: () => Promise<unknown>;

beforeEach(async () => {
  clock = manualClock();
  test = await openTestLog({ clock });
  fixture = await BlobFixture.create();
  fixture.clock = clock;
  blobs = await fixture.open();
  meanwhile = async () => {};
  for (const account of [ADA, BEN]) await append(account, historyCreated());
  file = await putTestBlob(blobs, BYTES);
});

afterEach(async () => {
  await removeTestLogs();
  await fixture.remove();
});

async function append(account: string, draft: DraftLogEntry): Promise<void> {
  clock.ms += 100;
  await test.log.append(account, () => [draft]);
  clock.ms += 100;
}

function refer(account: string, number: number, more: object = {}): Promise<void> {
  const files = [{ role: 'primary', path: '', ...file }];
  const content = {
    state: 'ok',
    extension: 'txt',
    files,
    size: file.size,
    peek: '',
    blurb: '',
    info: '',
    metadata: {},
  };
  return append(account, datasetCreated(toHexEntityId(number), 1, { content, ...more }));
}

const purge = (account: string, number: number) =>
  append(account, { type: 'dataset.purged', payload: { id: toHexEntityId(number) } });

async function referAndPurge(): Promise<void> {
  await refer(ADA, 10);
  await purge(ADA, 10);
}

function createJudge(isImporting = false): ReclaimJudge {
  const remover = blobs.earlyRemover as EarlyBlobRemover;
  return new ReclaimJudge(
    {
      ...{ log: test.log, uses: new BlobUseReader(test.store), remover, clock },
      isServed: () => true,
      isMember: () => false,
      askNetwork: () => Promise.reject(new Error('a standalone node asks nobody')),
      isPaused: () => false,
      isImporting: () => isImporting,
      busySince: () => undefined,
    },
    { graceMs: 30 * DAY_MS },
  );
}

async function reclaim({ isDryRun = false, isImporting = false } = {}) {
  clock.ms += PURGE_SETTLE_MS;
  const [remover, judge] = [blobs.earlyRemover as EarlyBlobRemover, createJudge(isImporting)];
  const { deleted, waiting, stillUsed } = await new SpaceReclaimer({
    ...{ blobs, remover, judge, clock, logger: silentLogger },
    residue: { noteDeletion: async () => {} },
    whenChangesWritten: async () => void (await meanwhile()),
    listUnloggedBlobs: () => listUnloggedBlobs(test.store),
    release: async () => {},
  }).run({ isDryRun, wantsReports: true, signal: new AbortController().signal, onProgress: () => {} });
  const causes = waiting.map(({ cause }) => cause);
  return { deleted: deleted.bytes, causes, stillUsed: stillUsed.objects, isStored: blobs.has(file.blob) };
}

it('deletes a purged file, but not in a dry run', async () => {
  await referAndPurge();
  expect(await reclaim({ isDryRun: true })).toMatchObject({ deleted: 0, causes: ['grace-period'], isStored: true });
  expect(await reclaim()).toMatchObject({ deleted: file.size, causes: [], isStored: false });
});

it("names an hour for a purged intermediate's file, unless ordinary data had it too", async () => {
  const getWaitHours = async () => {
    const pass = { signal: new AbortController().signal, problem: null };
    const [judged] = await createJudge().judge(await Array.fromAsync(blobs.list()), pass);
    return Math.round(((judged?.wait?.until ?? 0) - clock.ms) / 3_600_000);
  };
  await refer(ADA, 11, { intermediateOf: toHexEntityId(30) });
  await purge(ADA, 11);
  expect(await getWaitHours()).toBe(1);
  await referAndPurge();
  expect(await getWaitHours()).toBe(30 * 24);
});

it('keeps a file until every account has purged it', async () => {
  await refer(BEN, 20);
  await referAndPurge();
  expect(await reclaim()).toEqual({ deleted: 0, causes: [], stillUsed: 1, isStored: true });
  await purge(BEN, 20);
  expect(await reclaim()).toMatchObject({ isStored: false });
});

it('keeps a file that was never referenced, or whose reference ended without a purge', async () => {
  expect(await reclaim()).toMatchObject({ causes: ['not-purged'], isStored: true });
  const id = toHexEntityId(30);
  await append(ADA, {
    type: 'genome_build.created',
    payload: { id, key: 'mine', name: 'Mine', createdAt: 1, chromosomes: 1, lengths: { ...file } },
  });
  await append(ADA, { type: 'genome_build.deleted', payload: { id } });
  expect((await test.log.needs.of(file.blob)).endedAt).toBeDefined();
  expect(await reclaim()).toMatchObject({ causes: ['not-purged'], isStored: true });
});

it('keeps a file that is stored again within a second of its first upload, until that is purged too', async () => {
  await referAndPurge();
  await putTestBlob(blobs, BYTES);
  expect(await reclaim()).toMatchObject({ causes: ['received-since'], isStored: true });
  await refer(BEN, 20);
  await purge(BEN, 20);
  expect(await reclaim()).toMatchObject({ isStored: false });
});

it.each([
  ['referenced', () => refer(BEN, 20)],
  ['confirmed', () => blobs.keep([file.blob])],
])('keeps a file that is %s after the verdict', async (_how, event) => {
  await referAndPurge();
  meanwhile = event;
  expect(await reclaim()).toMatchObject({ deleted: 0, isStored: true });
});

it('keeps a file that the unwritten part of a large change names', async () => {
  await referAndPurge();
  const slice = { ns: NODE_DATABASE_NAMESPACES.changes, key: `${BEN}/change/1` };
  await test.store.commit([{ ...slice, value: JSON.stringify([{ payload: { content: { files: [file] } } }]) }]);
  for (const isDryRun of [true, false])
    expect(await reclaim({ isDryRun })).toMatchObject({ causes: ['large-change'], isStored: true });
});

it('names an import, and a backup that begins before or after the verdict', async () => {
  await referAndPurge();
  expect(await reclaim({ isImporting: true })).toMatchObject({ causes: ['import'], isStored: true });
  meanwhile = async () => blobs.holdAll?.();
  for (const isDryRun of [false, true])
    expect(await reclaim({ isDryRun })).toMatchObject({ causes: ['backup'], isStored: true });
});
