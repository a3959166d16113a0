/**
 * Tests deletion across several holders during a partition, with real logs, blob stores and coordinator checks on a
 * manual clock. A partitioned member exchanges no messages, and may reference blobs that others purge.
 */

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { UnreferencedBlobChecker } from '../../../../coordinator/repository/deletion-checker.js';
import { NodeToCoordinatorLogWatermarks } from '../../../../coordinator/repository/reports.js';
import { NodeBlobDeletionPolicy } from '../../../../node/network/deletion/deletion-policy.js';
import { AccountLogSyncWatermarkTracker } from '../../../../node/network/deletion/log-watermark.js';
import { ReplicationLedger } from '../../../../node/network/replication/ledger.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { DAY_MS } from '../../../../protocol/deletion/decision.js';
import { BlobGarbageCollector } from '../../../../protocol/deletion/deletion.js';
import { StoreResidueRemover } from '../../../../protocol/deletion/store-residue.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { BlobFixture, generateTestBytes, putTestBlob } from '../../../fixtures/protocol/blobs/fixture.js';
import {
  copyAccountLog,
  datasetCreated,
  historyCreated,
  type ManualClock,
  manualClock,
  openTestLog,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { NO_DOUBTS } from '../../../support/open-guards.js';

const graceMs = 30 * DAY_MS;
const STORE = 'a'.repeat(32);
/** No institution has a local-only account. */
const localNeeds = { of: async () => ({ awaited: new Set<string>(), silent: [] }) };
const COORDINATOR = 'coordinator';

let clock: ManualClock;
let repository: TestLog;
let reports: NodeToCoordinatorLogWatermarks;
let states: Map<string, string>;
let stores: BlobFixture[];

beforeEach(async () => {
  clock = manualClock();
  repository = await openTestLog({ node: COORDINATOR, clock });
  repository.leases.epoch = undefined;
  states = new Map();
  stores = [];
  const rows = () => [...states].map(([peerId, state]) => ({ peerId, name: peerId, state })) as never;
  reports = new NodeToCoordinatorLogWatermarks({ registry: { rows }, storeId: () => STORE, doubts: NO_DOUBTS });
});

afterEach(async () => {
  await removeTestLogs();
  for (const store of stores) await store.remove();
});

/** Creates a member that is the home node of one account. */
async function member(name: string, account: string) {
  const test = await openTestLog({ node: name, clock });
  const fixture = await BlobFixture.create();
  stores.push(fixture);
  fixture.clock = clock;
  const blobs = await fixture.open();
  const ledger = new ReplicationLedger({ store: test.store, clock, logger: silentLogger });
  await ledger.start();
  states.set(name, 'serving');
  let isCutOff = false;
  let busySince: number | undefined;
  let lookUps = 0;
  const coordinator = new UnreferencedBlobChecker(
    { localNeeds, accounts: () => repository.log, reports, clock },
    { graceMs },
  );
  const judges = new NodeBlobDeletionPolicy(
    {
      isLocalOnly: () => false,
      log: {
        needs: {
          of: (blob) => {
            lookUps += 1;
            return test.log.needs.of(blob);
          },
          all: () => test.log.needs.all(),
          withoutIntermediates: (files) => test.log.needs.withoutIntermediates(files),
          onNeeded: (listener) => test.log.needs.onNeeded(listener),
        },
      },
      leases: { current: (of) => (of === account ? test.leases.current(of) : undefined) },
      ledger,
      jobs: { busySince: () => busySince },
      clock,
      others: (asked, holder) =>
        isCutOff ? Promise.reject(new Error('the coordinator is away')) : coordinator.judgeFor(asked, holder),
    },
    { graceMs },
  );
  test.log.needs.onNeeded((named) => blobs.refer(named));
  const deletion = new BlobGarbageCollector(
    {
      blobs,
      judges,
      clock,
      log: silentLogger,
      residue: new StoreResidueRemover({ store: new MemoryStore(), clock }),
      isPaused: undefined,
    },
    { graceMs },
  );
  const written = new AccountLogSyncWatermarkTracker({
    releaseNow: async () => {},
    log: test.log,
    ledger,
    repository: () => ({ peer: COORDINATOR, storeId: STORE }),
    hasForeign: () => true,
    releasedAt: () => judges.releasedAt,
    clock,
    logger: silentLogger,
  });
  await test.log.append(account, () => [historyCreated()]);
  return {
    name,
    /** Returns how often the node has looked up which accounts reference a blob. */
    lookUps: () => lookUps,
    blobs,
    ledger,
    deletion,
    append: (...drafts: DraftLogEntry[]) => test.log.append(account, () => drafts),
    cutOff: (now: boolean) => {
      isCutOff = now;
    },
    busy: (since: number | undefined) => {
      busySince = since;
    },
    /** Simulates one day: runs a deletion pass, replicates the log to the repository, and reports the progress. */
    async day() {
      await deletion.look();
      if (isCutOff) return;
      await copyAccountLog(test.log, repository.log, account);
      for (const { writer, last } of await test.log.writers())
        await ledger.confirmLog(writer, COORDINATOR, last, STORE);
      await written.look();
      reports.observe(name, written.written);
    },
  };
}

type Member = Awaited<ReturnType<typeof member>>;

/** Advances `count` days. A report takes effect the next day, so the first and last days are simulated individually. */
async function advanceDays(count: number, ...members: Member[]): Promise<void> {
  for (const step of count > 3 ? [1, count - 3, 1, 1] : Array<number>(count).fill(1)) {
    clock.ms += step * DAY_MS;
    for (const one of members) await one.day();
  }
}

const datasetWithBlob = (id: string, { blob, size }: { blob: string; size: number }): DraftLogEntry =>
  datasetCreated(id, 1, {
    content: {
      state: 'ok',
      extension: 'txt',
      files: [{ role: 'primary', path: '', blob, size }],
      size,
      peek: '',
      blurb: '',
      info: '',
      metadata: {},
    },
  });
const purged = (id: string): DraftLogEntry => ({ type: 'dataset.purged', payload: { id } });

describe('blobs in a network', () => {
  it('are not shown as awaiting deletion while their log may be on its way to the repository', async () => {
    const home = await member('Uppsala', toHexEntityId(1));
    const fixture = await BlobFixture.create();
    stores.push(fixture);
    fixture.clock = clock;
    const blobs = await fixture.open();
    const judges = new UnreferencedBlobChecker(
      { localNeeds, accounts: () => repository.log, reports, clock },
      { graceMs },
    );
    const deletion = new BlobGarbageCollector(
      {
        blobs,
        judges,
        clock,
        log: silentLogger,
        residue: new StoreResidueRemover({ store: new MemoryStore(), clock }),
        isPaused: undefined,
      },
      { graceMs },
    );
    await home.append(datasetWithBlob(toHexEntityId(10), await putTestBlob(blobs, generateTestBytes(5000))));
    const orphan = await putTestBlob(blobs, generateTestBytes(700));
    await deletion.look();
    expect(deletion.status().waiting.objects).toBe(0);
    await advanceDays(2, home);
    await deletion.look();
    expect(deletion.status().waiting).toEqual({ objects: 1, bytes: orphan.size });
  });

  it('are deleted from every holder only after all members have reported', async () => {
    const [home, holder] = [await member('Uppsala', toHexEntityId(1)), await member('Freiburg', toHexEntityId(2))];
    const bytes = generateTestBytes(5000);
    const ref = await putTestBlob(home.blobs, bytes);
    await putTestBlob(holder.blobs, bytes);
    await home.append(datasetWithBlob(toHexEntityId(10), ref));
    await advanceDays(40, home, holder);
    expect([home.blobs.has(ref.blob), holder.blobs.has(ref.blob)]).toEqual([true, true]);
    await home.append(purged(toHexEntityId(10)));
    await advanceDays(29, home, holder);
    expect(holder.deletion.status().waiting).toEqual({ objects: 1, bytes: ref.size });
    await advanceDays(3, home, holder);
    expect([home.blobs.has(ref.blob), holder.blobs.has(ref.blob)]).toEqual([false, false]);
    expect(holder.deletion.status()).toMatchObject({
      waiting: { objects: 0 },
      deleted: { objects: 1, bytes: ref.size },
    });
  });

  it('that are referenced are looked up once per pass', async () => {
    const home = await member('Uppsala', toHexEntityId(1));
    const refs = [
      await putTestBlob(home.blobs, generateTestBytes(100)),
      await putTestBlob(home.blobs, generateTestBytes(200)),
    ];
    await home.append(...refs.map((ref, n) => datasetWithBlob(toHexEntityId(10 + n), ref)));
    await home.ledger.track(refs);
    for (const passes of [1, 2]) {
      await home.deletion.look();
      expect(home.lookUps()).toBe(passes * refs.length);
    }
    await home.append(purged(toHexEntityId(10)));
    await home.deletion.look();
    expect(home.deletion.status().waiting.objects).toBe(1);
  });

  it('are retained while a member is partitioned, which the status names, and while its copy references them', async () => {
    const [home, holder] = [await member('Uppsala', toHexEntityId(1)), await member('Freiburg', toHexEntityId(2))];
    const cut = await member('Oslo', toHexEntityId(3));
    const bytes = generateTestBytes(5000);
    const ref = await putTestBlob(home.blobs, bytes);
    await putTestBlob(holder.blobs, bytes);
    await home.append(datasetWithBlob(toHexEntityId(10), ref));
    await advanceDays(1, home, holder, cut);
    cut.cutOff(true);
    // Copying the shared dataset writes a log entry but transfers no content.
    await cut.append(datasetWithBlob(toHexEntityId(30), ref));
    await home.append(purged(toHexEntityId(10)));
    await advanceDays(90, home, holder, cut);
    expect([home.blobs.has(ref.blob), holder.blobs.has(ref.blob)]).toEqual([true, true]);
    const byOslo = { name: 'Oslo', objects: 1, bytes: ref.size };
    expect(holder.deletion.status().heldUp).toEqual({ objects: 1, bytes: ref.size, by: [byOslo] });
    cut.cutOff(false);
    await advanceDays(40, home, holder, cut);
    expect([home.blobs.has(ref.blob), holder.blobs.has(ref.blob)]).toEqual([true, true]);
    expect(holder.deletion.status().waiting.objects).toBe(0);
    await cut.append(purged(toHexEntityId(30)));
    await advanceDays(32, home, holder, cut);
    expect([home.blobs.has(ref.blob), holder.blobs.has(ref.blob)]).toEqual([false, false]);
  });

  it('do not wait for a member that was revoked, or that left with a receipt', async () => {
    const [home, gone] = [await member('Uppsala', toHexEntityId(1)), await member('Oslo', toHexEntityId(3))];
    const ref = await putTestBlob(home.blobs, generateTestBytes(100));
    await advanceDays(40, home);
    expect(home.blobs.has(ref.blob)).toBe(true);
    states.set(gone.name, 'drained');
    await advanceDays(1, home);
    expect(home.blobs.has(ref.blob)).toBe(false);
  });

  it('lose their earlier confirmations when they are uploaded again while awaiting deletion', async () => {
    const [home, holder] = [await member('Uppsala', toHexEntityId(1)), await member('Freiburg', toHexEntityId(2))];
    const bytes = generateTestBytes(5000);
    const ref = await putTestBlob(home.blobs, bytes);
    await putTestBlob(holder.blobs, bytes);
    await home.append(datasetWithBlob(toHexEntityId(10), ref));
    await home.ledger.track([ref]);
    await home.ledger.confirmBlobs('Freiburg', STORE, [ref.blob]);
    await home.append(purged(toHexEntityId(10)));
    await advanceDays(29, home, holder);
    await putTestBlob(home.blobs, bytes);
    await home.append(datasetWithBlob(toHexEntityId(11), ref));
    expect(await home.ledger.track([ref])).toEqual([ref.blob]);
    expect((await home.ledger.blob(ref.blob))?.confirmations).toEqual([]);
    await advanceDays(60, home, holder);
    expect(home.blobs.has(ref.blob)).toBe(true);
    // The holder retains the blob because the new dataset's entry has reached the repository.
    expect(holder.blobs.has(ref.blob)).toBe(true);
  });

  it('are retained while a local job may be reading or have created them', async () => {
    const home = await member('Uppsala', toHexEntityId(1));
    const ref = await putTestBlob(home.blobs, generateTestBytes(100));
    home.busy(clock.ms);
    await advanceDays(40, home);
    expect(home.blobs.has(ref.blob)).toBe(true);
    home.busy(undefined);
    await advanceDays(1, home);
    expect(home.blobs.has(ref.blob)).toBe(false);
  });

  it('are retained while the coordinator is unreachable, and the status gives the reason', async () => {
    const home = await member('Uppsala', toHexEntityId(1));
    const ref = await putTestBlob(home.blobs, generateTestBytes(100));
    home.cutOff(true);
    await advanceDays(40, home);
    expect(home.blobs.has(ref.blob)).toBe(true);
    expect(home.deletion.status().problem).toContain('the coordinator is away');
  });
});
