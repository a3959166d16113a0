/** Builds the part of the heartbeat from which the coordinator learns whether its repository is complete. */
import type { DeliveryReport } from '../../../protocol/calls/register.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { ReplicationLedger } from './ledger.js';
import type { RepositoryStore } from './repository-store.js';

type JournalEnds = ReadonlyMap<string, number>;

export interface DeliveryReporterDeps {
  repository: Pick<RepositoryStore, 'current'>;
  ledger: Pick<ReplicationLedger, 'logConfirmation'>;
  /** Returns the last position of each of this node's journals, by writer. */
  journalEnds: () => JournalEnds;
  /** Whether the peer has the entries of this node's accounts that are not in those journals. */
  hasForeign: (peer: string) => boolean;
  hasFilesFor: (peer: string) => boolean;
  clock: Clock;
}

/** `hasForeign` visits every adopted account, and each write can cause a heartbeat. */
const FOREIGN_CHECK_MS = 500;

export class DeliveryReporter {
  /** A busy node always has entries on their way, so it notes its positions and waits until those are confirmed. */
  private awaited: { at: number; ends: JournalEnds } | undefined;
  private delivered: { at: number; storeId: string } | undefined;
  private foreign: { at: number; storeId: string; isDelivered: boolean } | undefined;

  constructor(private readonly deps: DeliveryReporterDeps) {}

  report(): DeliveryReport | undefined {
    const { repository, ledger, journalEnds, hasForeign, hasFilesFor, clock } = this.deps;
    if (repository.current === undefined) return undefined;
    const { peer, storeId } = repository.current;
    const at = clock.monotonic();
    if (this.foreign?.storeId !== storeId || at - this.foreign.at >= FOREIGN_CHECK_MS)
      this.foreign = { at, storeId, isDelivered: hasForeign(peer) };
    const isConfirmed = ([writer, last]: [string, number]) => {
      const confirmed = ledger.logConfirmation(writer, peer);
      return last === 0 || (confirmed?.storeId === storeId && confirmed.position >= last);
    };
    const current = { at, ends: new Map(journalEnds()) };
    const candidates = this.foreign.isDelivered ? [current, this.awaited] : [];
    const reached = candidates.find((noted) => noted !== undefined && [...noted.ends].every(isConfirmed));
    if (reached !== undefined) this.delivered = { at: reached.at, storeId };
    if (reached !== undefined || this.awaited === undefined) this.awaited = current;
    const lagMs = this.delivered?.storeId === storeId ? Math.max(1, Math.round(at - this.delivered.at)) : null;
    return { storeId, lagMs: reached === current ? 0 : lagMs, isSending: hasFilesFor(peer) };
  }
}
