/**
 * `/galaxy/log/1`: how entries travel. A node pushes its journal to its log partners and the repository; a node that
 * takes an account over asks holders what they have and reads it. Runs are verified by whoever receives them
 * (account-log.ts), so this file only carries, bounds and authorises. See docs/protocol/log.md.
 */

import { z } from 'zod';
import { type SegmentKey, segmentKeyText } from '../account/entry.js';
import { type Clock, nextTurn } from '../runtime/clock.js';
import { defineErrors, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Host } from '../runtime/p2p/host.js';
import type { Store } from '../runtime/store/store.js';
import { Turns } from '../runtime/waiting/turns.js';
import { isInstitutionLog } from '../trust/institution.js';
import { checkLease } from '../trust/lease.js';
import { LIMITS } from '../wire/limits.js';
import { answer, call, defineCall, serveCalls } from '../wire/rpc.js';
import type { AccountLog } from './account-log.js';
import { logErrors } from './errors.js';
import { parseSegmentKey } from './namespaces.js';
import {
  RUN_ENTRIES_MAX,
  type SegmentRun,
  segmentKeySchema,
  TOKEN_LENGTH_MAX,
  type Vector,
  vectorSchema,
} from './segment.js';
import { RUNS_MAX, shortRuns } from './short-runs.js';

export const exchangeErrors = defineErrors('exchange', {
  'not-allowed': {
    kind: 'forbidden',
    say: 'This log is not served to you: {reason}.',
    mend: 'Only the home, its placed holders and the repository may read it.',
  },
  'not-held': { kind: 'not-found', say: 'Nothing of this segment is here.', mend: 'Ask another holder.' },
  incomplete: {
    kind: 'bad-request',
    say: 'A push of journal {writer} was refused: {reason}.',
    mend: 'Nothing is confirmed beyond what was before. Look at the node that sent it.',
  },
  'wrong-answer': {
    kind: 'untrusted',
    say: 'The answer about account {account} was not used: {reason}.',
    mend: 'Nothing of it was stored. Look at the node that gave it.',
  },
});

const protocol = 'log';

export { RUNS_MAX };

/** Each may be a question to the directory, which has so many streams for a node. */
const ORIGINS_AT_ONCE = LIMITS.directory.outboundStreamsMax;
/** Checking and folding so many takes some 20 ms. */
const ENTRIES_PER_TURN = 100;
const ACCOUNTS_PAGE_MAX = 1000;
/** What is no base64 gives other bytes, and those break the chain. */
const base64 = z.string().max(LIMITS.log.messageBytesMax);
const accountId = z.string().regex(/^[0-9a-f]{16}$/);
const writerId = z.string().regex(/^[0-9a-f]{16}$/);
const storeId = z.string().regex(/^[0-9a-f]{32}$/);
const position = z.number().int().nonnegative();

const wireRun = z.object({
  key: segmentKeySchema,
  lease: z.string().min(1).max(TOKEN_LENGTH_MAX),
  base: vectorSchema,
  from: z.number().int().positive(),
  entries: z.array(base64).max(RUN_ENTRIES_MAX),
  head: z.string().min(1).max(TOKEN_LENGTH_MAX),
});

export const logCalls = {
  /** Journal positions `after` < p ≤ `through` of one writer of the caller, as runs. Answers after the fsync. */
  push: defineCall({
    protocol,
    name: 'push',
    request: z.object({
      writer: writerId,
      after: position,
      through: position,
      runs: z.array(wireRun).max(RUNS_MAX),
      /** How many of the positions belong to erased accounts and come without an entry. */
      erased: position.optional(),
    }),
    response: z.object({ position, storeId }),
  }),
  /** How far the callee follows that writer of the caller. */
  position: defineCall({
    protocol,
    name: 'position',
    request: z.object({ writer: writerId }),
    response: z.object({ position, storeId }),
  }),
  /** Runs outside any journal: an account's older segments for a new holder. */
  offer: defineCall({
    protocol,
    name: 'offer',
    request: z.object({ runs: z.array(wireRun).max(RUNS_MAX) }),
    response: z.object({ storeId }),
  }),
  /** What the callee has of an account. */
  vector: defineCall({
    protocol,
    name: 'vector',
    request: z.object({ account: accountId }),
    response: z.object({ vector: vectorSchema, storeId }),
  }),
  /** With `short` the entries may come as several runs; `more` are those behind the first. */
  read: defineCall({
    protocol,
    name: 'read',
    request: z.object({ key: segmentKeySchema, from: z.number().int().positive(), short: z.boolean().optional() }),
    response: z.object({ run: wireRun, more: z.array(wireRun).max(RUNS_MAX).optional() }),
  }),
  /** Whose logs the callee has, in order of ids: for a repository that has lost its own. */
  accounts: defineCall({
    protocol,
    name: 'accounts',
    request: z.object({ after: accountId.optional() }),
    response: z.object({ accounts: z.array(accountId).max(ACCOUNTS_PAGE_MAX), more: z.boolean() }),
  }),
} as const;

