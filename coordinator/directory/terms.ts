/**
 * Detects that the coordinator was restored from a backup, and starts a new term. A restored coordinator has lost
 * recent admissions, revocations and account moves. Each member therefore presents a progress token: the coordinator's
 * own signed record of its progress. If a token is ahead of the store, a new term begins. Epochs and revocation numbers
 * start with the term, so none is issued twice, and node numbers continue well above the highest one reported. The
 * coordinator does not wait for absent members.
 * Members also supply the lost data: the signed member list (registration.ts) and the accounts with their leases
 * (`CoordinatorAccountDirectory.restore`). All open invitations are withdrawn, because some may have been used since
 * the backup.
 * A data folder created by the `restore` command begins a term at its first start, and a coordinator recreated from its
 * key does so at the first progress token, from which it also recovers the network key. Both derive the term from the
 * clock, so that it exceeds all earlier ones. A promoted standby begins the term in its coordinator list. A coordinator
 * with a standby never overrides a higher term (seat.ts).
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type DataFolderStartHistory, startHistoryIncludes } from '../../protocol/runtime/store/lineage.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { SignedCoordinatorList } from '../../protocol/trust/coordinator-list.js';
import { SOLE_COORDINATOR_MACHINE_NUMBER } from '../../protocol/trust/coordinator-list.js';
import { composeEpochFromCoordinatorTerm, getCoordinatorTermFromEpoch } from '../../protocol/trust/epoch.js';
import type { Signer } from '../../protocol/trust/identity.js';
import {
  type CoordinatorStateWatermark,
  issueCoordinatorStateWatermark,
  verifyCoordinatorStateWatermark,
} from '../../protocol/trust/witness.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorSerialNumberCounters } from './counters.js';
import { getNextCoordinatorSerialNumber } from './counters.js';
import type { NodeInvitationService } from './invitations.js';
import type { SharedNetworkEncryptionKey } from './network-key.js';
import type { CoordinatorRoleAndListTracker } from './seat.js';

const KEY = 'restored';
const RENEWED = 'storeRenewed';
/**
 * Key of the row that records for which restore from backup a new term was already started. Its value is the store id,
 * which each restore changes.
 */
const BEGUN_FOR = 'termBegunFor';
/**
 * After a restore, the new coordinator term is the number of hours since this date. This assumes less than one restore
 * per hour on average.
 */
const TERMS_BEGAN_MS = Date.UTC(2024, 0, 1);
const HOUR_MS = 3600 * 1000;
/**
 * Interval at which members are sent the coordinator's signed progress record, which they save so that it can detect
 * its own restore from backup. A shorter interval applies after it issues a number, such as an epoch.
 */
const WITNESS_EVERY_MS = 60_000;
const WITNESS_SOON_MS = 5000;

const stored = z.object({
  at: z.number(),
  term: z.number(),
  said: z.string(),
  invitations: z.number(),
  isTakeover: z.boolean().optional(),
});
/** Record of a restore or takeover: when it was detected, what revealed it, and how many invitations were withdrawn. */
export type CoordinatorRestoreRecord = z.output<typeof stored>;

/** How long the restore notice is shown to operators. */
const SHOWN_MS = 30 * 24 * 3600 * 1000;
const TAKEOVER_SHOWN_MS = 24 * HOUR_MS;

export interface CoordinatorRestoreDetectorDeps {
  store: KeyValueStore;
  lineage: Pick<DataFolderStartHistory, 'announce' | 'starts' | 'now' | 'weightyMark'>;
  counters: CoordinatorSerialNumberCounters;
  invitations: Pick<NodeInvitationService, 'withdrawAll'>;
  networkKey: SharedNetworkEncryptionKey;
  seat: Pick<CoordinatorRoleAndListTracker, 'term' | 'isActive' | 'publish'> | undefined;
  signer: Signer;
  clock: Clock;
  log: Logger;
}

export class CoordinatorRestoreDetector {
  private restored: CoordinatorRestoreRecord | undefined;
  private renewed = 0;
  /**
   * Whether a member has presented a coordinator list with a standby. New terms must then avoid the term numbers
   * reserved for the listed machines.
   */
  private knowsOfSeats = false;
  /**
   * The value of the store's write counter last sent to members, and when. Undefined until they have been notified of
   * this process start.
   */
  private lastSent: { mark: number; atMs: number } | undefined;
  private last: { of: string; token: string } | undefined;
  /** Serialises term changes, so that concurrent reports from two members start only one term. */
  private readonly mutex = new Semaphore(1);

  constructor(
    private readonly deps: CoordinatorRestoreDetectorDeps,
    private readonly options: { network: string; storeId: string; isRestored: boolean },
  ) {}

