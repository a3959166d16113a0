import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { findInventoryOrderError, signReceipt } from '../../../../../coordinator/drains/receipts.js';
import { HeldAccountLeases } from '../../../../../node/accounts/held-leases.js';
import type { UnderReplicatedDataSummary } from '../../../../../node/network/drain/handover.js';
import {
  listDrainInventory,
  paginateInventory,
  SendInventoryDrainStep,
} from '../../../../../node/network/drain/inventory.js';
import { JobsDrainStep } from '../../../../../node/network/drain/jobs.js';
import { DrainLeftoverGuard } from '../../../../../node/network/drain/leftovers/guard.js';
import { summarizeLinkedInPlaceFiles } from '../../../../../node/network/drain/linked-files.js';
import { waitUntilPagesStopPolling } from '../../../../../node/network/drain/quiet.js';
import {
  formatDrainReceiptSummary,
  ObtainReceiptDrainStep,
  verifyOwnDrainReceipt,
} from '../../../../../node/network/drain/receipt.js';
import { DRAIN_RECEIPT_FILE, DrainReceiptFile } from '../../../../../node/network/drain/receipt-file.js';
import type { NodeDrainStepContext, RemainingDrainWork } from '../../../../../node/network/drain/step.js';
import { AwaitUserUploadsDrainStep } from '../../../../../node/network/drain/uploads.js';
import { ACCOUNT_ARRIVAL_WAIT_MS, AccountHomeManager } from '../../../../../node/network/homes/homes.js';
import { UnmergedAccountLogEntryTracker } from '../../../../../node/network/homes/unmerged.js';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { DrainAndAccountMoveClient } from '../../../../../node/peers/handover-client.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import type { BlobStore } from '../../../../../protocol/blobs/blob.js';
import {
  type DrainInventoryComparisonResponse,
  type DrainInventoryItem,
  LONG_ACCOUNT_LOG_ENTRIES_MIN,
  nodeDrainCalls,
  OUTDATED_DRAIN_RECEIPT_FILE,
  toInventoryMerkleLeaf,
} from '../../../../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../../../../protocol/calls/handover-errors.js';
import { openAccountLog } from '../../../../../protocol/log/store-account-log.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../../protocol/runtime/random.js';
import { ProgressRateMeter } from '../../../../../protocol/runtime/rate-meter.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { defineRpcHandler, serveCalls } from '../../../../../protocol/wire/rpc.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  CrashableStore,
  collectAsyncItems,
  computeInventoryRoot,
  constantRandom,
  createLeftoverFinders,
  createSmallDrainFixture,
  DRAINING_NODE_ID,
  FakeHolder,
  FakeJobs,
  FakeUploads,
  HOUR_MS,
} from '../../../../fixtures/node/network/drain/fixture.js';
import {
  createFakeAuthenticator,
  datasetCreated,
  HISTORY,
  historyCreated,
  leaseToken,
  openTestLog,
  removeTestLogs,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryNetwork } from '../../../../support/memory-streams.js';
import { isNeverErased } from '../../../../support/open-guards.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';

const leftovers = new DrainLeftoverGuard(createLeftoverFinders({}));

function context(
  clock: ManualClock,
  change: Partial<NodeDrainStepContext> = {},
): NodeDrainStepContext & { reports: RemainingDrainWork[] } {
  const reports: RemainingDrainWork[] = [];
  return {
    signal: new AbortController().signal,
    acceptCopies: undefined,
    accepted: {},
    explain: () => {},
    since: clock.now(),
    report: (left) => reports.push(left),
    unsafe: () => {},
    ...change,
    reports,
  };
}

describe('the uploads step', () => {
  it('waits for uploads in progress, and for accepted uploads that are not yet processed', async () => {
    const clock = new ManualClock();
    const [uploads, jobs] = [new FakeUploads(), new FakeJobs()];
    uploads.inProgress = 1;
    jobs.uploadsLeft = 2;
    const step = new AwaitUserUploadsDrainStep(
      { references: { digestsLeft: 0 }, uploads, jobs, clock },
      { uploadsMs: HOUR_MS },
    );
    await step.begin();
    // A slow upload must not block new uploads.
    expect(uploads.closed).toBeUndefined();
    const { reports, ...rest } = context(clock);
    const run = step.run(rest);
    await advanceClockUntil(clock, () => reports.length > 2);
    uploads.inProgress = 0;
    await advanceClockUntil(clock, () => reports.at(-1)?.objects === 2);
    jobs.uploadsLeft = 0;
    await advanceUntilSettled(clock, run);
  });

  it('stops waiting at its deadline, which a restart does not extend', async () => {
    const clock = new ManualClock();
    const [uploads, jobs] = [new FakeUploads(), new FakeJobs()];
    uploads.inProgress = 1;
    const step = new AwaitUserUploadsDrainStep(
      { references: { digestsLeft: 0 }, uploads, jobs, clock },
      { uploadsMs: 1000 },
    );
    expect(await step.run(context(clock, { since: clock.now() - 1000 }))).toBeUndefined();
  });
});

