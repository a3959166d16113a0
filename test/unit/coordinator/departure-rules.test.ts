import { describe, expect, it } from 'vitest';
import {
  decideDeparture,
  reconcileDrainedRecord,
  withRecoveredDeparture,
} from '../../../coordinator/members/departure-rules.js';
import { createPeerRecord, type PeerLoad, type PeerRecord } from '../../../coordinator/members/peer.js';

const departure = { receipt: 7, boot: 3, mark: 10, leftAt: 1000 };
const voided = { ...departure, isVoid: true as const };
const last = { boot: 3, bootNonce: '', storeId: '', mark: 10 };
const unknown = createPeerRecord('peer', 0);
const serving: PeerRecord = { ...unknown, state: 'serving', last };
const drained: PeerRecord = { ...serving, state: 'drained', receipt: '7', leftAt: 1000 };

function toOffline(record: PeerRecord) {
  return { record, routable: false, presence: 'away' as const, load: undefined };
}

function toConnected(state?: PeerLoad['state']) {
  const load = state && { state, slots: 0, queued: 0, running: 0, freeBytes: 0, atRiskBytes: 0, sequence: 1 };
  return { record: serving, routable: load !== undefined, presence: 'alive' as const, load };
}

describe('the departure in a credential', () => {
  it.each([undefined, { ...voided, receipt: 6 }, { ...voided, boot: 2, receipt: 1001, leftAt: 2000 }])(
    'replaces %j after a drain',
    (earlier) => expect(decideDeparture(toOffline(drained), earlier, 0)).toEqual({ action: 'sign', departure }),
  );

  it.each([
    ['has registered a later start', toOffline({ ...serving, last: { ...last, boot: 4 } }), 0],
    ['has announced a later start', toOffline(drained), 4],
    ['has reopened its drain', toOffline({ ...serving, state: 'draining', voidReceipt: '7' }), 0],
    ['has served later in the same start', toOffline({ ...serving, last: { ...last, mark: 11 } }), 0],
    ['is still waiting for its receipt', toConnected('draining'), 0],
  ])('is voided if the node %s', (_, peer, announcedBoot) => {
    expect(decideDeparture(peer, departure, announcedBoot)).toEqual({ action: 'sign', departure: voided });
  });

  it("is confirmed only by the node's own heartbeat", () => {
    expect(decideDeparture(toOffline(serving), departure, 3)).toMatchObject({ action: 'recover', isConfirmed: false });
    expect(decideDeparture(toConnected(), departure, 0)).toEqual({ action: 'none' });
    expect(decideDeparture(toConnected('drained'), departure, 0)).toMatchObject({ isConfirmed: true });
  });

  it.each([unknown, serving, drained])('stays void although the record says $state', (record) => {
    expect(decideDeparture(toOffline(record), voided, 0)).toEqual({ action: 'none' });
  });
});

describe('a drained record', () => {
  it.each([voided, { ...departure, boot: 4, receipt: 1 }])('counts as a member again after %j', (later) => {
    expect(reconcileDrainedRecord(drained, later)).toMatchObject({ state: 'joining', receipt: undefined });
  });

  it('survives a credential without its departure, unless an earlier one had it', () => {
    expect(reconcileDrainedRecord(drained, undefined)).toBe(drained);
    const shared = reconcileDrainedRecord(drained, departure);
    expect(shared.state).toBe('drained');
    expect(reconcileDrainedRecord(shared, undefined).state).toBe('joining');
  });

  it('can be recovered without a registration', () => {
    const recovered = withRecoveredDeparture(unknown, departure);
    expect(reconcileDrainedRecord(recovered, departure)).toBe(recovered);
    expect(reconcileDrainedRecord(recovered, voided).state).toBe('joined');
  });
});
