/**
 * What other nodes wrote for an account that is at home here now: after a take-over or a merge this node's log partners
 * may have none of it, and it would be with the repository alone once the former home has gone. A journal holds only what
 * this node wrote, so these segments are compared and offered account by account.
 *
 * What is to do follows from what is here and from what the ledger says a partner has; nothing is lost by a crash. Until
 * enough partners have it, it counts as at risk like what this node wrote itself.
 */
import { createHash } from 'node:crypto';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import type { SegmentLane } from './holders.js';
import type { Ledger } from './ledger.js';

/** One account may have a long past. */
const OFFER_MS = 10 * 60_000;

/** A node that dies leaves hundreds of accounts at once. Each may have a message of a mebibyte under way. */
const ACCOUNTS_AT_ONCE = 16;

export interface ForeignSegmentsDeps {
  log: Pick<AccountLog, 'census' | 'vector' | 'writers'>;
  leases: LeaseSource;
  ledger: Pick<Ledger, 'foreignConfirmation' | 'confirmForeign' | 'safeForeignEntries'> &
    Partial<Pick<Ledger, 'isRestored'>>;
  lane: SegmentLane;
  /** Whether placement rules keep the account from the peer. */
  withholds?: (account: string, peer: string) => Promise<boolean> | undefined;
  clock: Clock;
}

export class ForeignSegments {
  /** Partner → accounts to be looked at. Kept while a partner is away; it holds no more than the accounts here. */
  private readonly waiting = new Map<string, Set<string>>();
  /** Account at home here → entries of other nodes. */
  private readonly entries = new Map<string, number>();
  /** Accounts to be counted, each with the number of its last change. */
  private readonly uncounted = new Map<string, number>();
  private changes = 0;
  /** Every account was counted once. */
  private isCounted = false;

  constructor(private readonly deps: ForeignSegmentsDeps) {}

  /** The account came home, or another node's entries for it came in. */
  changed(account: string): void {
    this.toCount(account);
    for (const accounts of this.waiting.values()) accounts.add(account);
  }

  /** At the start. */
  async countAll(signal: AbortSignal): Promise<void> {
    for await (const account of this.deps.log.census.writtenByOthers(await this.ownWriters())) this.toCount(account);
    await this.count(signal);
    this.isCounted = true;
  }

  /** What changed since the last time. */
  async count(signal: AbortSignal): Promise<void> {
    for (const [account, change] of this.uncounted) {
      signal.throwIfAborted();
      const here = this.deps.leases.current(account) === undefined ? undefined : await this.describe(account);
      if (here === undefined) this.entries.delete(account);
      else this.entries.set(account, here.entries);
      // What came in meanwhile is to be counted again.
      if (this.uncounted.get(account) === change) this.uncounted.delete(account);
    }
  }

  /** Whether `copies` other domains have all of them; not before they are counted. */
  isSafe(account: string, copies: number, domainOf: (peer: string) => string | undefined): boolean {
    if (!this.isCounted || this.uncounted.has(account)) return false;
    const entries = this.entries.get(account) ?? 0;
    return entries === 0 || this.deps.ledger.safeForeignEntries(account, copies, domainOf) >= entries;
  }

  /** Whether that peer has everything that other nodes wrote for accounts at home here. */
  areAt(peer: string): boolean {
    return (
      this.isCounted && this.uncounted.size === 0 && this.atRisk(1, (one) => (one === peer ? one : undefined)) === 0
    );
  }

  /** Entries that fewer than `copies` other domains have. */
  atRisk(copies: number, domainOf: (peer: string) => string | undefined): number {
    let atRisk = 0;
    for (const [account, entries] of this.entries) {
      // Elsewhere by now: the home there is answerable for it.
      if (this.deps.leases.current(account) === undefined) continue;
      atRisk += Math.max(0, entries - this.deps.ledger.safeForeignEntries(account, copies, domainOf));
    }
    // What just came in is one change at least.
    for (const account of this.uncounted.keys()) {
      if (!this.entries.has(account) && this.deps.leases.current(account) !== undefined) atRisk += 1;
    }
    return atRisk;
  }

  /** The partner is asked about every account anew: it has another store. */
  forget(peer: string): void {
    this.waiting.delete(peer);
  }

  /** Looks at some accounts side by side, fewer with a `width` below 1; true when more wait. Errors: the lane's; that account stays to do. */
  async sendNext(peer: string, signal: AbortSignal, width = 1): Promise<boolean> {
    const accounts = this.waiting.get(peer) ?? (await this.all(peer));
    signal.throwIfAborted();
    const sends: Promise<void>[] = [];
    for (const account of accounts) {
      if (sends.length >= width * ACCOUNTS_AT_ONCE) break;
      // Taken out first: what changes while it is sent is to do again.
      accounts.delete(account);
      if (this.deps.leases.current(account) === undefined) continue;
      sends.push(
        this.send(peer, account, signal).catch((error: unknown) => {
          accounts.add(account);
          throw error;
        }),
      );
    }
    const failed = (await Promise.allSettled(sends)).find((sent) => sent.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
    return accounts.size > 0;
  }

  private toCount(account: string): void {
    this.uncounted.set(account, ++this.changes);
  }

  private async all(peer: string): Promise<Set<string>> {
    const accounts = new Set<string>();
    // In place before it is complete, so that no change is missed.
    this.waiting.set(peer, accounts);
    try {
      for await (const account of this.deps.log.census.writtenByOthers(await this.ownWriters())) accounts.add(account);
    } catch (error) {
      this.waiting.delete(peer);
      throw error;
    }
    return accounts;
  }

  private async send(peer: string, account: string, signal: AbortSignal): Promise<void> {
    const { ledger, lane, clock } = this.deps;
    const here = await this.describe(account);
    if (here === undefined || ledger.foreignConfirmation(account, peer) === here.digest) return;
    if (await this.deps.withholds?.(account, peer)) return;
    const { storeId } = await within(clock, OFFER_MS, signal, (limit) => lane.offerAccount(peer, account, limit));
    await ledger.confirmForeign(account, peer, here, storeId);
  }

  /** The writers whose journals cover their segments completely. */
  private async ownWriters(): Promise<Set<string>> {
    const { log, ledger } = this.deps;
    return new Set((await log.writers()).map(({ writer }) => writer).filter((writer) => !ledger.isRestored?.(writer)));
  }

  /** Describes the segments that are not this node's own; undefined when there are none. */
  private async describe(account: string): Promise<{ digest: string; entries: number } | undefined> {
    const own = await this.ownWriters();
    const vector = await this.deps.log.vector(account);
    const foreign = Object.keys(vector)
      .filter((name) => !own.has(parseSegmentKey(name)?.writer ?? ''))
      .sort();
    if (foreign.length === 0) return undefined;
    const digest = createHash('sha256');
    let entries = 0;
    for (const name of foreign) {
      digest.update(`${name} ${vector[name]?.seq} ${vector[name]?.hash}\n`);
      entries += vector[name]?.seq ?? 0;
    }
    return { digest: digest.digest('hex'), entries };
  }
}