describe('the time limit of a step', () => {
  it.each([HOUR_MS, -HOUR_MS])('is unaffected when the wall clock is shifted by %i ms', async (ms) => {
    const clock = new ManualClock();
    const [uploads, jobs] = [new FakeUploads(), new FakeJobs()];
    uploads.inProgress = 1;
    jobs.list = [{ job: 'run', isUpload: false }];
    const since = clock.now() - 2000;
    const stop = new AbortController();
    const began = clock.monotonic();
    const ends: number[] = [];
    const uploading = new AwaitUserUploadsDrainStep(
      { references: { digestsLeft: 0 }, uploads, jobs, clock },
      { uploadsMs: 10_000 },
    )
      .run(context(clock, { since }))
      .then(() => ends.push(clock.monotonic() - began));
    const running = new JobsDrainStep({ uploads, jobs, leftovers, clock }, { jobsMs: 10_000 })
      .run(context(clock, { since, signal: stop.signal }))
      .catch(() => {});
    clock.setBy(ms);
    await advanceClockUntil(clock, () => {
      if (jobs.abandoned.length > 0 && ends.length < 2) ends.push(clock.monotonic() - began);
      return ends.length === 2 || clock.monotonic() - began > 20_000;
    });
    for (const end of ends) expect(Math.abs(end - 8000)).toBeLessThanOrEqual(1000);
    expect(ends).toHaveLength(2);
    await uploading;
    stop.abort(new Error('the test ends'));
    await advanceUntilSettled(clock, running);
  });
});

describe('the jobs step', () => {
  it('names the downloads that stay, and abandons at its deadline those without uploaded files', async () => {
    const clock = new ManualClock();
    const jobs = new FakeJobs();
    jobs.uploadsLeft = 1;
    jobs.transfers.all = [
      { job: 'remote', account: 'ada', hasLocalBytes: false, isOnlyCopy: false },
      { job: 'mixed', account: 'bob', hasLocalBytes: true, isOnlyCopy: true },
    ];
    const step = new JobsDrainStep({ uploads: new FakeUploads(), jobs, leftovers, clock }, { jobsMs: 5000 });
    const { reports, ...rest } = context(clock);
    const run = step.run(rest);
    await advanceClockUntil(clock, () => reports.at(-1)?.objects === 1);
    expect(clock.now() - rest.since).toBeGreaterThanOrEqual(5000);
    expect([reports[0]?.say, reports.at(-1)?.say]).toEqual([
      '2 downloads that no new home has taken over (ada from gxfiles://lab; bob from gxfiles://lab)',
      '1 download that no new home has taken over (bob from gxfiles://lab)',
    ]);
    jobs.transfers.all = [];
    jobs.uploadsLeft = 0;
    await advanceUntilSettled(clock, run);
    expect(jobs.abandoned).toEqual(['remote']);
  });

  it('abandons running jobs at its deadline, but never uploads or undelivered results', async () => {
    const clock = new ManualClock();
    const jobs = new FakeJobs();
    jobs.list = [
      { job: 'run', isUpload: false },
      { job: 'upload', isUpload: true },
    ];
    jobs.uploadsLeft = 1;
    jobs.undelivered = 1;
    const step = new JobsDrainStep({ uploads: new FakeUploads(), jobs, leftovers, clock }, { jobsMs: 5000 });
    const { reports, ...rest } = context(clock);
    const run = step.run(rest);
    await advanceClockUntil(clock, () => jobs.abandoned.length > 0);
    expect(clock.now() - rest.since).toBeGreaterThanOrEqual(5000);
    await advanceClockUntil(clock, () => reports.at(-1)?.objects === 2);
    expect(reports.at(-1)?.say).toBe(
      '1 upload being processed, 1 job result not yet acknowledged by the new home nodes',
    );
    jobs.list = [];
    jobs.uploadsLeft = 0;
    jobs.undelivered = 0;
    await advanceUntilSettled(clock, run);
    expect(jobs.abandoned).toEqual(['run']);
  });
});