/** Base64 grows by a third, and lease, base and head come on top. */
export const READ_BYTES_MAX = LIMITS.log.messageBytesMax / 4;

const NS_FOLLOWED = 'log.followed';

export interface LogExchangePolicy {
  /** May `peer` read the account's entries? A reason when not. */
  mayRead(peer: string, account: string): string | undefined;
  /** May `peer`, which may not read the account, know how far it is here? A reason when not; without it, nobody. */
  mayCompare?(peer: string, account: string): string | undefined;
  /** Rejects if placement rules keep the account from `peer`. */
  requirePlace?(peer: string, account: string): Promise<void>;
  /** Whether the account is left out of the list of logs. */
  isUnlisted?(account: string): boolean;
  /** May `peer` know whose logs are here? A reason when not; without it, nobody. */
  mayList?(peer: string): string | undefined;
  /** May `peer` store entries here? A reason when not. `offered` names the accounts of an offer. */
  mayPush(peer: string, offered?: readonly string[]): string | undefined;
  /**
   * May entries of a segment of epoch 0 be stored, which `node` wrote by its own word? A reason when not; then, as when it
   * throws, nothing of the push is stored or confirmed and its sender comes again.
   */
  mayStore?(peer: string, segment: { account: string; node: string }): Promise<string | undefined>;
}

