/**
 * A coordinator that was put back from a backup has forgotten whom it admitted and revoked, and which accounts moved; what it
 * would say next contradicts what it said before. Members tell it: each shows the coordinator's own signed word on how far it
 * was. One that the store here does not reach begins a new *term*, which stands before all epochs and revocation numbers, so
 * none of them is given twice; node numbers go on well above the highest that was heard of. Nobody waits for members that
 * are away: what they know is taken when they come.
 *
 * What was forgotten comes from the members as well: the member list by its own signatures (registration.ts), accounts by their
 * leases (`restore` of the directory). Invitations do not: one that was used since would be good again, so all are withdrawn.
 *
 * A folder that `restore` has made says so itself, and the term begins with its first start. Nobody has been heard then, so the term is
 * taken from the clock, as below.
 *
 * A coordinator that was made anew from its key alone has forgotten everything. It takes a term that is above all that there can have
 * been, so that it need not wait for every member, and the network's key from the first witness.
 *
 * A promoted standby begins the term that its roster names. A coordinator with a seat never outbids a higher term (seat.ts).
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { goesOnFrom, type Lineage } from '../../protocol/runtime/store/lineage.js';
import { readJson, type Store, type StoreOp } from '../../protocol/runtime/store/store.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { epochOf, termOf } from '../../protocol/trust/epoch.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { Roster } from '../../protocol/trust/roster.js';
import { SOLE_SEAT } from '../../protocol/trust/roster.js';
import { checkWitness, issueWitness, type Witness } from '../../protocol/trust/witness.js';
import { NAMESPACES } from '../namespaces.js';
import type { Counters } from './counters.js';
import { nextOfSeat } from './counters.js';
import type { Invitations } from './invitations.js';
import type { NetworkKey } from './network-key.js';
import type { Seat } from './seat.js';

const KEY = 'restored';
const RENEWED = 'storeRenewed';
/** The storeId of the restored folder for which a term was begun. Each restore draws another. */
const BEGUN_FOR = 'termBegunFor';
/** Terms of a coordinator that knows none: nobody restores one from a backup each hour. */
const TERMS_BEGAN_MS = Date.UTC(2024, 0, 1);
const HOUR_MS = 3600 * 1000;
/** Every member writes a witness to its disk: one in a while, and soon only after a number was given, which must not be given twice. */
const WITNESS_EVERY_MS = 60_000;
const WITNESS_SOON_MS = 5000;

const stored = z.object({
  at: z.number(),
  term: z.number(),
  said: z.string(),
  invitations: z.number(),
  isTakeover: z.boolean().optional(),
});
/** That this coordinator was restored: when it was found out, by whose word, and how many invitations were withdrawn. */
export type Restored = z.output<typeof stored>;

/** Told to operators for so long. */
const SHOWN_MS = 30 * 24 * 3600 * 1000;
const TAKEOVER_SHOWN_MS = 24 * HOUR_MS;

export interface TermsDeps {
  store: Store;
  lineage: Pick<Lineage, 'announce' | 'starts' | 'now' | 'weightyMark'>;
  counters: Counters;
  invitations: Pick<Invitations, 'withdrawAll'>;
  networkKey?: NetworkKey;
  seat?: Pick<Seat, 'term' | 'isActive' | 'publish'> | undefined;
  signer: Signer;
  clock: Clock;
  log: Logger;
}

export class Terms {
  private restored: Restored | undefined;
  private renewed = 0;
  /** A member has shown a roster with seats, whose terms this coordinator must avoid even if it has no seat. */
  private knowsOfSeats = false;
  /** What all who are connected were told last; undefined: nobody knows of this start. */
  private told: { mark: number; atMs: number } | undefined;
  private last: { of: string; token: string } | undefined;
  /** Two members that say the same at once begin one term. */
  private readonly turns = new Limit(1);

  constructor(
    private readonly deps: TermsDeps,
    private readonly options: { network: string; storeId: string; isRestored?: boolean },
  ) {}

