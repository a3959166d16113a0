import { expect, it } from 'vitest';
import { toOperatorNodeListEntry } from '../../../coordinator/members/peer.js';
import { createRegistryPeer } from './registry-peer.js';

const STOPPED_AT = 10_000;
const NOTHING = { changes: 0, objects: 0, bytes: 0, uploads: 0, unusedUploads: 0, outcomes: 0 };

it.each([
  ['its stop report, if its last heartbeat is older', 9000, 20, 20],
  ['nothing, if its stop has sent what its last heartbeat counted', 9000, 0, 0],
  ['a heartbeat that came after its stop report', 11_000, 0, 500],
])('the data at risk at a stopped node is %s', (_, reportedAt, waitingBytes, expected) => {
  const stop = { at: STOPPED_AT, waiting: { ...NOTHING, bytes: waitingBytes } };
  const peer = createRegistryPeer('Lyon', { stop, report: { at: reportedAt, atRiskBytes: 500 } }, STOPPED_AT);
  expect(toOperatorNodeListEntry(peer).atRiskBytes).toBe(expected);
});
