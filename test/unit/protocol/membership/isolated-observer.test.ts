import { expect, it } from 'vitest';
import { FAILURE_DETECTOR_TICK_MS, FailureDetector } from '../../../../protocol/membership/detector.js';

it('finds a death that happened during its isolation, although no member remembers it', () => {
  const peers = ['early', 'late', 'dead'];
  const detector = new FailureDetector({ self: 'self', random: () => 0 }, 0);
  const accused = new Set<string>();
  let now = 0;
  const pass = (ms: number) => {
    for (const end = now + ms; now < end;) {
      now += FAILURE_DETECTOR_TICK_MS;
      for (const action of detector.tick(now)) {
        if (action.do === 'probe') detector.answered(action.peer);
        if (action.do === 'accuse') accused.add(action.accusation.peer);
      }
    }
  };
  detector.watch(peers);
  for (const peer of peers) detector.announced({ peer, boot: 1, refutation: 0, sequence: 1 });
  pass(10_000);
  expect(peers.flatMap((peer) => detector.lost(peer, 'silent'))).toEqual([]);
  pass(120_000);
  detector.connected('early');
  pass(20_000);
  detector.connected('late');
  pass(30_000);
  expect([...accused]).toEqual(['dead']);
  expect(peers.map((peer) => detector.get(peer)?.liveness)).toEqual(['alive', 'alive', 'dead']);
});

it('fetches the announcements that it missed when it reconnects after its isolation', () => {
  const peers = ['a', 'b', 'c', 'd'];
  const detector = new FailureDetector({ self: 'self', random: () => 0 }, 0);
  detector.watch(peers);
  for (const peer of peers) detector.announced({ peer, boot: 1, refutation: 0, sequence: 1 });
  for (const peer of peers) detector.connected(peer);
  detector.disconnected('d');
  expect(detector.connected('d')).toEqual([]);
  for (const peer of peers) detector.disconnected(peer);
  const actions = peers.flatMap((peer) => detector.connected(peer));
  expect(actions).toEqual(['a', 'b', 'c'].map((peer) => ({ do: 'compare', peer })));
});