describe('linked files', () => {
  const linked = (node: string, uri: string) => ({ node, nodeName: node, uri, size: 1000, changedAt: 1 });
  const dataset = (name: string, node: string, uri: string) => ({
    name,
    purged: false,
    content: { files: [], linked: linked(node, uri) },
  });

  it('are listed with their owners, and each file is counted once', async () => {
    const datasets = [
      dataset('reads', DRAINING_NODE_ID, 'gxfiles://runs/a'),
      dataset('reads again', DRAINING_NODE_ID, 'gxfiles://runs/a'),
      dataset('others', 'elsewhere', 'gxfiles://runs/b'),
    ];
    const view = { list: () => datasets, get: () => ({ username: 'anna' }) } as unknown as AccountView;
    const listedFor = async function* () {
      yield { kind: 'dataset' as const, id: '00000000000000d1', account: '00000000000000a1' };
    };
    const summary = await summarizeLinkedInPlaceFiles({ listedFor, view: async () => view }, DRAINING_NODE_ID);
    expect(summary).toMatchObject({ files: 1, bytes: 1000, datasets: 2 });
    const files = ['reads', 'reads again'].map((name) => ({ name, uri: 'gxfiles://runs/a' }));
    expect(summary.owners).toEqual([{ name: 'anna', files }]);
  });

  it('are found without loading accounts that have none', async () => {
    const { log } = await openTestLog();
    const content = (node: string) => ({
      ...{ state: 'ok', extension: 'txt', files: [], size: 1000, peek: '', blurb: '', info: '', metadata: {} },
      linked: linked(node, 'gxfiles://runs/a'),
    });
    const id = (number: number) => number.toString(16).padStart(16, '0');
    const outcome = {
      ...{
        epoch: 1,
        attempt: 1,
        state: 'ok',
        executor: DRAINING_NODE_ID,
        exitCode: 0,
        commandLine: '',
        stdout: '',
        stderr: '',
      },
      ...{ startedAt: 1, endedAt: 2, outputs: { out: content(DRAINING_NODE_ID) } },
    };
    const job = { tool: 'upload', toolVersion: '1', history: HISTORY, params: {}, inputs: {}, outputs: {} };
    const draftsByAccount: [number, DraftLogEntry[]][] = [
      [1, [datasetCreated(id(11), 1, { content: content(DRAINING_NODE_ID) })]],
      [2, [datasetCreated(id(12), 1, { content: content('elsewhere') })]],
      [3, [datasetCreated(id(13), 1)]],
      [
        4,
        [
          datasetCreated(id(14), 1, { content: content(DRAINING_NODE_ID) }),
          { type: 'dataset.purged', payload: { id: id(14) } },
        ],
      ],
      [
        5,
        [
          { type: 'job.submitted', payload: { ...job, id: id(25), createdAt: 1 } },
          datasetCreated(id(15), 1, { job: id(25), output: 'out' }),
          { type: 'job.outcome', payload: { ...outcome, id: id(25) } },
        ],
      ],
    ];
    for (const [account, drafts] of draftsByAccount) await log.append(id(account), () => [historyCreated(), ...drafts]);
    const read: string[] = [];
    const view = (account: string) => {
      read.push(account);
      return log.view(account);
    };
    const summary = await summarizeLinkedInPlaceFiles(
      { listedFor: (whom, kind) => log.listedFor(whom, kind), view },
      DRAINING_NODE_ID,
    );
    expect(summary).toMatchObject({ files: 1, datasets: 2 });
    expect(read).toEqual([id(1), id(5)]);
    await removeTestLogs();
  });
});

describe('the accounts step', () => {
  it('closes the accounts that the node serves as a temporary home', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.guests.add('00000000000000a3');
    const node = await fixture.start();
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect([...fixture.guests]).toEqual([]);
    await node.stop();
  });

  it('does not keep short logs or queued jobs waiting while a long log is copied', async () => {
    const fixture = await createSmallDrainFixture();
    const [idle, busy, short] = ['00000000000000a1', '00000000000000a2', '00000000000000a4'];
    for (const long of [idle, busy]) fixture.accounts.set(long, { [`${long}/1/aa`]: LONG_ACCOUNT_LOG_ENTRIES_MIN });
    fixture.addAccount(short);
    const homed = () =>
      [idle, busy, short].filter((one) => fixture.coordinator.homes.get(one)?.home === DRAINING_NODE_ID);
    const queued = new Set<string>();
    const homedDuringCopy: string[][] = [];
    const prepare = async () => {
      queued.add(busy);
      return homedDuringCopy.push(homed()) === 2;
    };
    Object.assign(fixture.coordinator, { prepare });
    Object.assign(fixture.jobs, { accountsWithQueuedJobs: () => queued });
    const node = await fixture.start();
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect([...homedDuringCopy, homed()]).toEqual([[idle, busy], [idle], []]);
    await node.stop();
  });

  it('hands over an account only after its bulk change, and the others meanwhile', async () => {
    const fixture = await createSmallDrainFixture();
    const [changing, other] = ['00000000000000a1', '00000000000000a2'];
    for (const account of [changing, other]) fixture.addAccount(account);
    const homed = () =>
      [changing, other].filter((one) => fixture.coordinator.homes.get(one)?.home === DRAINING_NODE_ID);
    const homedDuringChange: string[][] = [];
    vi.spyOn(fixture, 'isChanging').mockImplementation(
      (account) => account === changing && homedDuringChange.length < 200 && homedDuringChange.push(homed()) > 0,
    );
    const node = await fixture.start();
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect([homedDuringChange[199], homed()]).toEqual([[changing], []]);
    await node.stop();
  });

  it('hands over the accounts that follow one with an unreadable log', async () => {
    const fixture = await createSmallDrainFixture();
    const [damaged, healthy] = ['00000000000000a1', '00000000000000a2'];
    const isHandedOver = () => fixture.coordinator.homes.get(healthy)?.home !== DRAINING_NODE_ID;
    const { log } = fixture;
    vi.spyOn(fixture, 'log', 'get').mockReturnValue({
      ...log,
      // The log becomes readable only afterwards, which lets the drain finish.
      vector: (account) =>
        account === damaged && !isHandedOver() ? Promise.reject(new Error('unreadable')) : log.vector(account),
    });
    const node = await fixture.start();
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(isHandedOver()).toBe(true);
    await node.stop();
  });
});

