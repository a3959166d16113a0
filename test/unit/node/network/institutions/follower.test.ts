import { describe, expect, it, onTestFinished } from 'vitest';
import {
  InstitutionLogFollower,
  type InstitutionLogFollowerDeps,
} from '../../../../../node/network/institutions/follower.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { MemoryStore } from '../../../../fixtures/coordinator/support.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const LOG_ID = 'log';
const VECTOR = { segment: { seq: 7 } };
const HOUR_MS = 60 * 60_000;

/** Follows a log that only `writer` writes, while `peer` alone is reachable and announces `theirs`. */
function followWithOnePeer(
  peer: string,
  theirs: object,
  { clock = new ManualClock(), store = new MemoryStore() } = {},
) {
  const holder = { peer, domain: 'Lyon', kind: 'node', capacityBytes: 2 ** 30, serving: true, connected: true };
  const follower = new InstitutionLogFollower({
    self: 'self',
    coordinator: 'coordinator',
    nodesOf: () => ['writer'],
    hasLeft: () => false,
    log: { vector: async () => VECTOR },
    courier: {
      pull: async (_peer: string, _id: string, _signal: AbortSignal, onVector: (vector: object) => void) => {
        onVector(theirs);
        return 0;
      },
    },
    holders: { list: () => [holder] },
    isFrozen: () => false,
    store,
    clock,
    logger: silentLogger,
  } as unknown as InstitutionLogFollowerDeps);
  onTestFinished(() => follower.stop());
  return { follower, clock, store };
}

describe.each([
  { responder: "the institution's node", peer: 'writer', theirs: {}, isHolder: true },
  { responder: 'the repository', peer: 'coordinator', theirs: {}, isHolder: true },
  { responder: 'a neighbour with a copy', peer: 'neighbour', theirs: VECTOR, isHolder: true },
  { responder: 'a neighbour without a copy', peer: 'neighbour', theirs: {}, isHolder: false },
])('while only $responder responds', ({ peer, theirs, isHolder }) => {
  it(`${isHolder ? 'confirms' : 'does not confirm'} the copy, on which clean-up rules depend`, async () => {
    const { follower } = followWithOnePeer(peer, theirs);
    expect(await follower.confirm(LOG_ID)).toBe(isHolder);
    expect(follower.isUnanswered(LOG_ID)).toBe(!isHolder);
  });
});

describe.each([
  { responder: "the institution's node", peer: 'writer', theirs: {}, confirms: true },
  { responder: 'the repository', peer: 'coordinator', theirs: VECTOR, confirms: true },
  { responder: 'a repository without a copy', peer: 'coordinator', theirs: {}, confirms: false },
  { responder: 'a neighbour with a copy', peer: 'neighbour', theirs: VECTOR, confirms: false },
])('after a restart, while only $responder responds', ({ peer, theirs, confirms }) => {
  it(`${confirms ? 'still' : 'no longer'} trusts the roles an hour after the last confirmation`, async () => {
    const before = followWithOnePeer('writer', VECTOR);
    await before.follower.refresh(LOG_ID);
    await before.follower.stop();
    before.clock.advance(HOUR_MS - 60_000);
    const { follower, clock } = followWithOnePeer(peer, theirs, before);
    await follower.refresh(LOG_ID);
    expect(follower.isUnconfirmed(LOG_ID)).toBe(false);
    clock.advance(60_000);
    await follower.refresh(LOG_ID);
    expect(follower.isUnconfirmed(LOG_ID)).toBe(!confirms);
  });

  it(`${confirms ? 'trusts' : 'does not trust'} roles that were never confirmed before`, async () => {
    const { follower } = followWithOnePeer(peer, theirs);
    await follower.refresh(LOG_ID);
    expect(follower.isUnconfirmed(LOG_ID)).toBe(!confirms);
  });
});