  async start(): Promise<void> {
    const { store, seat, counters } = this.deps;
    this.restored = stored.optional().parse(readJson(await store.get(NAMESPACES.meta, KEY)));
    this.renewed = z.number().parse(readJson(await store.get(NAMESPACES.meta, RENEWED)) ?? 0);
    const promotedTo = seat?.isActive ? seat.term : 0;
    if (promotedTo > this.term) await this.write('its promotion', () => counters.takeOver(promotedTo), true);
    if (this.options.isRestored) await this.beginAfterRestore();
  }

  private async beginAfterRestore(): Promise<void> {
    const { store, counters } = this.deps;
    const { storeId } = this.options;
    // One that was made from its key and has heard nobody begins its term with the first witness.
    if (counters.isUnheard || readJson(await store.get(NAMESPACES.meta, BEGUN_FOR)) === storeId) return;
    await this.begin(Math.max(this.term + 1, this.termByClock), counters.nodeNumber, 'its data folder');
    // A crash before this write begins one more term, which is harmless.
    await store.commit([{ ns: NAMESPACES.meta, key: BEGUN_FOR, value: JSON.stringify(storeId) }]);
  }

  private get termByClock(): number {
    return Math.floor((this.deps.clock.now() - TERMS_BEGAN_MS) / HOUR_MS);
  }

  get term(): number {
    return this.deps.counters.term;
  }

  /** After a takeover the directory has every acknowledged change, unlike after a restore. */
  get isTakeover(): boolean {
    return this.restored?.isTakeover === true;
  }

  /** Another one in each term, and after a loss of files: what the repository confirmed before is not all there. */
  get storeId(): string {
    const { storeId } = this.options;
    if (this.term === 1 && this.renewed === 0) return storeId;
    const named = `${storeId}/${this.term}${this.renewed === 0 ? '' : `/${this.renewed}`}`;
    return createHash('sha256').update(named).digest('hex').slice(0, storeId.length);
  }

  /** The repository has lost something that it had confirmed. */
  async renewStore(): Promise<void> {
    const renewed = this.renewed + 1;
    await this.deps.store.commit([{ ns: NAMESPACES.meta, key: RENEWED, value: String(renewed) }]);
    this.renewed = renewed;
  }

  /** Before the first member is welcomed: from then on somebody knows of this start. */
  async announce(): Promise<void> {
    const { lineage, clock } = this.deps;
    await lineage.announce();
    this.told ??= { mark: lineage.now.mark, atMs: clock.monotonic() - WITNESS_SOON_MS };
  }

  /** The witness, when it is time to hand it to all who are connected. */
  news(): string | undefined {
    const { lineage, clock } = this.deps;
    const { mark } = lineage.now;
    if (this.told === undefined || mark <= this.told.mark) return undefined;
    const now = clock.monotonic();
    const pauseMs = lineage.weightyMark > this.told.mark ? WITNESS_SOON_MS : WITNESS_EVERY_MS;
    if (now - this.told.atMs < pauseMs) return undefined;
    this.told = { mark, atMs: now };
    return this.witness();
  }

  /** For members to keep, once this start is announced. */
  witness(): string {
    const { lineage, counters, signer, networkKey } = this.deps;
    const witness: Witness = {
      network: this.options.network,
      term: this.term,
      ...lineage.now,
      nodeNumber: counters.nodeNumber,
      networkKey: networkKey?.sealed,
    };
    const of = JSON.stringify(witness);
    if (this.last?.of !== of) this.last = { of, token: issueWitness(signer, witness) };
    return this.last.token;
  }

  /** What a member shows. On the disk before anything else is decided for it. */
  async hear(token: string, from: string, roster?: Roster): Promise<void> {
    const { signer, lineage, counters, log } = this.deps;
    let heard: Witness;
    try {
      heard = checkWitness(token, { network: this.options.network, coordinator: signer.peerId });
    } catch (error) {
      log.warn({ from, reason: describeError(error) }, 'a member shows a word of this coordinator that is none');
      return;
    }
    await this.turns.run(async () => {
      if (roster !== undefined && roster.active !== SOLE_SEAT) {
        this.knowsOfSeats = true;
        // A member may have heard of a takeover from its peers only.
        if (roster.term > this.term) heard.term = Math.max(heard.term, roster.term);
      }
      this.refuseToOutbid(heard.term);
      if (this.isTakeover) counters.noteGiven('nodeNumber', heard.nodeNumber);
      if (this.isHalfBegun) await this.write(from, () => counters.sameTerm());
      // A term that began before anybody was heard knows only the backup's node numbers.
      const isBehind = this.options.isRestored === true && heard.nodeNumber > counters.nodeNumber;
      if (!isBehind && !isForgotten(heard, { term: this.term, starts: lineage.starts })) return;
      this.deps.networkKey?.recall(heard.networkKey);
      await this.begin(Math.max(this.term, heard.term) + 1, Math.max(counters.nodeNumber, heard.nodeNumber), from);
    });
  }

