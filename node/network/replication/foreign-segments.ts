/**
 * Replicates the segments that other nodes wrote for accounts whose home is now this node. After a takeover or a merge,
 * this node's log partners may lack them, leaving only the repository's copy once the former home is gone. A journal
 * covers only this node's own entries, so these segments are compared and sent per account.
 * The pending work is derived from the log and the ledger, so a crash loses nothing. The entries count as at risk until
 * enough partners have them.
 */
import { createHash } from 'node:crypto';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { SingleAccountLogPushChannel } from './holders.js';
import type { ReplicationLedger } from './ledger.js';

/** Timeout for sending one account's log, which can be very long. */
const OFFER_MS = 10 * 60_000;

/** Maximum number of accounts sent concurrently. A dead node leaves hundreds, and each transfer may buffer 1 MiB. */
const CONCURRENT_ACCOUNTS_MAX = 16;

export interface InheritedAccountLogReplicatorDeps {
  log: Pick<AccountLog, 'census' | 'vector' | 'writers'>;
  leases: AccountLogWriteLeaseSource;
  ledger: Pick<ReplicationLedger, 'foreignConfirmation' | 'confirmForeign' | 'safeForeignEntries' | 'isRestored'>;
  lane: Pick<SingleAccountLogPushChannel, 'offerAccount'>;
  /** Whether placement rules forbid sending the account to the peer. */
  withholds: (account: string, peer: string) => Promise<boolean>;
  clock: Clock;
}

export class InheritedAccountLogReplicator {
  /**
   * The accounts still to check for each log partner. Retained while a partner is down; limited by the number of local
   * accounts.
   */
  private readonly waiting = new Map<string, Set<string>>();
  /** The number of entries written by other nodes, for each account whose home is this node. */
  private readonly entries = new Map<string, number>();
  /**
   * The accounts whose entries from other nodes must be recounted, each with the sequence number of its last change.
   */
  private readonly uncounted = new Map<string, number>();
  private changes = 0;
  /** Whether the entries written by other nodes have been counted for all accounts since startup. */
  private isCounted = false;

  constructor(private readonly deps: InheritedAccountLogReplicatorDeps) {}

  /**
   * Schedules an account's entries from other nodes to be recounted and sent to the log partners, after the account was
   * adopted or received such entries.
   */
  changed(account: string): void {
    this.toCount(account);
    for (const accounts of this.waiting.values()) accounts.add(account);
  }

  /** Counts, for every account, the log entries that other nodes wrote. Called at startup. */
  async countAll(signal: AbortSignal): Promise<void> {
    for await (const account of this.deps.log.census.writtenByOthers(await this.ownWriters())) this.toCount(account);
    await this.count(signal);
    this.isCounted = true;
  }

  /** Recounts the entries written by other nodes, for the accounts that changed since the last count. */
  async count(signal: AbortSignal): Promise<void> {
    for (const [account, change] of this.uncounted) {
      signal.throwIfAborted();
      const summary = this.deps.leases.current(account) === undefined ? undefined : await this.describe(account);
      if (summary === undefined) this.entries.delete(account);
      else this.entries.set(account, summary.entries);
      // If the account changed while its entries were being counted, leave it queued for another count.
      if (this.uncounted.get(account) === change) this.uncounted.delete(account);
    }
  }

  /**
   * Whether `copies` other failure domains have all entries that other nodes wrote for the account. False until they
   * have been counted.
   */
  isSafe(account: string, copies: number, domainOf: (peer: string) => string | undefined): boolean {
    if (!this.isCounted || this.uncounted.has(account)) return false;
    const entries = this.entries.get(account) ?? 0;
    return entries === 0 || this.deps.ledger.safeForeignEntries(account, copies, domainOf) >= entries;
  }

  /** Whether the peer has all entries that other nodes wrote for accounts whose home is this node. */
  areAt(peer: string): boolean {
    return (
      this.isCounted && this.uncounted.size === 0 && this.atRisk(1, (one) => (one === peer ? one : undefined)) === 0
    );
  }

  /** Counts the entries written by other nodes that are stored in fewer than `copies` other failure domains. */
  atRisk(copies: number, domainOf: (peer: string) => string | undefined): number {
    let atRisk = 0;
    for (const [account, entries] of this.entries) {
      // The account has moved, so its new home is responsible for it.
      if (this.deps.leases.current(account) === undefined) continue;
      atRisk += Math.max(0, entries - this.deps.ledger.safeForeignEntries(account, copies, domainOf));
    }
    // If an account's entries from other nodes have not been counted yet, assume that one is at risk.
    for (const account of this.uncounted.keys()) {
      if (!this.entries.has(account) && this.deps.leases.current(account) !== undefined) atRisk += 1;
    }
    return atRisk;
  }

  /** Schedules all accounts to be checked again for a log partner whose store was replaced. */
  forget(peer: string): void {
    this.waiting.delete(peer);
  }

  /**
   * Sends a log partner the entries that other nodes wrote for one batch of accounts, and returns whether more accounts
   * are pending. `width` scales the batch size. On a transfer error it throws, and the account stays pending.
   */
  async sendNext(peer: string, signal: AbortSignal, width = 1): Promise<boolean> {
    const accounts = this.waiting.get(peer) ?? (await this.all(peer));
    signal.throwIfAborted();
    const sends: Promise<void>[] = [];
    for (const account of accounts) {
      if (sends.length >= width * CONCURRENT_ACCOUNTS_MAX) break;
      // Dequeue the account before sending its log, so that a change during the transfer queues it again.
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
    // Register the peer's set of pending accounts before filling it, so that accounts that change meanwhile are added
    // too.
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
    const summary = await this.describe(account);
    if (summary === undefined || ledger.foreignConfirmation(account, peer) === summary.digest) return;
    if (await this.deps.withholds(account, peer)) return;
    const { storeId } = await runWithTimeout(clock, OFFER_MS, signal, (limit) =>
      lane.offerAccount(peer, account, limit),
    );
    await ledger.confirmForeign(account, peer, summary, storeId);
  }

  /**
   * Returns the ids of this node's journals that list every entry of their segments, unlike a journal restored from a
   * backup.
   */
  private async ownWriters(): Promise<Set<string>> {
    const { log, ledger } = this.deps;
    return new Set((await log.writers()).map(({ writer }) => writer).filter((writer) => !ledger.isRestored(writer)));
  }

  /** Returns a digest and an entry count of the account's segments from other nodes, or undefined if there are none. */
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
