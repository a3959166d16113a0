import { describe, expect, it } from 'vitest';
import { restoreForgottenReceipts } from '../../../coordinator/drains/forgotten-receipts.js';
import { type PeerRecord, withPeerState } from '../../../coordinator/members/peer.js';
import { readVotingMembers } from '../../../coordinator/standby/survey.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { parseStoredJson } from '../../../protocol/runtime/store/store.js';
import {
  CoordinatorDrainFixture,
  computeMerkleRootHex,
  DRAINING_NODE,
  FREIBURG,
} from '../../fixtures/coordinator/drain-fixture.js';

/** Drains a node, and then stores the record that `change` makes of the one from before the receipt. */
async function drainAndOverwrite(change: (before: PeerRecord, drained: PeerRecord) => PeerRecord) {
  const world = await CoordinatorDrainFixture.create();
  const { store, records, drains } = world;
  world.addHolder(FREIBURG, []);
  const before = { ...(records.get(DRAINING_NODE) as PeerRecord), name: 'Uppsala' };
  records.set(DRAINING_NODE, before);
  await drains.announce(DRAINING_NODE, undefined);
  await world.send([], 1);
  await world.compared([], 1);
  await drains.receipt(DRAINING_NODE, computeMerkleRootHex([]));
  await world.until(() => store.getSync('drains', DRAINING_NODE) === undefined);
  const value = JSON.stringify(change(before, records.get(DRAINING_NODE) as PeerRecord));
  await store.commit([{ ns: 'peers', key: DRAINING_NODE, value }]);
  const restore = async () => {
    await restoreForgottenReceipts({ store, log: silentLogger });
    return parseStoredJson<PeerRecord>(await store.get('peers', DRAINING_NODE));
  };
  return { world, restore };
}

describe('a node with a stored receipt and a record that says draining', () => {
  it("is corrected to drained, and does not count towards a standby's majority before that", async () => {
    const { world, restore } = await drainAndOverwrite((before) => before);
    await world.store.commit([{ ns: 'receipts', key: '2', value: 'damaged' }]);
    expect(await readVotingMembers(world.store)).toEqual([]);
    expect(await restore()).toMatchObject({ state: 'drained', receipt: '1', leftAt: world.clock.now() });
  });

  it.each<[string, (before: PeerRecord, drained: PeerRecord) => PeerRecord]>([
    ['has started again', (before) => ({ ...before, last: { boot: 2, bootNonce: 'n2', storeId: 's' } })],
    ['has reopened its drain', (_before, drained) => withPeerState(drained, 'draining')],
  ])('stays draining if it %s', async (_what, change) => {
    const { world, restore } = await drainAndOverwrite(change);
    expect(await readVotingMembers(world.store)).toHaveLength(1);
    expect((await restore())?.state).toBe('draining');
  });

  it('stays draining if an older version reopened the drain, and the node announced it again', async () => {
    const { world, restore } = await drainAndOverwrite((before) => before);
    world.setState(DRAINING_NODE, 'draining');
    await world.drains.announce(DRAINING_NODE, undefined);
    expect((await restore())?.state).toBe('draining');
  });
});
