/**
 * `/galaxy/log/1` transfers log entries. A node pushes its journal to its log partners and the repository, and a new
 * home node pulls the account's log from holders. The receiving log verifies entries (account-log.ts), so this file
 * handles only transport, limits and authorisation. See docs/design/protocol/log.md.
 */

import { z } from 'zod';
import { type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { defineErrors, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { KeyedMutex } from '../runtime/waiting/keyed-mutex.js';
import { isRoleGroupQuotaLogId } from '../trust/institution.js';
import { checkLease } from '../trust/lease.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import { callPeer, defineCall, defineRpcHandler, serveCalls } from '../wire/rpc.js';
import type { AccountLog } from './account-log.js';
import { accountLogErrors } from './errors.js';
import { parseSegmentKey } from './namespaces.js';
import {
  ACCOUNT_LOG_BATCH_ENTRIES_MAX,
  accountLogSegmentKeySchema,
  LOG_SEGMENT_TOKEN_LENGTH_MAX,
  type LogSegmentEntryBatch,
  type VersionVector,
  versionVectorSchema,
} from './segment.js';
import { SegmentPuller } from './segment-pull.js';
import { ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX, collectShortBatches, splitEntryBatches } from './short-runs.js';

export const accountLogExchangeErrors = defineErrors('exchange', {
  'not-allowed': {
    kind: 'forbidden',
    say: 'Access to this account log was denied: {reason}.',
    mend: "Only the account's home node, its assigned holders and the repository may read the log.",
  },
  'not-held': {
    kind: 'not-found',
    say: 'This node does not have the requested entries of the log segment.',
    mend: 'Request them from another holder.',
  },
  incomplete: {
    kind: 'bad-request',
    say: 'A push of journal {writer} was rejected: {reason}.',
    mend: 'No new entries were confirmed. Check the node that sent the push.',
  },
  'wrong-answer': {
    kind: 'untrusted',
    say: "A peer's response about account {account} was rejected: {reason}.",
    mend: 'Nothing from the response was stored. Check the node that sent it.',
  },
});

const protocol = 'log';

export { ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX };

/**
 * Maximum concurrent checks that a self-signed segment comes from the node that created its account. Each may query the
 * directory, so this equals the directory's stream limit.
 */
const ORIGIN_CHECK_CONCURRENCY = LIBP2P_PROTOCOL_LIMITS.directory.outboundStreamsMax;
/** Entries processed per event loop turn. Verifying and applying them takes about 3 ms. */
const ENTRIES_PER_TURN = 16;
const ACCOUNTS_PAGE_MAX = 1000;
/** A base64 string. The syntax is not checked, because invalid input fails the hash chain verification. */
const base64 = z.string().max(LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax);
const accountId = z.string().regex(/^[0-9a-f]{16}$/);
const writerId = z.string().regex(/^[0-9a-f]{16}$/);
const storeId = z.string().regex(/^[0-9a-f]{32}$/);
const position = z.number().int().nonnegative();

const wireRun = z.object({
  key: accountLogSegmentKeySchema,
  lease: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
  base: versionVectorSchema,
  from: z.number().int().positive(),
  entries: z.array(base64).max(ACCOUNT_LOG_BATCH_ENTRIES_MAX),
  head: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
});

export const accountLogRpcCalls = {
  /** Stores the entries at positions `after` < p ≤ `through` of the caller's journal. Responds after the fsync. */
  push: defineCall({
    protocol,
    name: 'push',
    request: z.object({
      writer: writerId,
      after: position,
      through: position,
      runs: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX),
      /** The number of journal positions that have no entry because their account was erased. */
      erased: position.optional(),
    }),
    response: z.object({ position, storeId }),
  }),
  /** Returns the position up to which the peer has stored one of the caller's journals. */
  position: defineCall({
    protocol,
    name: 'position',
    request: z.object({ writer: writerId }),
    response: z.object({ position, storeId }),
  }),
  /** Stores entries independently of any journal, such as an account's older segments for a new holder. */
  offer: defineCall({
    protocol,
    name: 'offer',
    request: z.object({ runs: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX) }),
    response: z.object({ storeId }),
  }),
  /** Returns the peer's version vector for an account. */
  vector: defineCall({
    protocol,
    name: 'vector',
    request: z.object({ account: accountId }),
    response: z.object({ vector: versionVectorSchema, storeId }),
  }),
  /** Reads entries of a segment. With `short`, they may be split into several batches: `run`, followed by `more`. */
  read: defineCall({
    protocol,
    name: 'read',
    request: z.object({
      key: accountLogSegmentKeySchema,
      from: z.number().int().positive(),
      short: z.boolean().optional(),
    }),
    response: z.object({ run: wireRun, more: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX).optional() }),
  }),
  /** Lists the accounts whose logs the peer stores, in id order. Used by a repository that has lost its data. */
  accounts: defineCall({
    protocol,
    name: 'accounts',
    request: z.object({ after: accountId.optional() }),
    response: z.object({ accounts: z.array(accountId).max(ACCOUNTS_PAGE_MAX), more: z.boolean() }),
  }),
} as const;