describe('local accounts that are not in the directory', () => {
  it('are sealed and copied without getting a new home node', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.accounts.set('00000000000000ff', { '00000000000000ff/0/aa': 1 });
    for (const peer of ['repo', 'b']) fixture.holder(peer).accounts.add('00000000000000ff');
    const node = await fixture.start();
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(node.sealed.has('00000000000000ff')).toBe(true);
    expect(fixture.coordinator.homes.has('00000000000000ff')).toBe(false);
    await node.stop();
  });

  it('are unsealed when the drain is cancelled', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.accounts.set('00000000000000ff', {});
    fixture.jobs.list = [{ job: 'j', isUpload: false }];
    const node = await fixture.start();
    await node.drain.begin();
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'jobs');
    expect(node.sealed.has('00000000000000ff')).toBe(true);
    await advanceUntilSettled(fixture.clock, node.drain.cancel());
    expect(node.sealed.has('00000000000000ff')).toBe(false);
    await node.stop();
  });
});

describe('the freeze step', () => {
  it.each([
    ['and is served on this node', true],
    ['and is unknown to this node', false],
  ])(
    'hands over an account that arrived after the accounts step %s, before sending the inventory',
    async (_, isHeld) => {
      const late = '00000000000000a9';
      const fixture = await createSmallDrainFixture();
      fixture.jobs.list = [{ job: 'j', isUpload: false }];
      const node = await fixture.start();
      await node.drain.begin();
      await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'jobs');
      fixture.addAccount(late, DRAINING_NODE_ID, isHeld);
      if (isHeld) await node.leases.grant(late, 1, 'lease');
      fixture.jobs.list = [];
      await advanceUntilSettled(fixture.clock, node.drain.done);
      const { calls } = fixture.coordinator;
      expect(calls.slice(0, calls.indexOf('inventory 0'))).toContain(`rehome ${late}`);
      expect(node.leases.current(late)).toBeUndefined();
      await node.stop();
    },
  );
});

describe('the inventory', () => {
  const anyItems = fc
    .uniqueArray(
      fc.record({
        kind: fc.constantFrom('account' as const, 'blob' as const),
        id: fc.stringMatching(/^[a-z0-9]{1,12}$/),
        bytes: fc.integer({ min: 0, max: 1000 }),
      }),
      { selector: ({ kind, id }) => `${kind} ${id}`, maxLength: 60 },
    )
    .map((items): DrainInventoryItem[] =>
      items.sort((a, b) => (a.kind === b.kind ? (a.id < b.id ? -1 : 1) : a.kind < b.kind ? -1 : 1)),
    );

  it('is split into ordered pages that contain every item and respect the count and size limits', async () => {
    await fc.assert(
      fc.property(
        anyItems,
        fc.integer({ min: 1, max: 9 }),
        fc.integer({ min: 1, max: 400 }),
        async (items, itemsMax, bytesMax) => {
          const pages = await collectAsyncItems(paginateInventory(items, { itemsMax, bytesMax }));
          expect(pages.flatMap((page) => page.items)).toEqual(items);
          expect(pages.map(({ page }) => page)).toEqual(pages.map((_, index) => index));
          expect(pages.map(({ last }) => last)).toEqual(pages.map((_, index) => index === pages.length - 1));
          for (const page of pages) {
            expect(page.items.length).toBeLessThanOrEqual(itemsMax);
            if (page.items.length > 1) expect(JSON.stringify(page.items).length).toBeLessThanOrEqual(bytesMax + 2);
          }
        },
      ),
    );
  });

  it('lists sorted accounts before sorted blobs, with version vectors and sizes, and has a Merkle root', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.accounts.set('0000000000000001', { b: 2, a: 1 });
    const items = await collectAsyncItems(listDrainInventory({ log: fixture.log, blobs: fixture.blobStore }));
    expect(items[0]).toEqual({ kind: 'account', id: '0000000000000001', bytes: 0, vector: { a: 1, b: 2 } });
    expect(items.map(({ kind, id }) => `${kind} ${id}`)).toEqual(items.map(({ kind, id }) => `${kind} ${id}`).sort());
    expect(computeInventoryRoot(items)).toMatch(/^[0-9a-f]{64}$/);
    expect(computeInventoryRoot(items.slice(1))).not.toBe(computeInventoryRoot(items));
    expect(toInventoryMerkleLeaf(items[0] as DrainInventoryItem)).toBe('account 0000000000000001 0 a=1 b=2');
  });
});

