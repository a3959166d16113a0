/** Tests the batched rebuild of an account: its result, its interruptions, and what others see meanwhile. */
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../../protocol/account/kind.js';
import { deleteAccountLog } from '../../../../protocol/erasure/log-rows.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { ACCOUNT_LOG_DB_NAMESPACES as NS } from '../../../../protocol/log/namespaces.js';
import { RebuildWriteBuffer } from '../../../../protocol/log/rebuild-buffer.js';
import { type AccountRebuildStatus, formatAccountRebuilds } from '../../../../protocol/log/rebuild-monitor.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from '../../../../protocol/log/reduce.js';
import { type AccountLogDeps, openAccountLog } from '../../../../protocol/log/store-account-log.js';
import { viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { ServiceLifecycleManager } from '../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { type KeyValueWriteOp, parseStoredJson } from '../../../../protocol/runtime/store/store.js';
import { generateAccountLogEntries } from '../../../bench/open/entries.js';
import {
  ACCOUNT,
  collect,
  createFakeAuthenticator,
  datasetCreated,
  HISTORY,
  historyCreated,
  historyRenamed,
  jobEnded,
  jobSubmitted,
  manualClock,
  singleFileContent,
  TestLeases,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { readDerivedRows, rebuildInOnePiece } from '../../../fixtures/protocol/log/whole-rebuild.js';
import { MemoryStore, MemoryStoreRows } from '../../../support/memory-store.js';

const UPGRADE_MS = 1_770_000_000_000;
const OLD_REDUCER = ACCOUNT_LOG_REDUCER_VERSION - 2;
const [JOB, OUTPUT, LOST, OBSOLETE, OUTER, INNER] = [1, 2, 3, 4, 5, 6].map(toHexEntityId) as [
  string,
  string,
  string,
  string,
  string,
  string,
];
const blob = (letter: string) => `bafkr4i${letter.repeat(52)}`;

/** A store that shows each commit to `onCommit` first. */
class WatchedStore extends MemoryStore {
  onCommit: (ops: readonly KeyValueWriteOp[]) => void = () => {};

  override commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
    this.onCommit(ops);
    return super.commit(ops);
  }
}

function openLog(store: MemoryStore, more: Partial<AccountLogDeps> = {}): Promise<AccountLog> {
  const deps = {
    store,
    clock: manualClock(UPGRADE_MS),
    random: systemRandom,
    log: silentLogger,
    secrets: undefined,
    releaseGate: undefined,
  };
  const trust = createFakeAuthenticator('node');
  return openAccountLog(
    { ...deps, trust, leases: new TestLeases('node'), isErased: () => false, ...more },
    { folder: '' },
  );
}

async function openCopy(rows: MemoryStoreRows, more: Partial<AccountLogDeps> = {}) {
  const copy = rows.copy();
  const store = new WatchedStore(copy);
  const log = await openLog(store, more);
  onTestFinished(() => log.stop?.());
  return { rows: copy, store, log };
}

function collectionOf(id: string, elements: [kind: string, id: string][], parent?: string): DraftLogEntry {
  const listed = elements.map(([kind, id], index) => ({ identifier: `${index}`, kind, id }));
  const fields = { history: HISTORY, hid: 9, name: 'list', collectionType: 'list', createdAt: 1 };
  return { type: 'collection.created', payload: { id, ...fields, elements: listed, ...(parent && { parent }) } };
}

/** Returns the rows of an account that needs several commits, as another reducer version might have stored them. */
async function createOldAccount(): Promise<MemoryStoreRows> {
  const rows = new MemoryStoreRows();
  const store = new MemoryStore(rows);
  const clock = manualClock();
  const generated = [...generateAccountLogEntries(ACCOUNT, { seed: 1, entries: 2200 })];
  const datasets = generated.filter(({ type }) => type === 'dataset.created').map(({ payload }) => String(payload.id));
  const sessions: DraftLogEntry[][] = [
    [
      historyCreated(),
      // The outer collection comes first and the two form a cycle. One element changes last, in another history.
      collectionOf(OUTER, [['collection', INNER]]),
      collectionOf(
        INNER,
        [
          ['dataset', OUTPUT],
          ['dataset', datasets[0] as string],
          ['collection', OUTER],
        ],
        OUTER,
      ),
      datasetCreated(OUTPUT, 1, { job: JOB, output: 'out' }),
      datasetCreated(LOST, 2, { content: singleFileContent(blob('l')) }),
      { type: 'history.updated', payload: { id: HISTORY, published: true } },
      ...generated,
    ],
    [
      jobSubmitted(JOB, OUTPUT),
      jobEnded(JOB, { outputs: { out: singleFileContent(blob('n')) } }),
      { type: 'dataset.updated', payload: { id: toHexEntityId(99), name: 'never created' } },
      ...datasets.slice(0, 300).map((id) => ({ type: 'dataset.purged', payload: { id } })),
    ],
  ];
  for (const drafts of sessions) {
    const log = await openLog(store, { clock });
    while (drafts.length > 0) {
      clock.ms += 1000;
      await log.append(ACCOUNT, () => drafts.splice(0, 100));
    }
    await log.stop?.();
  }
  const text = (ns: string, key: string) => Buffer.from(rows.get(ns, key) ?? []).toString();
  const key = (name: string) => `${ACCOUNT}/${name}`;
  const reference = (letter: string, id: string) => ({ ns: NS.blob, key: `${blob(letter)}/${key(`dataset/${id}`)}` });
  const lost = text(NS.record, key(`dataset/${LOST}`));
  const row = { ...JSON.parse(text(NS.account, ACCOUNT)), reducer: OLD_REDUCER };
  rows.apply([
    { ns: NS.account, key: ACCOUNT, value: JSON.stringify(row) },
    // That version read another file from the job's outcome, missed one dataset, and made one that this version does not.
    { ns: NS.record, key: key(`job/${JOB}`), value: text(NS.record, key(`job/${JOB}`)).replace(blob('n'), blob('o')) },
    { ...reference('o', OUTPUT), value: '' },
    { ...reference('n', OUTPUT), delete: true },
    { ns: NS.record, key: key(`dataset/${LOST}`), delete: true },
    { ...reference('l', LOST), delete: true },
    {
      ns: NS.record,
      key: key(`dataset/${OBSOLETE}`),
      value: lost.replaceAll(LOST, OBSOLETE).replace(blob('l'), blob('x')),
    },
    { ...reference('x', OBSOLETE), value: '' },
    ...rows.range(NS.listed, {}).map(([key]) => ({ ns: NS.listed, key, delete: true as const })),
  ]);
  return rows;
}

let old: MemoryStoreRows;
let expected: Awaited<ReturnType<typeof readDerivedRows>>;
/** What a crash or a power cut can leave: the disk before the rebuild, and early and late in each of its steps. */
let interrupted: MemoryStoreRows[];
const commitSizes: number[] = [];
let rebuilt: MemoryStoreRows;

const readReducer = (rows: MemoryStoreRows) =>
  parseStoredJson<{ reducer: number }>(rows.get(NS.account, ACCOUNT))?.reducer;
const listRebuildRows = (rows: MemoryStoreRows) =>
  rows.range(NS.changed, {}).filter(([key]) => key.includes('/rebuild/'));

/** Replaces the change times that rebuilds have given, which depend on when they were interrupted. */
function withoutRebuildTimes(derived: object): unknown {
  return JSON.parse(JSON.stringify(derived).replace(/17700000000\d\d/g, '0'));
}

const readStep = (rows: MemoryStoreRows) =>
  parseStoredJson<{ step: string }>(rows.get(NS.changed, `${ACCOUNT}/rebuild/checkpoint`))?.step;

/** Rebuilds the account with a commit after every batch, as any batch of a larger account may have. */
async function recordCrashes(): Promise<MemoryStoreRows[]> {
  const rows = old.copy();
  const store = new WatchedStore(rows);
  const log = await openLog(store);
  const disks: MemoryStoreRows[] = [];
  store.onCommit = () => disks.push(rows.copy());
  const isFull = vi.spyOn(RebuildWriteBuffer.prototype, 'isFull', 'get').mockReturnValue(true);
  await log.view(ACCOUNT).finally(() => isFull.mockRestore());
  await log.stop?.();
  const steps = disks.map(readStep);
  return disks.filter((_, at) => steps[at] !== steps[at - 1] || steps[at] !== steps[at + 1]);
}

beforeAll(async () => {
  old = await createOldAccount();
  const whole = new MemoryStore(old.copy());
  await rebuildInOnePiece(whole, UPGRADE_MS);
  expected = await readDerivedRows(whole);
  rebuilt = old.copy();
  const store = new WatchedStore(rebuilt);
  const log = await openLog(store);
  store.onCommit = (ops) => commitSizes.push(ops.length);
  await log.view(ACCOUNT);
  await log.stop?.();
  interrupted = await recordCrashes();
});

it('gives the rows of a rebuild in one piece, in commits of limited size', async () => {
  expect(await readDerivedRows(new MemoryStore(rebuilt))).toEqual(expected);
  expect(expected[NS.blob]?.[`${blob('o')}/${ACCOUNT}/dataset/${OUTPUT}`]).toBe(String(UPGRADE_MS));
  expect(commitSizes.length).toBeGreaterThan(3);
  expect(Math.max(...commitSizes)).toBeLessThan(1400);
});

it('rebuilds a small account with one commit, which has none of its own rows', async () => {
  const { rows, log } = await openCopy(new MemoryStoreRows());
  await log.append(ACCOUNT, () => [historyCreated(), historyRenamed('new')]);
  rows.apply([{ ns: NS.account, key: ACCOUNT, delete: true }]);
  const again = await openCopy(rows);
  const commits: string[] = [];
  again.store.onCommit = (ops) => commits.push(ops.map(({ key }) => key).join());
  expect((await again.log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('new');
  expect(commits).toHaveLength(1);
  expect(commits[0]).not.toMatch(/rebuild\/(record|order)/);
});

describe('after a crash in any step', () => {
  it('continues where it was, and gives the same result', async () => {
    expect(interrupted.map(readStep)).toEqual(expect.arrayContaining(['replay', 'survey', 'switch', 'index']));
    const commits: number[] = [];
    for (const disk of interrupted.slice(1)) {
      const { store, log } = await openCopy(disk);
      let count = 0;
      store.onCommit = () => count++;
      // A query for a file that only the new version finds must wait for the rebuild.
      expect((await log.needs.of(blob('l'))).neededBy).toEqual(new Set([ACCOUNT]));
      expect(withoutRebuildTimes(await readDerivedRows(store))).toEqual(withoutRebuildTimes(expected));
      commits.push(count);
    }
    expect(commits.at(-1)).toBeLessThanOrEqual(2);
  });

  it('has either left the old view untouched, or marked it as outdated for every version', async () => {
    const listView = (rows: MemoryStoreRows) =>
      [NS.account, NS.record, NS.outline, NS.blob, NS.listed, NS.changed].map((ns) =>
        rows.range(ns, {}).flatMap(([key, bytes]) => (key.includes('/rebuild/') ? [] : `${key} ${Buffer.from(bytes)}`)),
      );
    expect(new Set(interrupted.map(readReducer))).toEqual(new Set([OLD_REDUCER, 0]));
    for (const disk of interrupted)
      if (readReducer(disk) === OLD_REDUCER) expect(listView(disk)).toEqual(listView(old));
  });

  it('lets an older version rebuild the account, or erase it, without a trace of the attempt', async () => {
    for (const disk of interrupted.slice(1)) {
      const older = new MemoryStore(disk.copy());
      await rebuildInOnePiece(older, UPGRADE_MS);
      expect(withoutRebuildTimes(await readDerivedRows(older))).toEqual(withoutRebuildTimes(expected));
      const erased = disk.copy();
      expect(listRebuildRows(erased)).not.toEqual([]);
      await deleteAccountLog(new MemoryStore(erased), ACCOUNT);
      expect(listRebuildRows(erased)).toEqual([]);
    }
  });
});

it('starts again if the older version has written to the account in between', async () => {
  const disk = (interrupted.findLast((one) => readReducer(one) === OLD_REDUCER) as MemoryStoreRows).copy();
  const setReducer = (rows: MemoryStoreRows, reducer: number) => {
    const row = parseStoredJson<object>(rows.get(NS.account, ACCOUNT));
    rows.apply([{ ns: NS.account, key: ACCOUNT, value: JSON.stringify({ ...row, reducer }) }]);
  };
  setReducer(disk, ACCOUNT_LOG_REDUCER_VERSION);
  // The new segment sorts before the entries that were replayed.
  const leases = Object.assign(new TestLeases('node'), { epoch: 0 });
  const older = await openCopy(disk, { leases, clock: manualClock(UPGRADE_MS - 1000) });
  await older.log.append(ACCOUNT, () => [historyRenamed('meanwhile')]);
  setReducer(older.rows, OLD_REDUCER);
  const whole = new MemoryStore(older.rows.copy());
  await rebuildInOnePiece(whole, UPGRADE_MS);
  const { store, log } = await openCopy(older.rows);
  expect((await log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('meanwhile');
  expect(await readDerivedRows(store)).toEqual(await readDerivedRows(whole));
});

it('leaves the old view as it is if an entry is damaged, also one that it had replayed before a crash', async () => {
  const disk = (interrupted[1] as MemoryStoreRows).copy();
  disk.apply([{ ns: NS.entry, key: disk.range(NS.entry, {})[3]?.[0] as string, delete: true }]);
  const { rows, log } = await openCopy(disk);
  await expect(log.view(ACCOUNT)).rejects.toMatchObject({ code: 'log/corrupt' });
  expect(readReducer(rows)).toBe(OLD_REDUCER);
});

it('serves the whole account if the disk fills up, keeps files, and finishes once there is space', async () => {
  const whole = viewToCanonicalJson(await (await openCopy(rebuilt)).log.view(ACCOUNT));
  for (const disk of [interrupted[0], interrupted.find((one) => readStep(one) === 'switch')] as MemoryStoreRows[]) {
    const { rows, store, log } = await openCopy(disk);
    store.failure = new Error('the disk is full');
    expect(viewToCanonicalJson(await log.view(ACCOUNT))).toBe(whole);
    await expect(log.needs.of(blob('l'))).rejects.toMatchObject({ code: 'log/not-folded' });
    store.failure = undefined;
    await log.append(ACCOUNT, () => [historyRenamed('with space')]);
    expect((await log.needs.of(blob('l'))).neededBy).toEqual(new Set([ACCOUNT]));
    expect(listRebuildRows(rows)).toEqual([]);
  }
});

it('writes nothing more once the account is erased', async () => {
  let commits = 0;
  const { store, log } = await openCopy(old, { isErased: () => commits > 0 });
  store.onCommit = () => commits++;
  expect([...(await log.view(ACCOUNT)).list('history')]).toEqual([]);
  expect(commits).toBe(1);
});

it('does not delay the stop of a service that waits for it', async () => {
  const { rows, store, log } = await openCopy(old);
  const lifecycle = new ServiceLifecycleManager({ log: silentLogger });
  lifecycle.add('account log', log);
  lifecycle.add('reader', { stop: () => reading.then(() => {}) });
  await lifecycle.start();
  store.onCommit = () => void lifecycle.stop();
  const reading = log.view(ACCOUNT).catch((error: unknown) => error);
  expect(await reading).toMatchObject({ code: 'log/stopped' });
  expect(readReducer(rows)).toBe(OLD_REDUCER);
});

it('shows its progress, and lists shared items only when it has finished', async () => {
  const clock = manualClock(UPGRADE_MS);
  const logged: object[] = [];
  const { store, log } = await openCopy(old, { clock, log: { ...silentLogger, info: (data) => logged.push(data) } });
  const shown: AccountRebuildStatus[] = [];
  store.onCommit = () => {
    clock.ms += 10_000;
    shown.push(log.rebuilds?.status() as AccountRebuildStatus);
  };
  expect(await collect(log.listedFor(PUBLISHED_RECORDS_INDEX_KEY, 'history'))).toMatchObject([{ id: HISTORY }]);
  const percents = shown.map(({ running }) => running[0]?.percent ?? -1);
  expect(percents).toEqual(percents.toSorted((a, b) => a - b));
  expect(new Set(percents).size).toBeGreaterThan(3);
  expect(formatAccountRebuilds(shown[0] as AccountRebuildStatus)).toContain(
    `1 account left; ${ACCOUNT} at ${percents[0]}%`,
  );
  expect(logged).toContainEqual({ account: ACCOUNT, percent: expect.any(Number), accountsLeft: 1 });
  expect(log.rebuilds?.status()).toBeUndefined();
});
