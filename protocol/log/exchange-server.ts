/** The server side of `/galaxy/log/1`: stores the entries that peers send, and serves those that they may read. */

import { formatSegmentKey } from '../account/entry.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { KeyedMutex } from '../runtime/waiting/keyed-mutex.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import { defineRpcHandler, serveCalls } from '../wire/rpc.js';
import type { AccountLog } from './account-log.js';
import {
  ACCOUNT_LOG_READ_BYTES_MAX,
  accountLogExchangeErrors,
  accountLogRpcCalls,
  checkSegmentOrigin,
  decodeEntryBatch,
  encodeEntryBatch,
  LISTED_ACCOUNT_LOGS_PAGE_MAX,
  type WireEntryBatch,
} from './exchange-calls.js';
import { FollowedJournals } from './followed-journals.js';
import { getVectorUpTo } from './forks.js';
import { collectShortBatches } from './short-runs.js';

/**
 * Maximum concurrent checks that a self-signed segment comes from the node that created its account. Each may query the
 * directory, so this equals the directory's stream limit.
 */
const ORIGIN_CHECK_CONCURRENCY = LIBP2P_PROTOCOL_LIMITS.directory.outboundStreamsMax;
/** Entries processed per event loop turn. Verifying and applying them takes about 3 ms. */
const ENTRIES_PER_TURN = 16;

export interface AccountLogExchangePermissions {
  /** Returns why the peer may not read the account's entries, or undefined if it may. */
  mayRead(peer: string, account: string): string | undefined;
  /**
   * Returns why a peer without read access may not see the account's version vector. If absent, all such peers are
   * denied.
   */
  mayCompare?(peer: string, account: string): string | undefined;
  /** Rejects if placement rules forbid sending the account's data to the peer. */
  requirePlace: (peer: string, account: string, signal: AbortSignal) => Promise<void>;
  /** Whether to omit the account when a peer lists the account logs stored on this node. */
  isUnlisted: ((account: string) => boolean) | undefined;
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
  mayStore: (peer: string, segment: { account: string; node: string }) => Promise<string | undefined>;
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
  const { log, policy } = deps;
  const pushing = new KeyedMutex();
  const followed = new FollowedJournals(deps);
  const receiveRuns = async (peer: string, runs: WireEntryBatch[], offered?: readonly string[]) => {
    const reason = policy.mayPush(peer, offered);
    if (reason !== undefined) throw accountLogExchangeErrors('not-allowed', { reason });
    const origins = [...new Map(runs.map((run) => [`${formatSegmentKey(run.key)} ${run.lease}`, run])).values()];
    for (let first = 0; first < origins.length; first += ORIGIN_CHECK_CONCURRENCY) {
      const batch = origins.slice(first, first + ORIGIN_CHECK_CONCURRENCY);
      await Promise.all(
        batch.map((run) => checkSegmentOrigin(log, run, async (segment) => policy.mayStore(peer, segment))),
      );
    }
    // Receive concurrently, so that small segments share fsyncs, and yield between batches, so that heartbeats
    // continue.
    const slices = [];
    for (const slice of splitIntoBatches(runs)) {
      if (slices.length > 0) await yieldToEventLoop();
      slices.push(Promise.allSettled(slice.map((run) => log.receive(decodeEntryBatch(run)))));
    }
    const failed = (await Promise.all(slices)).flat().find((result) => result.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  };
  await serveCalls({ host: deps.host, clock: deps.clock, log: deps.logger }, 'log', [
    // Serialise pushes per writer, because a push that the sender timed out and repeated may still be committing.
    defineRpcHandler(accountLogRpcCalls.push, ({ writer, after, through, runs, erased = 0 }, { peer }) =>
      pushing.take(`${peer}/${writer}`, async () => {
        const stored = await followed.position(peer, writer);
        // The sender assumes more entries than this holder has. Return the actual position, so that it resends from
        // there.
        if (after > stored) return { position: stored, storeId: deps.storeId };
        const problem = findPushProblem({ writer, after, through, runs, erased });
        if (problem !== undefined) throw accountLogExchangeErrors('incomplete', { writer, reason: problem });
        await receiveRuns(peer, runs);
        if (through > stored) await followed.advance(peer, writer, through);
        return { position: Math.max(stored, through), storeId: deps.storeId };
      }),
    ),
    defineRpcHandler(accountLogRpcCalls.position, async ({ writer }, { peer }) => ({
      position: await followed.position(peer, writer),
      storeId: deps.storeId,
    })),
    defineRpcHandler(accountLogRpcCalls.offer, async ({ runs }, { peer }) => {
      const accounts = runs.map(({ key }) => key.account);
      await receiveRuns(peer, runs, accounts);
      return { storeId: deps.storeId };
    }),
    defineRpcHandler(accountLogRpcCalls.vector, async ({ account, upTo }, { peer }) => {
      const reason = policy.mayRead(peer, account);
      const mayCompare = () => policy.mayCompare !== undefined && policy.mayCompare(peer, account) === undefined;
      if (reason !== undefined && !mayCompare()) throw accountLogExchangeErrors('not-allowed', { reason });
      return { vector: await getVectorUpTo(log, account, upTo), storeId: deps.storeId };
    }),
    defineRpcHandler(accountLogRpcCalls.read, async ({ key, from, short }, { peer, signal }) => {
      await policy.requirePlace(peer, key.account, signal);
      assertAllowed(policy.mayRead(peer, key.account));
      const [first, ...more] = short
        ? await collectShortBatches(log, key, from, ACCOUNT_LOG_READ_BYTES_MAX)
        : [await log.read(key, from, ACCOUNT_LOG_READ_BYTES_MAX)].filter((run) => run !== undefined);
      if (first === undefined || first.entries.length === 0) throw accountLogExchangeErrors('not-held');
      return { run: encodeEntryBatch(first), ...(more.length > 0 && { more: more.map(encodeEntryBatch) }) };
    }),
    defineRpcHandler(accountLogRpcCalls.accounts, async ({ after = '' }, { peer }) => {
      assertAllowed(policy.mayList === undefined ? 'this node does not list its accounts' : policy.mayList(peer));
      const accounts: string[] = [];
      for await (const account of log.accounts(after)) {
        if (accounts.length === LISTED_ACCOUNT_LOGS_PAGE_MAX) return { accounts, more: true };
        if (!policy.isUnlisted?.(account)) accounts.push(account);
      }
      return { accounts, more: false };
    }),
  ]);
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
  runs: WireEntryBatch[];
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