describe('an inventory that is too large', () => {
  it('is not sent, and the step fails with the reason', async () => {
    const fixture = await createSmallDrainFixture();
    const sent: number[] = [];
    const handover = { inventory: async (page: number) => sent.push(page) };
    const source = { log: fixture.log, blobs: fixture.blobStore, handover, ...(await openBlobGuards()) };
    const { reports, ...rest } = context(fixture.clock);
    await expect(new SendInventoryDrainStep(source, { itemsMax: 14 }).run(rest)).rejects.toMatchObject({
      code: 'handover/inventory-too-large',
      data: { max: 14 },
    });
    expect([sent, reports]).toEqual([[], []]);
    const step = new SendInventoryDrainStep(source, { itemsMax: 15 });
    expect(await step.run(rest)).toBeUndefined();
    expect([sent, step.root?.length]).toEqual([[0], 64]);
  });

  it('is detected by the plan before the drain starts, by the limit that the coordinator names', async () => {
    const fixture = await createSmallDrainFixture();
    const terms = { ...(await fixture.coordinator.terms()), itemsMax: 14 };
    fixture.coordinator.terms = async () => terms;
    const node = await fixture.start();
    const plan = await node.leaving.plan(undefined);
    expect(plan.possible).toBe(false);
    expect(plan.reasons.join()).toContain('has more than 14 objects');
    terms.itemsMax = 15;
    expect((await node.leaving.plan(undefined)).possible).toBe(true);
    await node.stop();
  });
});

describe("during the coordinator's comparison", () => {
  it('the drain reports progress, resumes after a lost response, and requests the receipt again after a holder is lost', async () => {
    const clock = new ManualClock();
    const checkedReceipts: string[] = [];
    const rounds: number[] = [];
    const of = (objects: number) => ({ objects, bytes: objects * 10 });
    const missing = { ...of(1), first: [{ kind: 'blob' as const, id: 'x', reason: 'r' }] };
    const none = { ...of(0), first: [] };
    const responses: (DrainInventoryComparisonResponse | Error)[] = [
      { state: 'comparing', checked: of(0), total: of(4), missing: none },
      { state: 'comparing', checked: of(2), total: of(4), missing },
      { state: 'unsafe', checked: of(4), total: of(4), missing },
      { state: 'safe', checked: of(4), total: of(4), missing: none },
      new Error('the answer was lost'),
      { state: 'safe', checked: of(4), total: of(4), missing: none },
    ];
    const receipts: (string | Error)[] = [drainAndReceiptErrors('not-compared'), 'the receipt'];
    const next = <T>(from: (T | Error)[]): T => {
      const value = from.shift() as T | Error;
      if (value instanceof Error) throw value;
      return value;
    };
    const distrusted: unknown[] = [];
    const step = new ObtainReceiptDrainStep({
      handover: {
        compare: async (_root, round) => {
          rounds.push(round);
          return next(responses);
        },
        receipt: async () => next(receipts),
      },
      inventory: { root: '0'.repeat(64), forget: () => {} },
      data: { explain: (unsafe) => unsafe, distrust: (unsafe) => distrusted.push(unsafe) },
      leftovers,
      check: (receipt) => checkedReceipts.push(receipt),
      clock,
    });
    const unsafe: (UnderReplicatedDataSummary | undefined)[] = [];
    const { reports, ...rest } = context(clock, { unsafe: (one) => unsafe.push(one) });
    const first = step.run(rest);
    await advanceClockUntil(clock, () => reports.length === 2);
    expect(step.binding()).toBe(false);
    expect(await advanceUntilSettled(clock, first)).toEqual({ backTo: 'data' });
    expect(reports.map(({ objects, bytesDone, bytesTotal, say }) => [objects, bytesDone, bytesTotal, say])).toEqual([
      [4, 0, 40, '0 of 4 objects checked'],
      [2, 20, 40, '2 of 4 objects checked, 1 not yet safe'],
      [0, 40, 40, '4 of 4 objects checked, 1 not yet safe'],
    ]);
    expect([unsafe.at(-1), distrusted]).toEqual([missing, [missing]]);
    expect(await step.run(rest)).toEqual({ backTo: 'receipt' });
    await expect(step.run(rest)).rejects.toThrow('lost');
    expect(await step.run(rest)).toEqual({ receipt: 'the receipt' });
    expect([rounds, checkedReceipts]).toEqual([[1, 1, 1, 2, 2, 2], ['the receipt']]);
  });

  it('all holders are queried for all blobs again if more objects are unsafe than the response can list', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.paused = true;
    const node = await fixture.start();
    for (const blob of fixture.blobs.keys()) {
      for (const peer of ['repo', 'b']) {
        await node.ledger.track([{ blob, size: 1 }]);
        await node.ledger.confirmBlobs(peer, 's', [blob]);
      }
    }
    const compare = fixture.coordinator.compare.bind(fixture.coordinator);
    fixture.coordinator.compare = async (root, round) => {
      const response = await compare(root, round);
      return { ...response, missing: { ...response.missing, first: response.missing.first.slice(0, 1) } };
    };
    await node.drain.begin();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(fixture.coordinator.calls.filter((call) => call === 'receipt')).toHaveLength(1);
    // Two rounds of two calls: the first listed one of twelve unsafe blobs, and the second found all copies.
    expect(fixture.coordinator.calls.filter((call) => call === 'compare')).toHaveLength(4);
    await node.stop();
  });
});

