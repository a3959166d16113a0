import { describe, expect, it, onTestFinished } from 'vitest';
import {
  InstitutionLogFollower,
  type InstitutionLogFollowerDeps,
} from '../../../../../node/network/institutions/follower.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const LOG_ID = 'log';
const VECTOR = { segment: { seq: 7 } };
const HOUR_MS = 60 * 60_000;

/** Follows a log that only `writer` writes, while `peer` alone is reachable and announces `theirs`. */
function followWithOnePeer(peer: string, theirs: object) {
  const clock = new ManualClock();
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
    clock,
    logger: silentLogger,
  } as unknown as InstitutionLogFollowerDeps);
  onTestFinished(() => follower.stop());
  return { follower, clock };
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

  it(`${isHolder ? 'still' : 'no longer'} trusts the roles after an hour`, async () => {
    const { follower, clock } = followWithOnePeer(peer, theirs);
    await follower.refresh(LOG_ID);
    expect(follower.isUnconfirmed(LOG_ID)).toBe(false);
    clock.advance(HOUR_MS);
    await follower.refresh(LOG_ID);
    expect(follower.isUnconfirmed(LOG_ID)).toBe(!isHolder);
  });
});

it('trusts the roles again as soon as a neighbour has a copy', async () => {
  const theirs = {};
  const { follower, clock } = followWithOnePeer('neighbour', theirs);
  await follower.refresh(LOG_ID);
  clock.advance(HOUR_MS);
  expect(follower.isUnconfirmed(LOG_ID)).toBe(true);
  Object.assign(theirs, VECTOR);
  await follower.refresh(LOG_ID);
  expect(follower.isUnconfirmed(LOG_ID)).toBe(false);
});
