/**
 * Tracks the time up to which each member has delivered its log entries. A blob is deleted only after all members that
 * could reference it have reported. Held only in memory, so after a restart each member counts as late until its first
 * heartbeat.
 */
import type { DeliveryReport } from '../../protocol/calls/register.js';
import { type MemberWritesKnownUntil, sortByWritesKnownUntil } from '../../protocol/deletion/decision.js';
import type { MemberNodeRegistry } from '../members/registry.js';

interface WriteReport {
  until: number;
  logUntil?: number | undefined;
  storeId: string;
}

export class NodeToCoordinatorLogWatermarks {
  private readonly written = new Map<string, WriteReport>();
  private readonly deliveries = new Map<string, DeliveryReport | undefined>();
  /** When a holder last asked for the members' reports. Each new value makes the members report at once. */
  wantedAt: number | undefined;

  constructor(
    private readonly deps: {
      registry: Pick<MemberNodeRegistry, 'rows'>;
      /**
       * Returns the repository's current store id. A member's report of delivered log entries counts only if it names
       * this id.
       */
      storeId: () => string;
      /** Checks for gaps in the coordinator's knowledge after data loss. */
      doubts: {
        /**
         * Whether the coordinator may not know all members: it was recreated from its key, or its standby may have
         * taken over.
         */
        isUnheard(): boolean;
        /** Whether the member joined before a restore, so that its registration may have been lost. */
        isFromBefore(peer: string): boolean;
        awaitsLogsOf(peer: string): boolean;
      };
    },
  ) {}

  observe(peer: string, written: WriteReport | undefined, delivery?: DeliveryReport): void {
    this.deliveries.set(peer, delivery);
    if (written === undefined) this.written.delete(peer);
    else this.written.set(peer, written);
  }

  /**
   * Lists the time up to which each member has delivered its log entries; blob deletion waits for these reports. Skips
   * revoked, drained and never-registered members. After data loss, a report counts only once the logs that the member
   * holds for others are recovered too. `instead` can override a member's report.
   */
  list(instead?: (peer: string) => WriteReport | undefined): MemberWritesKnownUntil[] {
    const storeId = this.deps.storeId();
    const { doubts } = this.deps;
    const reports: MemberWritesKnownUntil[] = doubts.isUnheard() ? [{ name: 'the coordinator', until: undefined }] : [];
    for (const { peerId, name } of this.listExpected()) {
      const written = instead?.(peerId) ?? this.written.get(peerId);
      const counts = written?.storeId === storeId && !doubts.awaitsLogsOf(peerId);
      const logUntil = counts && written.logUntil !== undefined ? { logUntil: written.logUntil } : {};
      reports.push({ name, until: counts ? written.until : undefined, ...logUntil });
    }
    return sortByWritesKnownUntil(reports);
  }

  /** Lists the same members with their last reports, as far as these count. */
  listDeliveries(): { peerId: string; name: string; delivery: DeliveryReport | undefined }[] {
    const { doubts, storeId } = this.deps;
    const strangers = doubts.isUnheard() ? [{ peerId: '', name: 'the rest of the network' }] : [];
    return [...this.listExpected(), ...strangers].map(({ peerId, name }) => {
      const delivery = this.deliveries.get(peerId);
      const counts = delivery?.storeId === storeId() && !doubts.awaitsLogsOf(peerId);
      return { peerId, name, delivery: counts ? delivery : undefined };
    });
  }

  private listExpected(): { peerId: string; name: string }[] {
    return this.deps.registry.rows().filter(({ peerId, state }) => {
      if (state === 'revoked' || state === 'drained') return false;
      return state !== 'joined' || this.deps.doubts.isFromBefore(peerId);
    });
  }
}