describe('a blob that is damaged on this node', () => {
  it('is listed in the inventory and reported as unsafe, and blocks the drain until other nodes hold it', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.damaged.set('rotten', 700);
    const items = await collectAsyncItems(listDrainInventory({ log: fixture.log, blobs: fixture.blobStore }));
    expect(items).toContainEqual({ kind: 'blob', id: 'rotten', bytes: 700 });
    const node = await fixture.start();
    await node.drain.begin();
    await advanceClockUntil(
      fixture.clock,
      () => node.drain.status().unsafe !== null && node.drain.status().step === 'data',
    );
    expect(node.drain.status().unsafe).toMatchObject({
      objects: 1,
      bytes: 700,
      first: [{ kind: 'blob', id: 'rotten' }],
    });
    await advanceClockUntil(fixture.clock, () => node.drain.status().left?.objects === 1);
    expect(node.drain.progress()).toMatchObject({ objectsLeft: 1, bytesLeft: 700 });
    expect(fixture.saved).toBeUndefined();
    for (const peer of ['repo', 'b']) fixture.holder(peer).blobs.add('rotten');
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(fixture.saved).toBeDefined();
    await node.stop();
  });
});

describe("the coordinator's real code", () => {
  it("accepts the node's inventory order, and signs a receipt that the node can verify", async () => {
    const fixture = await createSmallDrainFixture();
    const items = await collectAsyncItems(listDrainInventory({ log: fixture.log, blobs: fixture.blobStore }));
    let before: DrainInventoryItem | undefined;
    for await (const page of paginateInventory(items, { itemsMax: 4 })) {
      expect(findInventoryOrderError(before, page.items)).toBeUndefined();
      before = page.items.at(-1);
    }
    const [coordinator, node] = [await NodeKey.generate(), await NodeKey.generate()];
    const root = computeInventoryRoot(items);
    const text = signReceipt(coordinator, {
      number: 7,
      network: 'testing',
      node: node.peerId,
      name: 'Uppsala',
      location: null,
      boot: 1,
      accounts: 3,
      blobs: 12,
      bytes: 5000,
      copiesAsked: 2,
      copiesLeast: 2,
      root,
      holders: [],
      sampled: 1,
      issuedAt: 1,
    });
    const expected = { coordinator: coordinator.peerId, node: node.peerId, root, boot: 1 };
    expect(formatDrainReceiptSummary(verifyOwnDrainReceipt(text, expected))[0]).toBe(
      'Receipt 7: 12 objects (5.0 kB) and 3 accounts, each with at least 2 other verified holders (2 required).',
    );
    expect(formatDrainReceiptSummary({ ...verifyOwnDrainReceipt(text, expected), copiesLeast: 1 })[0]).toContain(
      'at least 2 other verified holders (2 required), except local-only data, which needs 1',
    );
    for (const wrong of [
      { coordinator: node.peerId },
      { node: coordinator.peerId },
      { root: '0'.repeat(64) },
      { boot: 2 },
    ]) {
      expect(() => verifyOwnDrainReceipt(text, { ...expected, ...wrong })).toThrow(/The receipt is not valid/);
    }
  });
});

