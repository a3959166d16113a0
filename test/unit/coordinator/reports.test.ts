/** Tests which reports a coordinator that has lost data waits for before it allows deletions. */
import { expect, it } from 'vitest';
import { toOperatorNodeListEntry } from '../../../coordinator/members/peer.js';
import { NodeToCoordinatorLogWatermarks } from '../../../coordinator/repository/reports.js';
import { NO_DOUBTS } from '../../support/open-guards.js';
import { createRegistryPeer } from './registry-peer.js';

function listMissingReports(doubts: Partial<typeof NO_DOUBTS>): string[] {
  const rows = () =>
    [createRegistryPeer('holder'), createRegistryPeer('unseen', { state: 'joined' })].map((peer) =>
      toOperatorNodeListEntry(peer),
    );
  const reports = new NodeToCoordinatorLogWatermarks({
    registry: { rows },
    storeId: () => 'store',
    doubts: { ...NO_DOUBTS, ...doubts },
  });
  reports.observe('holder', { until: 1, storeId: 'store' });
  return reports.list().flatMap(({ name, until }) => (until === undefined ? [name] : []));
}

it('waits for members from before a restore, for logs that are being fetched, and for its first progress token', () => {
  expect(listMissingReports({})).toEqual([]);
  expect(listMissingReports({ isFromBefore: () => true })).toEqual(['unseen']);
  expect(listMissingReports({ awaitsLogsOf: () => true })).toEqual(['holder']);
  expect(listMissingReports({ isUnheard: () => true })).toEqual(['the coordinator']);
});
