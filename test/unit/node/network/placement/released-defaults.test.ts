/** Uses the folder's services with only the arguments of 0.3.0. Never add an argument here. */
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { LocalOnlyFileConfirmationPruner } from '../../../../../node/network/placement/local-files.js';
import { RestrictedAccountLogReplicator } from '../../../../../node/network/placement/separate-logs.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import {
  ACCOUNT,
  datasetCreated,
  historyCreated,
  openTestLog,
  removeTestLogs,
  singleFileContent,
} from '../../../../fixtures/protocol/log/fixture.js';
import { omitGuards } from '../../../../support/omitted-guards.js';
import { openPlacementGuards } from '../../../../support/placement-guards.js';
import { FakeHolders, FakeReplicationTransport } from '../replication/fake-transport.js';

const BLOB = `bafkr4i${'a'.repeat(52)}`;

afterEach(removeTestLogs);

/** Creates a local-only account with one file. */
async function createFixture() {
  const { log, store, clock, leases } = await openTestLog();
  const key = await NodeKey.generate();
  const { policy, blobRules } = await openPlacementGuards(store, key.peerId);
  await policy.rules.issue(key, { account: ACCOUNT, isLocalOnly: true }, clock.now());
  await log.append(ACCOUNT, () => [
    historyCreated(),
    datasetCreated('00000000000000c1', 1, { content: singleFileContent(BLOB) }),
  ]);
  return { common: { log, store, clock, logger }, leases, policy, blobRules };
}

it('reviews the files of a local-only account', async () => {
  const { common, blobRules } = await createFixture();
  const ledger = new ReplicationLedger(common);
  await ledger.track([{ blob: BLOB, size: 5 }]);
  const reviewed: string[] = [];
  const pruner = new LocalOnlyFileConfirmationPruner({
    ...omitGuards('blobs', 'leases', 'isPaused', 'tally'),
    ...common,
    blobRules,
    ledger,
    onReviewed: (blobs) => reviewed.push(...blobs),
  });
  onTestFinished(() => pruner.stop());
  await pruner.start();
  await expect.poll(() => reviewed).toContain(BLOB);
  expect(await pruner.findNeeds(['unknown'])).toEqual({ awaited: [], held: [] });
});

it('counts the log of a local-only account as at risk', async () => {
  const { common, leases, policy } = await createFixture();
  const holders = new FakeHolders([]);
  const separate = new RestrictedAccountLogReplicator(
    {
      ...omitGuards('gate'),
      ...common,
      policy,
      leases: { current: (account) => leases.current(account), onChange: () => () => {} },
      lane: new FakeReplicationTransport(holders),
      holders,
      storeOf: () => undefined,
      isPaused: () => false,
    },
    { partners: 1, maySendTo: null },
  );
  onTestFinished(() => separate.stop());
  await separate.start();
  expect(separate.atRisk(1, (peer) => peer)).toBe(1);
});