/** Serves `/galaxy/log/1`. Positions followed are kept in the store, written after the entries they stand for. */
export async function serveLog(deps: {
  host: Pick<Host, 'handle'>;
  log: AccountLog;
  store: Pick<Store, 'get' | 'commit'>;
  clock: Clock;
  logger: Logger;
  storeId: string;
  policy: LogExchangePolicy;
}): Promise<void> {
  const { log, store, policy } = deps;
  const pushing = new Turns();
  const followed = async (peer: string, writer: string): Promise<number> => {
    const bytes = await store.get(NS_FOLLOWED, `${peer}/${writer}`);
    return bytes === undefined ? 0 : position.parse(JSON.parse(Buffer.from(bytes).toString('utf8')));
  };
  const take = async (peer: string, runs: z.output<typeof wireRun>[], offered?: readonly string[]) => {
    const reason = policy.mayPush(peer, offered);
    if (reason !== undefined) throw exchangeErrors('not-allowed', { reason });
    const origins = [...new Map(runs.map((run) => [`${segmentKeyText(run.key)} ${run.lease}`, run])).values()];
    for (let first = 0; first < origins.length; first += ORIGINS_AT_ONCE) {
      const some = origins.slice(first, first + ORIGINS_AT_ONCE);
      await Promise.all(some.map((run) => checkOrigin(log, run, async (segment) => policy.mayStore?.(peer, segment))));
    }
    // Side by side, so that many small segments share their fsyncs; and in slices, so that heartbeats go on meanwhile.
    const slices = [];
    for (const slice of slicesOf(runs)) {
      if (slices.length > 0) await nextTurn();
      slices.push(Promise.allSettled(slice.map((run) => log.receive(fromWire(run)))));
    }
    const failed = (await Promise.all(slices)).flat().find((result) => result.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  };
  await serveCalls({ host: deps.host, clock: deps.clock, log: deps.logger }, protocol, [
    // In turn: a push that its sender gave up and repeated may still be on its way to the disk.
    answer(logCalls.push, ({ writer, after, through, runs, erased = 0 }, { peer }) =>
      pushing.take(`${peer}/${writer}`, async () => {
        const here = await followed(peer, writer);
        // A gap: the sender has a newer idea of this holder than the holder itself. It starts again from here.
        if (after > here) return { position: here, storeId: deps.storeId };
        const problem = whyIncomplete({ writer, after, through, runs, erased });
        if (problem !== undefined) throw exchangeErrors('incomplete', { writer, reason: problem });
        await take(peer, runs);
        if (through > here) {
          await store.commit([{ ns: NS_FOLLOWED, key: `${peer}/${writer}`, value: JSON.stringify(through) }]);
        }
        return { position: Math.max(here, through), storeId: deps.storeId };
      }),
    ),
    answer(logCalls.position, async ({ writer }, { peer }) => ({
      position: await followed(peer, writer),
      storeId: deps.storeId,
    })),
    answer(logCalls.offer, async ({ runs }, { peer }) => {
      const accounts = runs.map(({ key }) => key.account);
      await take(peer, runs, accounts);
      return { storeId: deps.storeId };
    }),
    answer(logCalls.vector, async ({ account }, { peer }) => {
      const reason = policy.mayRead(peer, account);
      const mayCompare = () => policy.mayCompare !== undefined && policy.mayCompare(peer, account) === undefined;
      if (reason !== undefined && !mayCompare()) throw exchangeErrors('not-allowed', { reason });
      return { vector: await log.vector(account), storeId: deps.storeId };
    }),
    answer(logCalls.read, async ({ key, from, short }, { peer }) => {
      await policy.requirePlace?.(peer, key.account);
      allow(policy.mayRead(peer, key.account));
      const run = await log.read(key, from, READ_BYTES_MAX);
      if (run === undefined || run.entries.length === 0) throw exchangeErrors('not-held');
      const [first = run, ...more] = short ? await shortRuns(log, [run]) : [];
      return { run: toWire(first), ...(more.length > 0 && { more: more.map(toWire) }) };
    }),
    answer(logCalls.accounts, async ({ after = '' }, { peer }) => {
      allow(policy.mayList === undefined ? 'nobody may ask for it' : policy.mayList(peer));
      const accounts: string[] = [];
      for await (const account of log.accounts(after)) {
        if (accounts.length === ACCOUNTS_PAGE_MAX) return { accounts, more: true };
        if (!policy.isUnlisted?.(account)) accounts.push(account);
      }
      return { accounts, more: false };
    }),
  ]);
}

/** What a holder now has of an account, and in which of its stores. */
export interface Offered {
  storeId: string;
  /** Sent; 0 when the holder had it all. */
  entries: number;
}

/** The calling side. */
export class LogExchange {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'openStream'>;
      log: AccountLog;
      /** As in `LogExchangePolicy`, for what is fetched; without it, everything that its lease allows is taken. */
      mayStore?: (segment: { account: string; node: string }) => Promise<string | undefined>;
    },
  ) {}

  async push(
    peer: string,
    push: { writer: string; after: number; through: number; runs: SegmentRun[]; erased?: number },
    signal: AbortSignal,
  ): Promise<{ position: number; storeId: string }> {
    const runs = await shortRuns(this.deps.log, push.runs);
    return call(this.deps.host, peer, logCalls.push, { ...push, runs: runs.map(toWire) }, signal);
  }

  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }> {
    return call(this.deps.host, peer, logCalls.position, { writer }, signal);
  }

  /** Errors: `exchange/not-allowed`, `exchange/wrong-answer`. */
  async vector(peer: string, account: string, signal: AbortSignal): Promise<{ vector: Vector; storeId: string }> {
    const answered = await call(this.deps.host, peer, logCalls.vector, { account }, signal);
    const foreign = Object.keys(answered.vector).find((name) => !name.startsWith(`${account}/`));
    if (foreign !== undefined) {
      throw exchangeErrors('wrong-answer', { account, reason: `it names a segment of another account, ${foreign}` });
    }
    return answered;
  }

  /** Whose logs a holder has. Error: `exchange/not-allowed`. */
  async *accounts(peer: string, signal: AbortSignal): AsyncGenerator<string, void, undefined> {
    let after: string | undefined;
    do {
      const page = await call(this.deps.host, peer, logCalls.accounts, { ...(after && { after }) }, signal);
      yield* page.accounts;
      const last = page.accounts.at(-1);
      // One that names the same again and again would be asked for ever.
      after = page.more && last !== undefined && last > (after ?? '') ? last : undefined;
    } while (after !== undefined);
  }

  /**
   * Brings everything a holder has of the account and this process lacks. Returns how many entries were new here.
   * Segments of an older base come first, by key order, so an interruption leaves valid prefixes. One segment that
   * cannot be taken does not keep the others back; it is thrown when they are here.
   */
  async pull(
    peer: string,
    account: string,
    signal: AbortSignal,
    onVector: (theirs: Vector) => void = () => {},
  ): Promise<number> {
    const { vector: theirs } = await this.vector(peer, account, signal);
    onVector(theirs);
    const ours = await this.deps.log.vector(account);
    let entries = 0;
    let refused: unknown;
    for (const name of Object.keys(theirs).sort()) {
      const wanted = theirs[name]?.seq ?? 0;
      let have = ours[name]?.seq ?? 0;
      while (have < wanted) {
        try {
          const seq = await this.pullRun(peer, keyOf(name), have + 1, signal);
          if (seq <= have) throw exchangeErrors('wrong-answer', { account, reason: `${name} does not go on` });
          entries += seq - have;
          have = seq;
        } catch (error) {
          if (!isRefusal(error)) throw error;
          refused ??= error;
          break;
        }
      }
    }
    if (refused !== undefined) throw refused;
    return entries;
  }

  private async pullRun(peer: string, key: SegmentKey, from: number, signal: AbortSignal): Promise<number> {
    const { run, more = [] } = await call(this.deps.host, peer, logCalls.read, { key, from, short: true }, signal);
    const name = segmentKeyText(key);
    const other = [run, ...more].find((one) => segmentKeyText(one.key) !== name);
    if (other !== undefined) {
      const reason = `asked for ${name}, it gave ${segmentKeyText(other.key)}`;
      throw exchangeErrors('wrong-answer', { account: key.account, reason });
    }
    const { mayStore, log } = this.deps;
    // The others continue the first, so `receive` refuses one that has another lease.
    if (mayStore !== undefined) await checkOrigin(log, run, mayStore);
    let position = await log.receive(fromWire(run));
    for (const next of more) {
      await nextTurn();
      position = await log.receive(fromWire(next));
    }
    return position.seq;
  }

  /** Sends a holder everything of the account that it lacks. */
  async offerAccount(peer: string, account: string, signal: AbortSignal): Promise<Offered> {
    const { vector: theirs, storeId } = await this.vector(peer, account, signal);
    const ours = await this.deps.log.vector(account);
    let entries = 0;
    for (const name of Object.keys(ours).sort()) {
      const wanted = ours[name]?.seq ?? 0;
      let have = theirs[name]?.seq ?? 0;
      while (have < wanted) {
        const run = await this.deps.log.read(keyOf(name), have + 1, READ_BYTES_MAX);
        if (run === undefined || run.entries.length === 0) break;
        const runs = await shortRuns(this.deps.log, [run]);
        await call(this.deps.host, peer, logCalls.offer, { runs: runs.map(toWire) }, signal);
        entries += run.entries.length;
        have = run.from + run.entries.length - 1;
      }
    }
    return { storeId, entries };
  }
}