/**
 * Maximum entry bytes per read response. Leaves space for base64 overhead and for the segment's header and signature.
 */
export const ACCOUNT_LOG_READ_BYTES_MAX = LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax / 4;

const NS_FOLLOWED = 'log.followed';

export interface AccountLogExchangePermissions {
  /** Returns why the peer may not read the account's entries, or undefined if it may. */
  mayRead(peer: string, account: string): string | undefined;
  /**
   * Returns why a peer without read access may not see the account's version vector. If absent, all such peers are
   * denied.
   */
  mayCompare?(peer: string, account: string): string | undefined;
  /** Rejects if placement rules forbid sending the account's data to the peer. */
  requirePlace?(peer: string, account: string): Promise<void>;
  /** Whether to omit the account when a peer lists the account logs stored on this node. */
  isUnlisted?(account: string): boolean;
  /** Returns why the peer may not list the stored accounts, or undefined if it may. If absent, all peers are denied. */
  mayList?(peer: string): string | undefined;
  /**
   * Returns why the peer may not store entries on this node, or undefined if it may. `offered` lists an offer's
   * accounts.
   */
  mayPush(peer: string, offered?: readonly string[]): string | undefined;
  /**
   * Returns why an epoch 0 segment, whose lease `node` signed itself, may not be stored. A reason or an exception
   * rejects the whole push, and the sender retries.
   */
  mayStore?(peer: string, segment: { account: string; node: string }): Promise<string | undefined>;
}

