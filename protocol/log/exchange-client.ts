/** The client side of `/galaxy/log/1`: sends this node's entries to peers, and pulls those that it lacks. */

import { type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';
import { isDomainError } from '../runtime/errors.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { callPeer } from '../wire/rpc.js';
import type { AccountLog } from './account-log.js';
import { accountLogErrors } from './errors.js';
import {
  ACCOUNT_LOG_READ_BYTES_MAX,
  accountLogExchangeErrors,
  accountLogRpcCalls,
  checkSegmentOrigin,
  decodeEntryBatch,
  encodeEntryBatch,
} from './exchange-calls.js';
import { parseSegmentKey } from './namespaces.js';
import type { LogSegmentEntryBatch, VersionVector } from './segment.js';
import { SegmentPuller } from './segment-pull.js';
import { collectShortBatches, splitEntryBatches } from './short-runs.js';

/** The result of sending an account's log to a holder. */
export interface AccountLogSendResult {
  storeId: string;
  /** The number of entries sent; 0 if the holder was up to date. */
  entries: number;
  /** Set if the holder has entries that the sender lacks. */
  holderHasMore?: true;
  /** The number of those entries. */
  entriesAhead?: number;
}

export class AccountLogExchangeClient {
  private readonly puller: SegmentPuller;

  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'openStream'> & Partial<Pick<P2pHost, 'clock'>>;
      log: AccountLog;
      /**
       * Like `AccountLogExchangePermissions.mayStore`, for pulled entries. If undefined, any segment with a valid lease is
       * accepted.
       */
      mayStore: ((segment: { account: string; node: string }) => Promise<string | undefined>) | undefined;
    },
  ) {
    this.puller = new SegmentPuller({ log: deps.log, clock: deps.host.clock });
  }

  async push(
    peer: string,
    push: { writer: string; after: number; through: number; runs: LogSegmentEntryBatch[]; erased?: number },
    signal: AbortSignal,
  ): Promise<{ position: number; storeId: string }> {
    const runs = await splitEntryBatches(this.deps.log, push.runs);
    return callPeer(
      this.deps.host,
      peer,
      accountLogRpcCalls.push,
      { ...push, runs: runs.map(encodeEntryBatch) },
      signal,
    );
  }

  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }> {
    return callPeer(this.deps.host, peer, accountLogRpcCalls.position, { writer }, signal);
  }

  /**
   * Requests a peer's version vector for an account.
   * @throws `exchange/not-allowed`, `exchange/wrong-answer`
   */
  async vector(
    peer: string,
    account: string,
    signal: AbortSignal,
  ): Promise<{ vector: VersionVector; storeId: string }> {
    const response = await callPeer(this.deps.host, peer, accountLogRpcCalls.vector, { account }, signal);
    const foreign = Object.keys(response.vector).find((name) => !name.startsWith(`${account}/`));
    if (foreign !== undefined) {
      throw accountLogExchangeErrors('wrong-answer', {
        account,
        reason: `it includes segment ${foreign} of another account`,
      });
    }
    return response;
  }

  /**
   * Lists the accounts whose logs a holder stores.
   * @throws `exchange/not-allowed`
   */
  async *accounts(peer: string, signal: AbortSignal): AsyncGenerator<string, void, undefined> {
    let after: string | undefined;
    do {
      const page = await callPeer(
        this.deps.host,
        peer,
        accountLogRpcCalls.accounts,
        { ...(after && { after }) },
        signal,
      );
      yield* page.accounts;
      const last = page.accounts.at(-1);
      // Stop unless the cursor advances, so that a faulty peer cannot cause an endless loop.
      after = page.more && last !== undefined && last > (after ?? '') ? last : undefined;
    } while (after !== undefined);
  }

  /**
   * Pulls an account's missing entries from a holder and returns their number. Segments are fetched in key order,
   * oldest first, so an interruption leaves valid prefixes. If a segment is rejected, the others are fetched before the
   * error is thrown.
   */
  async pull(
    peer: string,
    account: string,
    signal: AbortSignal,
    onVector: (theirs: VersionVector) => void = () => {},
  ): Promise<number> {
    const { vector: theirs } = await this.vector(peer, account, signal);
    onVector(theirs);
    const ours = await this.deps.log.vector(account);
    let entries = 0;
    let refused: unknown;
    for (const name of Object.keys(theirs).sort()) {
      const wanted = theirs[name]?.seq ?? 0;
      const have = ours[name]?.seq ?? 0;
      if (have >= wanted) continue;
      const key = requireSegmentKey(name);
      const read = (from: number) => this.readRuns(peer, key, from, signal);
      try {
        entries += (await this.puller.pull({ key, have, wanted, read }, signal)) - have;
      } catch (error) {
        if (!isSegmentRejection(error)) throw error;
        refused ??= error;
      }
    }
    if (refused !== undefined) throw refused;
    return entries;
  }

  private async readRuns(
    peer: string,
    key: AccountLogSegmentKey,
    from: number,
    signal: AbortSignal,
  ): Promise<LogSegmentEntryBatch[]> {
    const { run, more = [] } = await callPeer(
      this.deps.host,
      peer,
      accountLogRpcCalls.read,
      { key, from, short: true },
      signal,
    );
    const name = formatSegmentKey(key);
    const other = [run, ...more].find((one) => formatSegmentKey(one.key) !== name);
    if (other !== undefined) {
      const reason = `requested ${name} but received ${formatSegmentKey(other.key)}`;
      throw accountLogExchangeErrors('wrong-answer', { account: key.account, reason });
    }
    const last = more.at(-1) ?? run;
    if (last.from + last.entries.length <= from)
      throw accountLogExchangeErrors('wrong-answer', {
        account: key.account,
        reason: `it has no new entries of ${name}`,
      });
    const { mayStore, log } = this.deps;
    // Checking the first batch suffices, because `receive` rejects later ones with a different lease.
    if (mayStore !== undefined) await checkSegmentOrigin(log, run, mayStore);
    return [run, ...more].map(decodeEntryBatch);
  }

  /**
   * Sends a holder all entries of the account that it is missing. If the holder has another version of a segment, the
   * others are sent before the error is thrown.
   * @throws `log/untrusted`, or `log/chain-broken` if only forked segments were refused
   */
  async offerAccount(peer: string, account: string, signal: AbortSignal): Promise<AccountLogSendResult> {
    const { vector: theirs, storeId } = await this.vector(peer, account, signal);
    const ours = await this.deps.log.vector(account);
    let entries = 0;
    let refused: unknown;
    let forked: unknown;
    for (const [name, own] of Object.entries(ours).sort(([a], [b]) => (a < b ? -1 : 1))) {
      const key = requireSegmentKey(name);
      const { seq: have, hash } = theirs[name] ?? { seq: 0 };
      try {
        if (have < own.seq) entries += await this.sendSegment(peer, key, { have, wanted: own.seq }, signal);
        else if (have > own.seq) await this.assertContinued(peer, key, own.seq, signal);
        else if (hash !== own.hash) throw accountLogErrors('chain-broken', { segment: name, seq: have });
      } catch (error) {
        if (!isDomainError(error, 'log/chain-broken') && !isDomainError(error, 'log/untrusted')) throw error;
        // To a holder with a shorter version, the entries merely fail to match their signed head.
        const ourHash = have > 0 && hash ? await this.deps.log.hashAt?.(key, have) : undefined;
        if (isDomainError(error, 'log/chain-broken')) forked ??= error;
        else if (ourHash !== undefined && ourHash !== hash)
          forked ??= accountLogErrors('chain-broken', { segment: name, seq: have });
        else refused ??= error;
      }
    }
    if (refused !== undefined || forked !== undefined) throw refused ?? forked;
    const entriesAhead = Object.entries(theirs).reduce(
      (sum, [name, { seq }]) => sum + Math.max(0, seq - (ours[name]?.seq ?? 0)),
      0,
    );
    return { storeId, entries, ...(entriesAhead > 0 && { holderHasMore: true, entriesAhead }) };
  }

  private async sendSegment(
    peer: string,
    key: AccountLogSegmentKey,
    { have, wanted }: { have: number; wanted: number },
    signal: AbortSignal,
  ): Promise<number> {
    let sent = 0;
    while (have + sent < wanted) {
      const runs = await collectShortBatches(this.deps.log, key, have + sent + 1, ACCOUNT_LOG_READ_BYTES_MAX);
      if (runs.length === 0) break;
      await callPeer(this.deps.host, peer, accountLogRpcCalls.offer, { runs: runs.map(encodeEntryBatch) }, signal);
      sent += runs.reduce((sum, run) => sum + run.entries.length, 0);
    }
    return sent;
  }

  /**
   * Checks that the holder's longer copy of a segment contains this node's. A version vector has only the last hash, so
   * the holder is offered this node's last entry, which it compares and does not store.
   * @throws `log/chain-broken`
   */
  private async assertContinued(peer: string, key: AccountLogSegmentKey, seq: number, signal: AbortSignal) {
    const last = await this.deps.log.read(key, seq, 1, seq);
    if (last === undefined) return;
    try {
      await callPeer(this.deps.host, peer, accountLogRpcCalls.offer, { runs: [encodeEntryBatch(last)] }, signal);
    } catch (error) {
      // A holder that takes no entries from this node, such as one that is draining, says nothing about its copy.
      if (!isDomainError(error, 'exchange/not-allowed') && !isDomainError(error, 'log/untrusted')) throw error;
    }
  }
}

/** Whether the error rejects only one segment, so that the others can still be pulled. */
export function isSegmentRejection(error: unknown): boolean {
  return isDomainError(error) && /^(log|exchange)\//.test(error.code) && error.code !== 'log/stopped';
}

/** The inverse of `formatSegmentKey`; the vector's schema has checked the shape. */
function requireSegmentKey(name: string): AccountLogSegmentKey {
  const key = parseSegmentKey(name);
  if (key === undefined) throw new Error(`${name} is not a segment key`);
  return key;
}