describe('finishing a drain', () => {
  it('waits for polling pages, for at most a minute', async () => {
    const clock = new ManualClock();
    const { signal } = new AbortController();
    const startedAt = clock.now();
    let polledAt: number | undefined;
    const deps = { clock, lastPolledAt: () => polledAt };
    await waitUntilPagesStopPolling(deps, signal);
    expect(clock.now()).toBe(startedAt);
    polledAt = clock.monotonic() - 10_000;
    await advanceUntilSettled(clock, waitUntilPagesStopPolling(deps, signal));
    expect(clock.now() - startedAt).toBeLessThanOrEqual(5500);
    const again = clock.now();
    polledAt = clock.monotonic();
    const stop = clock.every(1000, () => {
      polledAt = clock.monotonic();
    });
    await advanceUntilSettled(clock, waitUntilPagesStopPolling(deps, signal));
    stop();
    expect(clock.now() - again).toBeGreaterThanOrEqual(60_000);
    expect(clock.now() - again).toBeLessThan(61_000);
  });

  it('saves the receipt in the data folder, and marks it as outdated at the next start', async () => {
    const path = await mkdtemp(join(tmpdir(), 'galaxy-receipt-'));
    try {
      const file = new DrainReceiptFile({ path, file: (...parts) => join(path, ...parts) });
      file.retire();
      file.save('a.b.c');
      expect(await readFile(join(path, DRAIN_RECEIPT_FILE), 'utf8')).toBe('a.b.c\n');
      file.retire();
      expect(await readFile(join(path, OUTDATED_DRAIN_RECEIPT_FILE), 'utf8')).toBe('a.b.c\n');
      await expect(readFile(file.path)).rejects.toMatchObject({ code: 'ENOENT' });
    } finally {
      await rm(path, { recursive: true, force: true });
    }
  });

  it('measures the rate over the last half minute', () => {
    const meter = new ProgressRateMeter();
    expect(meter.perSecond()).toBeUndefined();
    meter.record(0, 0);
    meter.record(1000, 1_000_000);
    expect(meter.perSecond()).toBe(1_000_000);
    for (let second = 2; second < 100; second++) meter.record(second * 1000, 1_000_000 + second);
    expect(meter.perSecond()).toBe(1);
    meter.record(101_000, 0);
    expect(meter.perSecond()).toBeUndefined();
  });
});

describe('the handover client', () => {
  async function pair(registered = () => true) {
    const network = new MemoryNetwork();
    const [node, coordinator] = [network.host('node'), network.host('coordinator')];
    await node.connect(coordinator.peerId, [], new AbortController().signal);
    const client = new DrainAndAccountMoveClient({ host: node, coordinator: coordinator.peerId, registered });
    return { client, coordinator };
  }

  it("sends each request, and passes on the coordinator's error codes", async () => {
    const { client, coordinator } = await pair();
    const seen: unknown[] = [];
    await serveCalls({ host: coordinator, clock: systemClock, log: silentLogger }, 'handover', [
      defineRpcHandler(nodeDrainCalls.announce, async (request) => {
        seen.push(request);
        return { copies: 2, domains: 3, accounts: 4 };
      }),
      defineRpcHandler(nodeDrainCalls.inventory, async ({ items, page, last }) => {
        seen.push({ page, last });
        return { items: items.length };
      }),
      defineRpcHandler(nodeDrainCalls.receipt, async () => {
        throw drainAndReceiptErrors('accounts-left', { count: 3 });
      }),
      defineRpcHandler(nodeDrainCalls.cancel, async () => {
        throw new Error('a fault');
      }),
    ]);
    const { signal } = new AbortController();
    expect(await client.announce(1, signal)).toEqual({ copies: 2, domains: 3, accounts: 4 });
    expect(await client.inventory(0, [{ kind: 'blob', id: 'x', bytes: 1 }], true, signal)).toBe(1);
    await expect(client.receipt('0'.repeat(64), [], signal)).rejects.toMatchObject({
      code: 'handover/accounts-left',
      data: { count: 3 },
    });
    await expect(client.cancel(signal)).rejects.toMatchObject({ code: 'wire/internal' });
    expect(seen).toEqual([{ acceptCopies: 1 }, { page: 0, last: true }]);
  });

  it('reports the coordinator as unreachable on any connection failure', async () => {
    const away = await pair(() => false);
    const { signal } = new AbortController();
    expect(away.client.reachable()).toBe(false);
    await expect(away.client.announce(undefined, signal)).rejects.toMatchObject({ code: 'drain/away' });
    const { client } = await pair();
    await expect(client.announce(undefined, signal)).rejects.toMatchObject({ code: 'drain/away' });
  });
});