  async start(): Promise<void> {
    const { store, seat, counters } = this.deps;
    this.restored = stored.optional().parse(parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.meta, KEY)));
    this.renewed = z.number().parse(parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.meta, RENEWED)) ?? 0);
    const promotedTo = seat?.isActive ? seat.term : 0;
    if (promotedTo > this.term) await this.write('its promotion', () => counters.takeOver(promotedTo), true);
    if (this.options.isRestored) await this.beginAfterRestore();
  }

  private async beginAfterRestore(): Promise<void> {
    const { store, counters } = this.deps;
    const { storeId } = this.options;
    // A coordinator recreated from its key starts its term later, when the first member reports the coordinator's
    // earlier progress.
    if (
      counters.isUnheard ||
      parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.meta, BEGUN_FOR)) === storeId
    )
      return;
    await this.begin(Math.max(this.term + 1, this.termByClock), counters.nodeNumber, 'its data folder');
    // A crash before this write begins one more term, which is harmless.
    await store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: BEGUN_FOR, value: JSON.stringify(storeId) }]);
  }

  private get termByClock(): number {
    return Math.floor((this.deps.clock.now() - TERMS_BEGAN_MS) / HOUR_MS);
  }

  get term(): number {
    return this.deps.counters.term;
  }

  /** Whether this term began with a takeover. Unlike a restore, a takeover loses no acknowledged directory change. */
  get isTakeover(): boolean {
    return this.restored?.isTakeover === true;
  }

  /**
   * The repository's store id. It changes with each term and after file loss, which invalidates earlier confirmations.
   */
  get storeId(): string {
    const { storeId } = this.options;
    if (this.term === 1 && this.renewed === 0) return storeId;
    const named = `${storeId}/${this.term}${this.renewed === 0 ? '' : `/${this.renewed}`}`;
    return createHash('sha256').update(named).digest('hex').slice(0, storeId.length);
  }

  /** Changes the store id after the repository has lost data that it had confirmed. */
  async renewStore(): Promise<void> {
    const renewed = this.renewed + 1;
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: RENEWED, value: String(renewed) }]);
    this.renewed = renewed;
  }

  /** Records that members are about to learn of this process start. Call it before welcoming the first member. */
  async announce(): Promise<void> {
    const { lineage, clock } = this.deps;
    await lineage.announce();
    this.lastSent ??= { mark: lineage.now.mark, atMs: clock.monotonic() - WITNESS_SOON_MS };
  }

  /** Returns a new signed record of the coordinator's progress, if one is due to be sent to the connected members. */
  news(): string | undefined {
    const { lineage, clock } = this.deps;
    const { mark } = lineage.now;
    if (this.lastSent === undefined || mark <= this.lastSent.mark) return undefined;
    const now = clock.monotonic();
    const pauseMs = lineage.weightyMark > this.lastSent.mark ? WITNESS_SOON_MS : WITNESS_EVERY_MS;
    if (now - this.lastSent.atMs < pauseMs) return undefined;
    this.lastSent = { mark, atMs: now };
    return this.witness();
  }

  /** Returns the signed record of the coordinator's progress that members store. Call `announce` first. */
  witness(): string {
    const { lineage, counters, signer, networkKey } = this.deps;
    const witness: CoordinatorStateWatermark = {
      network: this.options.network,
      term: this.term,
      ...lineage.now,
      nodeNumber: counters.nodeNumber,
      networkKey: networkKey?.sealed,
    };
    const of = JSON.stringify(witness);
    if (this.last?.of !== of) this.last = { of, token: issueCoordinatorStateWatermark(signer, witness) };
    return this.last.token;
  }

  /**
   * Compares the coordinator's signed progress record, as saved by a member, with the store. Durably starts a new term
   * if the store is behind. Call it before acting on the member's registration.
   */
  async hear(token: string, from: string, roster?: SignedCoordinatorList): Promise<void> {
    const { signer, lineage, counters, log } = this.deps;
    let reported: CoordinatorStateWatermark;
    try {
      reported = verifyCoordinatorStateWatermark(token, { network: this.options.network, coordinator: signer.peerId });
    } catch (error) {
      log.warn({ from, reason: describeError(error) }, 'member presented an invalid coordinator progress token');
      return;
    }
    await this.mutex.run(async () => {
      if (roster !== undefined && roster.active !== SOLE_COORDINATOR_MACHINE_NUMBER) {
        this.knowsOfSeats = true;
        // The coordinator list's term can exceed the term in the member's saved progress record, if the member learnt
        // of a takeover only from its peers.
        if (roster.term > this.term) reported.term = Math.max(reported.term, roster.term);
      }
      this.rejectHigherTerm(reported.term);
      if (this.isTakeover) counters.noteGiven('nodeNumber', reported.nodeNumber);
      if (this.isTermUnsaved) await this.write(from, () => counters.sameTerm());
      // A restored coordinator that began its term before any member registered knows only the backup's node numbers.
      // It needs another term if a member reports a higher one.
      const isBehind = this.options.isRestored === true && reported.nodeNumber > counters.nodeNumber;
      if (!isBehind && !hasLostCoordinatorState(reported, { term: this.term, starts: lineage.starts })) return;
      this.deps.networkKey.recall(reported.networkKey);
      await this.begin(
        Math.max(this.term, reported.term) + 1,
        Math.max(counters.nodeNumber, reported.nodeNumber),
        from,
      );
    });
  }

  /**
   * Starts a new term if a member holds a lease with an epoch above the last one issued, which reveals a restore from
   * backup even without a signed progress record.
   */
  async hearEpoch(epoch: number, from: string): Promise<void> {
    await this.mutex.run(async () => {
      const { counters } = this.deps;
      if (epoch <= composeEpochFromCoordinatorTerm(this.term, counters.epoch)) return;
      this.rejectHigherTerm(getCoordinatorTermFromEpoch(epoch));
      await this.begin(getCoordinatorTermFromEpoch(epoch) + 1, counters.nodeNumber, from);
    });
  }

  /** Whether the given time is before the coordinator last detected a restore. */
  isBeforeRestore(at: number): boolean {
    return this.isTermUnsaved || (this.restored !== undefined && at <= this.restored.at);
  }

  /** Returns the latest restore or takeover while it is recent enough to show to the operator. */
  notice(): CoordinatorRestoreRecord | null {
    const { restored } = this;
    const shownMs = this.isTakeover ? TAKEOVER_SHOWN_MS : SHOWN_MS;
    return restored !== undefined && this.deps.clock.now() - restored.at < shownMs ? restored : null;
  }

  /** Whether the write that began this term failed. It is retried when the next member registers. */
  private get isTermUnsaved(): boolean {
    return this.term > (this.restored?.term ?? 1);
  }

  private rejectHigherTerm(term: number): void {
    if (this.deps.counters.isSeated && term > this.term) throw standbyErrors('superseded', { term });
  }

  private begin(term: number, nodeNumber: number, said: string): Promise<void> {
    const { counters } = this.deps;
    const above = counters.isUnheard ? this.termByClock : 0;
    const lowest = Math.max(term, above);
    const next =
      counters.isSeated || this.knowsOfSeats ? getNextCoordinatorSerialNumber(lowest - 1, counters.seat) : lowest;
    return this.write(said, () => counters.beginTerm(next, nodeNumber));
  }

  /** Atomically saves the new term and withdraws all open invitations, which may have been used since the backup. */
  private async write(said: string, counted: () => KeyValueWriteOp, isTakeover?: true): Promise<void> {
    const { store, invitations, clock, log } = this.deps;
    await invitations.withdrawAll(async (withdrawals) => {
      // Read and commit the counters in the same tick, or a number issued in between would be reissued after a restart.
      const numbers = counted();
      const restored: CoordinatorRestoreRecord = {
        at: clock.now(),
        term: this.term,
        said,
        invitations: withdrawals.length,
        ...(isTakeover && { isTakeover }),
      };
      const notice: KeyValueWriteOp = {
        ns: COORDINATOR_STORE_NAMESPACES.meta,
        key: KEY,
        value: JSON.stringify(restored),
      };
      await store.commit([numbers, ...withdrawals, notice, ...this.deps.networkKey.ops()]);
      this.restored = restored;
      if (isTakeover) log.warn(restored, 'taking over as the active coordinator in a new term');
      else log.warn(restored, 'coordinator was restored from a backup; starting a new term');
    });
    await this.deps.seat?.publish(this.options.network, this.term);
  }
}

/**
 * Whether the coordinator's signed progress record, returned by a member, is ahead of its store, as after a restore
 * from backup. Records from earlier terms are ignored.
 */
export function hasLostCoordinatorState(
  reported: CoordinatorStateWatermark,
  own: { term: number; starts: readonly { nonce: string; mark: number }[] },
): boolean {
  if (reported.term !== own.term) return reported.term > own.term;
  return !startHistoryIncludes(reported, own.starts);
}

export function formatCoordinatorRestoreNotice({
  said,
  invitations,
  isTakeover,
}: Omit<CoordinatorRestoreRecord, 'at' | 'term'>): string {
  const withdrawn =
    invitations === 0
      ? ''
      : ` ${invitations} open invitation${invitations === 1 ? ' was' : 's were'} withdrawn: create new ones.`;
  if (isTakeover) return `This coordinator was the standby, and has taken over.${withdrawn}`;
  return `This coordinator was restored from a backup (detected from ${said}). Newer data is recovered from the nodes as they register. Repeat any revocation that is no longer listed.${withdrawn}`;
}
