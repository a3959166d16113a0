import { beforeEach, expect, it } from 'vitest';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';
import { MemberPublicUrlVerifier } from '../../../coordinator/peers/url-checks.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createRegistryPeer } from './registry-peer.js';

let peer: CoordinatorPeerView;
let nowMs: number;
/** The results of the next requests. Later ones succeed. */
let results: boolean[];
let told: boolean[];
let verifier: MemberPublicUrlVerifier;

async function pass(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    nowMs += 1000;
    verifier.checkIfDue('node', nowMs);
    await yieldToEventLoop();
  }
}

beforeEach(async () => {
  peer = createRegistryPeer('node', { publicUrl: 'https://node.example' });
  nowMs = 0;
  results = [];
  told = [];
  verifier = new MemberPublicUrlVerifier({
    registry: {
      get: () => peer,
      urlChecked(_peer, _url, url) {
        peer = { ...peer, url };
      },
    },
    reachability: { url: async () => ({ verified: results.shift() ?? true, reason: '', atMs: nowMs }) },
    tell: (_peer, { ok }) => void told.push(ok),
    background: new BackgroundTasks({ log: silentLogger }),
    log: silentLogger,
  });
  await pass(1);
});

it('notices a broken URL in 20 s, which leaves 10 s for the two time-outs', async () => {
  results = [false, false];
  await pass(20);
  expect([peer.url.verified, told]).toEqual([false, [true, false]]);
});

it('keeps a URL that fails once, and repeats an unchanged result only after a registration', async () => {
  results = [false];
  await pass(60);
  expect([peer.url.verified, told]).toEqual([true, [true]]);
  verifier.check('node');
  await pass(1);
  expect(told).toEqual([true, true]);
});
