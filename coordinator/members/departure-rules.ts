/**
 * Pure decisions that reconcile a member's record with the departure in its credential. Either may be the older one
 * after a restore or takeover. They are ordered by boot and receipt number, never by time.
 */
import type { MemberDeparture } from '../../protocol/trust/credential.js';
import type { CoordinatorPeerView, PeerRecord } from './peer.js';

type ReceiptPosition = Pick<MemberDeparture, 'boot' | 'receipt'>;

export type DepartureDecision =
  | { action: 'none' }
  /** Put this departure into the credential. */
  | { action: 'sign'; departure: MemberDeparture }
  /** Mark the member as drained. Unless the node itself confirms it, another member may know that it has resumed. */
  | { action: 'recover'; departure: MemberDeparture; isConfirmed: boolean };

/** `announcedBoot` is the highest boot number that the node is known to have announced to other members. */
export function decideDeparture(
  { record, routable, presence, load }: Pick<CoordinatorPeerView, 'record' | 'routable' | 'presence' | 'load'>,
  departure: MemberDeparture | undefined,
  announcedBoot: number,
): DepartureDecision {
  const recorded = getRecordedDeparture(record);
  if (recorded !== undefined && (departure === undefined || compareReceipts(recorded, departure) > 0))
    return { action: 'sign', departure: recorded };
  if (departure === undefined || departure.isVoid) return { action: 'none' };
  const voiding: DepartureDecision = { action: 'sign', departure: { ...departure, isVoid: true } };
  if (announcedBoot > departure.boot || hasResumed(record, departure)) return voiding;
  if (recorded !== undefined) return { action: 'none' };
  if (presence !== 'alive') return { action: 'recover', departure, isConfirmed: false };
  if (!routable) return { action: 'none' };
  // A connected node that never got its receipt must drain again, and may cancel instead.
  return load?.state === 'drained' ? { action: 'recover', departure, isConfirmed: true } : voiding;
}

/** Whether the departure in a credential voids the receipt, or belongs to a later drain. */
function isReceiptOutdated(receipt: ReceiptPosition, departure: MemberDeparture | undefined): boolean {
  if (departure === undefined) return false;
  const order = compareReceipts(departure, receipt);
  return order > 0 || (order === 0 && departure.isVoid === true);
}

/**
 * Returns a drained node's record as that of a member if the credential contradicts its receipt, and notes a credential
 * that carries the receipt. Returns the same object if nothing changes.
 */
export function reconcileDrainedRecord(record: PeerRecord, departure: MemberDeparture | undefined): PeerRecord {
  const recorded = getRecordedDeparture(record);
  if (recorded === undefined) return record;
  const isShared = departure !== undefined && compareReceipts(departure, recorded) === 0;
  const wasShared = record.sharedReceipt === record.receipt;
  // A credential loses its departure if the node joins again, or if a coordinator before 0.6.0 renews it.
  if (isReceiptOutdated(recorded, departure) || (wasShared && !isShared)) {
    // Without a registration, the node's version is unknown, which only `joined` allows.
    const state = record.last === undefined ? 'joined' : 'joining';
    return { ...record, state, receipt: undefined, leftAt: undefined, sharedReceipt: undefined };
  }
  return isShared && !wasShared ? { ...record, sharedReceipt: record.receipt } : record;
}

/** Returns the record as drained. This is no state transition: the record has missed the states in between. */
export function withRecoveredDeparture(record: PeerRecord, departure: MemberDeparture): PeerRecord {
  const { boot: receiptBoot, leftAt } = departure;
  const receipt = String(departure.receipt);
  return { ...record, state: 'drained', receipt, sharedReceipt: receipt, receiptBoot, leftAt, awayUntil: undefined };
}

function getRecordedDeparture(record: PeerRecord): MemberDeparture | undefined {
  const { state, last, receiptBoot = 0, leftAt = 0 } = record;
  const receipt = Number(record.receipt);
  if (state !== 'drained' || !(receipt > 0)) return undefined;
  const boot = Math.max(receiptBoot, last?.boot ?? 0);
  return { receipt, boot, mark: last?.boot === boot ? last.mark : undefined, leftAt: Math.floor(leftAt) };
}

function hasResumed({ state, last, voidReceipt }: PeerRecord, departure: MemberDeparture): boolean {
  if (last === undefined) return false;
  if (last.boot !== departure.boot) return last.boot > departure.boot;
  const hasServedSince = state === 'serving' && (last.mark ?? 0) > (departure.mark ?? Number.POSITIVE_INFINITY);
  return hasServedSince || voidReceipt === String(departure.receipt);
}

function compareReceipts(a: ReceiptPosition, b: ReceiptPosition): number {
  return a.boot - b.boot || a.receipt - b.receipt;
}