/**
 * Before anything of a run is stored. Asked for each run, because an account may have been claimed by its maker since its
 * first entries came; what is here goes on while nobody can be asked. Error: `log/untrusted`.
 */
async function checkOrigin(
  log: Pick<AccountLog, 'vector'>,
  { key, lease }: z.output<typeof wireRun>,
  mayStore: (segment: { account: string; node: string }) => Promise<string | undefined>,
): Promise<void> {
  // The lease for an institution's log proves by itself who may write.
  if (key.epoch !== 0 || isInstitutionLog(key.account)) return;
  const segment = segmentKeyText(key);
  const { node } = checkLease(lease, { coordinator: undefined });
  const reason = await mayStore({ account: key.account, node }).catch(async (error: unknown) => {
    const isAway = isDomainError(error) && error.kind === 'unavailable';
    if (isAway && (await log.vector(key.account))[segment] !== undefined) return undefined;
    throw error;
  });
  if (reason !== undefined) throw logErrors('untrusted', { segment, reason });
}

/**
 * Each position stands for one entry of its writer, so the runs must hold at least as many: a position is never noted as
 * followed for entries that did not come.
 */
function whyIncomplete(push: {
  writer: string;
  after: number;
  through: number;
  erased: number;
  runs: z.output<typeof wireRun>[];
}): string | undefined {
  const { writer, after, through, runs, erased } = push;
  if (through < after) return `it ends at ${through}, before its beginning at ${after}`;
  const other = runs.find(({ key }) => key.writer !== writer);
  if (other !== undefined) return `it holds a segment of the writer ${other.key.writer}`;
  const entries = runs.reduce((sum, run) => sum + run.entries.length, 0);
  if (entries + erased < through - after) return `it covers ${through - after} positions with ${entries} entries`;
  return undefined;
}

function* slicesOf<Run extends { entries: readonly unknown[] }>(runs: readonly Run[]): Generator<Run[]> {
  let slice: Run[] = [];
  let entries = 0;
  for (const run of runs) {
    slice.push(run);
    // Its signatures cost as much as an entry does.
    entries += 1 + run.entries.length;
    if (entries < ENTRIES_PER_TURN) continue;
    yield slice;
    slice = [];
    entries = 0;
  }
  if (slice.length > 0) yield slice;
}

function allow(reason: string | undefined): void {
  if (reason !== undefined) throw exchangeErrors('not-allowed', { reason });
}

/** What was said of one segment does not hold; the others may. */
function isRefusal(error: unknown): boolean {
  return isDomainError(error) && /^(log|exchange)\//.test(error.code) && error.code !== 'log/stopped';
}

function toWire(run: SegmentRun): z.input<typeof wireRun> {
  return { ...run, entries: run.entries.map((bytes) => Buffer.from(bytes).toString('base64')) };
}

function fromWire(run: z.output<typeof wireRun>): SegmentRun {
  return { ...run, entries: run.entries.map((text) => new Uint8Array(Buffer.from(text, 'base64'))) };
}

/** The inverse of `segmentKeyText`; the vector's schema has checked the shape. */
function keyOf(name: string): SegmentKey {
  const key = parseSegmentKey(name);
  if (key === undefined) throw new Error(`${name} is not a segment key`);
  return key;
}