describe('an account sealed for handover', () => {
  const ACCOUNT = '00000000000000a1';

  async function homes() {
    const clock = new ManualClock();
    const store = new CrashableStore();
    const leases = new HeldAccountLeases({
      isErased: () => false,
      store,
      own: { current: () => undefined },
      isOwn: () => false,
    });
    await leases.grant(ACCOUNT, 1, leaseToken(ACCOUNT, 1, 'node'));
    const log = await openAccountLog(
      {
        store,
        clock,
        random: systemRandom,
        log: silentLogger,
        leases,
        trust: createFakeAuthenticator('node'),
        secrets: undefined,
        releaseGate: undefined,
        isErased: isNeverErased,
      },
      { folder: '' },
    );
    const offered: string[] = [];
    const released: string[] = [];
    const manager = new AccountHomeManager({
      unmerged: new UnmergedAccountLogEntryTracker({ store, leases }),
      changes: { whenWritten: () => undefined },
      fetchRightsOf: async () => {},
      self: 'node',
      isOwnClaim: () => false,
      log,
      leases,
      courier: {
        pull: async () => 0,
        offerAccount: async (peer) => {
          offered.push(peer);
          return 0;
        },
      },
      holders: { list: () => [], onChange: () => () => {} },
      followers: [
        {
          adopted: async () => {},
          released: async (account) => {
            released.push(account);
          },
        },
      ],
      flushLog: () => Promise.reject(new Error('a partner does not answer')),
      clock,
      logger: silentLogger,
    });
    return { made: manager, log, leases, offered, released };
  }
  const { signal } = new AbortController();

  it('rejects changes and delays requests, and continues its segment when unsealed', async () => {
    const { made, log } = await homes();
    const { entries } = await log.append(ACCOUNT, () => [historyCreated()]);
    await made.seal(ACCOUNT, signal);
    expect(made.status(ACCOUNT)).toEqual({ at: 'leaving' });
    await expect(log.append(ACCOUNT, () => [historyCreated('00000000000000b2')])).rejects.toMatchObject({
      code: 'log/sealed',
    });
    const waiting = made.whenHere(ACCOUNT);
    made.unseal(ACCOUNT);
    await waiting;
    expect(made.status(ACCOUNT)).toEqual({ at: 'here' });
    const after = await log.append(ACCOUNT, () => [historyCreated('00000000000000b2')]);
    expect(after.entries[0]?.writer).toBe(entries[0]?.writer);
    expect(after.entries[0]?.seq).toBe((entries[0]?.seq ?? 0) + 1);
  });

  it('redirects waiting requests to its new home node, and handles a duplicate notification once', async () => {
    const { made, log, leases, offered, released } = await homes();
    await log.append(ACCOUNT, () => [historyCreated()]);
    await made.seal(ACCOUNT, signal);
    const waiting = made.whenHere(ACCOUNT);
    const moved = expect(waiting).rejects.toMatchObject({ code: 'homes/moved' });
    await Promise.all([made.leave(ACCOUNT, 2, 'b'), made.leave(ACCOUNT, 2, 'b')]);
    await moved;
    expect([offered, released]).toEqual([['b'], [ACCOUNT]]);
    expect(leases.movedTo(ACCOUNT)).toEqual({ epoch: 2, home: 'b' });
    made.unseal(ACCOUNT);
    await expect(log.append(ACCOUNT, () => [historyCreated('00000000000000b2')])).rejects.toMatchObject({
      code: 'log/not-home',
    });
    expect(ACCOUNT_ARRIVAL_WAIT_MS).toBe(10_000);
  });
});

describe('replication in a drain', () => {
  it('sends blobs without any copy first, and creates the agreed number of copies', async () => {
    const clock = new ManualClock();
    const ledger = new ReplicationLedger({ store: new CrashableStore(), clock, logger: silentLogger });
    const holders = ['repo', 'b', 'c'].map(
      (peer) => new FakeHolder(peer, peer, peer === 'repo' ? 'repository' : 'node'),
    );
    const sent: string[] = [];
    const blobs = { has: () => true } as Partial<BlobStore> as BlobStore;
    const replicator = new BlobReplicator(
      {
        ...(await openBlobGuards()),
        blobs,
        ledger,
        lane: {
          send: async (_peer, ids) => {
            sent.push(...ids);
            return { storeId: 's', confirmed: [...ids], refused: [] };
          },
          have: async () => ({ storeId: 's', held: [] }),
          fetch: async () => {},
        },
        holders: { list: () => holders.map(({ holder }) => holder), onChange: () => () => {} },
        clock,
        random: constantRandom,
        logger: silentLogger,
      },
      { copies: 2, maySendTo: null, pushDeadlineMs: 60_000, paused: true },
    );
    await ledger.track(['a', 'b', 'c', 'd'].map((blob) => ({ blob, size: 1 })));
    await ledger.confirmBlobs('b', 's', ['a', 'c']);
    await ledger.confirmBlobs('c', 's', ['a', 'c']);
    await replicator.start();
    replicator.setCopies(3);
    replicator.setPaused(false);
    await advanceClockUntil(clock, () => sent.length >= 8);
    expect(sent.slice(0, 2).sort()).toEqual(['b', 'd']);
    await advanceClockUntil(clock, () => ledger.count(3, (peer) => peer).safe.blobs === 4);
    await replicator.stop();
  });
});