  /** A lease of this coordinator's that a member holds: from a time before members were shown how far it is. */
  async hearEpoch(epoch: number, from: string): Promise<void> {
    await this.turns.run(async () => {
      const { counters } = this.deps;
      if (epoch <= epochOf(this.term, counters.epoch)) return;
      this.refuseToOutbid(termOf(epoch));
      await this.begin(termOf(epoch) + 1, counters.nodeNumber, from);
    });
  }

  /** Whether this happened before the coordinator last found out that it had forgotten something. */
  isBeforeRestore(at: number): boolean {
    return this.isHalfBegun || (this.restored !== undefined && at <= this.restored.at);
  }

  /** For the operator, while it is news. */
  notice(): Restored | null {
    const { restored } = this;
    const shownMs = this.isTakeover ? TAKEOVER_SHOWN_MS : SHOWN_MS;
    return restored !== undefined && this.deps.clock.now() - restored.at < shownMs ? restored : null;
  }

  /** The write that begins this term failed: the next member that is heard has it done. */
  private get isHalfBegun(): boolean {
    return this.term > (this.restored?.term ?? 1);
  }

  private refuseToOutbid(term: number): void {
    if (this.deps.counters.isSeated && term > this.term) throw standbyErrors('superseded', { term });
  }

  private begin(term: number, nodeNumber: number, said: string): Promise<void> {
    const { counters } = this.deps;
    const above = counters.isUnheard ? this.termByClock : 0;
    const lowest = Math.max(term, above);
    const next = counters.isSeated || this.knowsOfSeats ? nextOfSeat(lowest - 1, counters.seat) : lowest;
    return this.write(said, () => counters.beginTerm(next, nodeNumber));
  }

  /** All or nothing: in a new term with the old invitations, one that was used since the backup would be good again. */
  private async write(said: string, counted: () => StoreOp, isTakeover?: true): Promise<void> {
    const { store, invitations, clock, log } = this.deps;
    await invitations.withdrawAll(async (withdrawals) => {
      // Taken in the same turn as it is written: a number given in between would be given again after a restart.
      const numbers = counted();
      const restored: Restored = {
        at: clock.now(),
        term: this.term,
        said,
        invitations: withdrawals.length,
        ...(isTakeover && { isTakeover }),
      };
      const notice: StoreOp = { ns: NAMESPACES.meta, key: KEY, value: JSON.stringify(restored) };
      await store.commit([numbers, ...withdrawals, notice, ...(this.deps.networkKey?.ops() ?? [])]);
      this.restored = restored;
      if (isTakeover) log.warn(restored, 'this coordinator takes over in a new term');
      else log.warn(restored, 'this coordinator was restored from a backup, and begins a new term');
    });
    await this.deps.seat?.publish(this.options.network, this.term);
  }
}

/** Whether the coordinator said this and does not know it any more. What is of a former term was settled when that ended. */
export function isForgotten(
  heard: Witness,
  own: { term: number; starts: readonly { nonce: string; mark: number }[] },
): boolean {
  if (heard.term !== own.term) return heard.term > own.term;
  return !goesOnFrom(heard, own.starts);
}

export function restoredText({ said, invitations, isTakeover }: Omit<Restored, 'at' | 'term'>): string {
  const withdrawn =
    invitations === 0
      ? ''
      : ` ${invitations} open invitation${invitations === 1 ? ' was' : 's were'} withdrawn: make new ones.`;
  if (isTakeover) return `This coordinator was the standby, and has taken over.${withdrawn}`;
  return `This coordinator was restored from a backup, as ${said} could show. What it had forgotten comes back from the nodes as they register; revoke again whom you do not see as revoked.${withdrawn}`;
}