/** Serves `/galaxy/log/1`. Each sender's journal position is saved only after the corresponding entries. */
export async function serveAccountLogProtocol(deps: {
  host: Pick<P2pHost, 'handle'>;
  log: AccountLog;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Clock;
  logger: Logger;
  storeId: string;
  policy: AccountLogExchangePermissions;
}): Promise<void> {
  const { log, store, policy } = deps;
  const pushing = new KeyedMutex();
  const readPosition = async (peer: string, writer: string): Promise<number> => {
    const bytes = await store.get(NS_FOLLOWED, `${peer}/${writer}`);
    return bytes === undefined ? 0 : position.parse(JSON.parse(Buffer.from(bytes).toString('utf8')));
  };
  const receiveRuns = async (peer: string, runs: z.output<typeof wireRun>[], offered?: readonly string[]) => {
    const reason = policy.mayPush(peer, offered);
    if (reason !== undefined) throw accountLogExchangeErrors('not-allowed', { reason });
    const origins = [...new Map(runs.map((run) => [`${formatSegmentKey(run.key)} ${run.lease}`, run])).values()];
    for (let first = 0; first < origins.length; first += ORIGIN_CHECK_CONCURRENCY) {
      const batch = origins.slice(first, first + ORIGIN_CHECK_CONCURRENCY);
      await Promise.all(batch.map((run) => checkOrigin(log, run, async (segment) => policy.mayStore?.(peer, segment))));
    }
    // Receive concurrently, so that small segments share fsyncs, and yield between batches, so that heartbeats
    // continue.
    const slices = [];
    for (const slice of splitIntoBatches(runs)) {
      if (slices.length > 0) await yieldToEventLoop();
      slices.push(Promise.allSettled(slice.map((run) => log.receive(fromWire(run)))));
    }
    const failed = (await Promise.all(slices)).flat().find((result) => result.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  };
  await serveCalls({ host: deps.host, clock: deps.clock, log: deps.logger }, protocol, [
    // Serialise pushes per writer, because a push that the sender timed out and repeated may still be committing.
    defineRpcHandler(accountLogRpcCalls.push, ({ writer, after, through, runs, erased = 0 }, { peer }) =>
      pushing.take(`${peer}/${writer}`, async () => {
        const stored = await readPosition(peer, writer);
        // The sender assumes more entries than this holder has. Return the actual position, so that it resends from
        // there.
        if (after > stored) return { position: stored, storeId: deps.storeId };
        const problem = findPushProblem({ writer, after, through, runs, erased });
        if (problem !== undefined) throw accountLogExchangeErrors('incomplete', { writer, reason: problem });
        await receiveRuns(peer, runs);
        if (through > stored) {
          await store.commit([{ ns: NS_FOLLOWED, key: `${peer}/${writer}`, value: JSON.stringify(through) }]);
        }
        return { position: Math.max(stored, through), storeId: deps.storeId };
      }),
    ),
    defineRpcHandler(accountLogRpcCalls.position, async ({ writer }, { peer }) => ({
      position: await readPosition(peer, writer),
      storeId: deps.storeId,
    })),
    defineRpcHandler(accountLogRpcCalls.offer, async ({ runs }, { peer }) => {
      const accounts = runs.map(({ key }) => key.account);
      await receiveRuns(peer, runs, accounts);
      return { storeId: deps.storeId };
    }),
    defineRpcHandler(accountLogRpcCalls.vector, async ({ account }, { peer }) => {
      const reason = policy.mayRead(peer, account);
      const mayCompare = () => policy.mayCompare !== undefined && policy.mayCompare(peer, account) === undefined;
      if (reason !== undefined && !mayCompare()) throw accountLogExchangeErrors('not-allowed', { reason });
      return { vector: await log.vector(account), storeId: deps.storeId };
    }),
    defineRpcHandler(accountLogRpcCalls.read, async ({ key, from, short }, { peer }) => {
      await policy.requirePlace?.(peer, key.account);
      assertAllowed(policy.mayRead(peer, key.account));
      const [first, ...more] = short
        ? await collectShortBatches(log, key, from, ACCOUNT_LOG_READ_BYTES_MAX)
        : [await log.read(key, from, ACCOUNT_LOG_READ_BYTES_MAX)].filter((run) => run !== undefined);
      if (first === undefined || first.entries.length === 0) throw accountLogExchangeErrors('not-held');
      return { run: toWire(first), ...(more.length > 0 && { more: more.map(toWire) }) };
    }),
    defineRpcHandler(accountLogRpcCalls.accounts, async ({ after = '' }, { peer }) => {
      assertAllowed(policy.mayList === undefined ? 'this node does not list its accounts' : policy.mayList(peer));
      const accounts: string[] = [];
      for await (const account of log.accounts(after)) {
        if (accounts.length === ACCOUNTS_PAGE_MAX) return { accounts, more: true };
        if (!policy.isUnlisted?.(account)) accounts.push(account);
      }
      return { accounts, more: false };
    }),
  ]);
}

/** The result of sending an account's log to a holder. */
export interface AccountLogSendResult {
  storeId: string;
  /** The number of entries sent; 0 if the holder was up to date. */
  entries: number;
  /** Set if the holder has entries that the sender lacks. */
  holderHasMore?: true;
}

/** The client side of `/galaxy/log/1`. */
export class AccountLogExchangeClient {
  private readonly puller: SegmentPuller;

  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'openStream'> & Partial<Pick<P2pHost, 'clock'>>;
      log: AccountLog;
      /**
       * Like `AccountLogExchangePermissions.mayStore`, for pulled entries. If absent, any segment with a valid lease is
       * accepted.
       */
      mayStore?: (segment: { account: string; node: string }) => Promise<string | undefined>;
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
    return callPeer(this.deps.host, peer, accountLogRpcCalls.push, { ...push, runs: runs.map(toWire) }, signal);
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
    if (mayStore !== undefined) await checkOrigin(log, run, mayStore);
    return [run, ...more].map(fromWire);
  }

  /** Sends a holder all entries of the account that it is missing. */
  async offerAccount(peer: string, account: string, signal: AbortSignal): Promise<AccountLogSendResult> {
    const { vector: theirs, storeId } = await this.vector(peer, account, signal);
    const ours = await this.deps.log.vector(account);
    let entries = 0;
    for (const name of Object.keys(ours).sort()) {
      const wanted = ours[name]?.seq ?? 0;
      let have = theirs[name]?.seq ?? 0;
      while (have < wanted) {
        const key = requireSegmentKey(name);
        const runs = await collectShortBatches(this.deps.log, key, have + 1, ACCOUNT_LOG_READ_BYTES_MAX);
        if (runs.length === 0) break;
        await callPeer(this.deps.host, peer, accountLogRpcCalls.offer, { runs: runs.map(toWire) }, signal);
        const sent = runs.reduce((sum, run) => sum + run.entries.length, 0);
        entries += sent;
        have += sent;
      }
    }
    const holderHasMore = Object.entries(theirs).some(([name, { seq }]) => seq > (ours[name]?.seq ?? 0));
    return { storeId, entries, ...(holderHasMore && { holderHasMore }) };
  }
}

