/** Whose report a coordinator that has lost its data waits for before anything is deleted. */
import { expect, it } from 'vitest';
import { toPeerRow } from '../../../coordinator/members/peer.js';
import { MemberLogDeliveryReports } from '../../../coordinator/repository/reports.js';
import { peerOf } from './peer-of.js';

const SURE = { isUnheard: () => false, isFromBefore: () => false, awaitsLogsOf: () => false };

function late(
  doubts: Partial<NonNullable<ConstructorParameters<typeof MemberLogDeliveryReports>[0]['doubts']>>,
): string[] {
  const rows = () => [peerOf('holder'), peerOf('unseen', { state: 'joined' })].map(toPeerRow);
  const reports = new MemberLogDeliveryReports({
    registry: { rows },
    storeId: () => 'store',
    doubts: { ...SURE, ...doubts },
  });
  reports.observe('holder', { until: 1, storeId: 'store' });
  return reports.list().flatMap(({ name, until }) => (until === undefined ? [name] : []));
}

it('waits for members from before a restore, for logs that are being fetched, and for its first witness', () => {
  expect(late({})).toEqual([]);
  expect(late({ isFromBefore: () => true })).toEqual(['unseen']);
  expect(late({ awaitsLogsOf: () => true })).toEqual(['holder']);
  expect(late({ isUnheard: () => true })).toEqual(['the coordinator']);
});
