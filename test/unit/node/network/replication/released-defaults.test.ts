/** Uses the folder's released exports with only the arguments of 0.2.0. Never add an argument here. */
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import { waitUntilPeersHoldAllData } from '../../../../../node/network/replication/flush-to-peers.js';
import { InheritedAccountLogReplicator } from '../../../../../node/network/replication/foreign-segments.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { AccountLogReplicator } from '../../../../../node/network/replication/log-replicator.js';
import { ReplicationDurabilityTracker } from '../../../../../node/network/replication/replication.js';
import { HolderBackupRestoreDetector } from '../../../../../node/network/replication/restored-holders.js';
import type { LifecycleService } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  constantRandom as random,
} from '../../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  openTestLog,
  removeTestLogs,
  singleFileContent,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { omitGuards } from '../../../../support/omitted-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

afterEach(removeTestLogs);

async function start<Service extends Required<LifecycleService>>(service: Service): Promise<Service> {
  onTestFinished(() => service.stop());
  await service.start();
  return service;
}

async function createFixture() {
  const clock = Object.assign(new ManualClock(), { ms: 0 });
  const mine = await openTestLog({ node: 'me', clock, wrap: () => new MemoryStore() });
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock, logger });
  await ledger.start();
  const holders = new FakeHolders([new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b')]);
  const lane = new FakeReplicationTransport(holders);
  Object.assign(lane, { pull: undefined });
  const leases = { current: (account: string) => mine.leases.current(account), onChange: () => () => {} };
  return { clock, log: mine.log, ledger, holders, lane, leases };
}

it('replicates a dataset, waits for its copies and reports it as safe', async () => {
  const { clock, log, ledger, holders, lane, leases } = await createFixture();
  const common = { ledger, holders, clock, logger };
  const logs = new AccountLogReplicator(
    { ...omitGuards('separate'), ...common, log, leases, lane, random },
    { peerId: 'me', partners: 1, maySendTo: null, paused: false },
  );
  const blobs = new BlobReplicator(
    {
      ...omitGuards('blobRules', 'isAsked', 'fileWorth', 'speedTo'),
      ...common,
      blobs: { has: () => true },
      lane,
      random,
    },
    { copies: 2, maySendTo: null, pushDeadlineMs: 60_000, paused: false },
  );
  const replication = await start(
    new ReplicationDurabilityTracker(
      {
        ...omitGuards('placement', 'sharesFolder', 'uploadsLeft', 'missingFiles', 'separateLocalOnly'),
        ...common,
        log,
        blobs: { size: () => 10 },
        paused: () => false,
        foreignAtRisk: (...args) => logs.foreignAtRisk(...args),
        isForeignSafe: (...args) => logs.isForeignSafe(...args),
      },
      { copies: 2 },
    ),
  );
  await log.append(ACCOUNT, () => [
    historyCreated(),
    datasetCreated('00000000000000c1', 1, { content: singleFileContent('x') }),
  ]);
  const flushed = waitUntilPeersHoldAllData(
    { ...omitGuards('unplaceable'), ...common, replication, isPaused: () => false, isStuck: () => false },
    { ...omitGuards('isPatient'), waitMs: 60_000 },
  );
  await start(logs);
  await start(blobs);
  expect(await advanceUntilSettled(clock, flushed)).toBe(true);
  const view = await log.view(ACCOUNT);
  const [dataset] = view.items(HISTORY).datasets;
  if (dataset === undefined) throw new Error('no dataset');
  await advanceClockUntil(clock, async () => (await replication.durability(view, dataset)).state === 'safe');
  expect(replication.status()).toMatchObject({ logAtRisk: 0, atRisk: { blobs: 0 }, safe: { blobs: 1 } });
});

it("sends a former home's entries to a partner", async () => {
  const { clock, log, ledger, lane, leases } = await createFixture();
  const former = await openTestLog({ node: 'former' });
  await former.log.append(ACCOUNT, () => [historyCreated()]);
  await copyAccountLog(former.log, log);
  Object.assign(ledger, { isRestored: undefined });
  const inherited = new InheritedAccountLogReplicator({ ...omitGuards('withholds'), log, leases, ledger, lane, clock });
  const { signal } = new AbortController();
  await inherited.countAll(signal);
  await inherited.sendNext('b', signal);
  expect(lane.offered).toEqual([{ peer: 'b', account: ACCOUNT }]);
});

it("invalidates a restored holder's confirmations", async () => {
  const { clock, ledger, holders } = await createFixture();
  await ledger.confirmLog('writer', 'b', 1, 'old store');
  await start(
    new HolderBackupRestoreDetector({
      ...omitGuards('clock'),
      holders: {
        statuses: () => [{ peerId: 'b', storeId: 'new store' }],
        onChange: (listener) => holders.onChange(listener),
      },
      ledger,
      log: logger,
    }),
  );
  expect(ledger.logConfirmation('writer', 'b')).toBeDefined();
  holders.changed();
  await advanceClockUntil(clock, () => ledger.logConfirmation('writer', 'b') === undefined);
});

it("counts no copy in the institution that 0.1.0's option `domain` names", async () => {
  const { clock, ledger, holders, lane } = await createFixture();
  Object.assign(holders, { domain: undefined });
  await ledger.track([{ blob: 'x', size: 1 }]);
  await ledger.confirmBlobs('b', 'store of b', ['x']);
  const options = { domain: 'b', copies: 1, maySendTo: null, pushDeadlineMs: 60_000, paused: false };
  const omitted = omitGuards('blobRules', 'isAsked', 'fileWorth', 'speedTo');
  await start(
    new BlobReplicator({ ...omitted, blobs: new Set(['x']), ledger, holders, lane, clock, random, logger }, options),
  );
  await advanceClockUntil(clock, () => lane.sent.length > 0);
  expect(lane.sent).toEqual([{ peer: 'repo', blobs: ['x'] }]);
});