/**
 * Checks that a segment with a self-signed (epoch 0) lease comes from the node that created the account. Runs for each
 * batch, because that node may have registered the account in the directory meanwhile. If the check is unavailable,
 * already stored segments may continue.
 * @throws `log/untrusted`
 */
async function checkOrigin(
  log: Pick<AccountLog, 'vector'>,
  { key, lease }: z.output<typeof wireRun>,
  mayStore: (segment: { account: string; node: string }) => Promise<string | undefined>,
): Promise<void> {
  // Check the account's creator only for self-signed (epoch 0) leases of users. The lease of an institution's log
  // itself proves who may write.
  if (key.epoch !== 0 || isRoleGroupQuotaLogId(key.account)) return;
  const segment = formatSegmentKey(key);
  const { node } = checkLease(lease, { coordinator: undefined });
  const reason = await mayStore({ account: key.account, node }).catch(async (error: unknown) => {
    const isUnavailable = isDomainError(error) && error.kind === 'unavailable';
    if (isUnavailable && (await log.vector(key.account))[segment] !== undefined) return undefined;
    throw error;
  });
  if (reason !== undefined) throw accountLogErrors('untrusted', { segment, reason });
}

/**
 * Returns why a push is inconsistent, if it is. It must contain an entry for each journal position, so that no position
 * is confirmed without its entry.
 */
function findPushProblem(push: {
  writer: string;
  after: number;
  through: number;
  erased: number;
  runs: z.output<typeof wireRun>[];
}): string | undefined {
  const { writer, after, through, runs, erased } = push;
  if (through < after) return `its end position ${through} is before its start position ${after}`;
  const other = runs.find(({ key }) => key.writer !== writer);
  if (other !== undefined) return `it contains a segment of another writer, ${other.key.writer}`;
  const entries = runs.reduce((sum, run) => sum + run.entries.length, 0);
  if (entries + erased < through - after)
    return `it covers ${through - after} positions but has only ${entries} entries`;
  return undefined;
}

function* splitIntoBatches<Run extends { entries: readonly unknown[] }>(runs: readonly Run[]): Generator<Run[]> {
  let slice: Run[] = [];
  let entries = 0;
  for (const run of runs) {
    slice.push(run);
    // Verifying a batch's signatures costs about as much as one entry.
    entries += 1 + run.entries.length;
    if (entries < ENTRIES_PER_TURN) continue;
    yield slice;
    slice = [];
    entries = 0;
  }
  if (slice.length > 0) yield slice;
}

function assertAllowed(reason: string | undefined): void {
  if (reason !== undefined) throw accountLogExchangeErrors('not-allowed', { reason });
}

/** Whether the error rejects only one segment, so that the others can still be pulled. */
function isSegmentRejection(error: unknown): boolean {
  return isDomainError(error) && /^(log|exchange)\//.test(error.code) && error.code !== 'log/stopped';
}

function toWire(run: LogSegmentEntryBatch): z.input<typeof wireRun> {
  return {
    ...run,
    entries: run.entries.map((bytes) =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64'),
    ),
  };
}

function fromWire(run: z.output<typeof wireRun>): LogSegmentEntryBatch {
  return { ...run, entries: run.entries.map((text) => Buffer.from(text, 'base64')) };
}

/** The inverse of `formatSegmentKey`; the vector's schema has checked the shape. */
function requireSegmentKey(name: string): AccountLogSegmentKey {
  const key = parseSegmentKey(name);
  if (key === undefined) throw new Error(`${name} is not a segment key`);
  return key;
}
