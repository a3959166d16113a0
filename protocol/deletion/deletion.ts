/**
 * Deletes the bytes that nothing needs any more, on a node as in the repository: from time to time every blob here is judged,
 * many at once, and what may go is judged once more inside the lock that promises and new references take
 * (protocol/blobs/keeping.ts). What it finds on the way is what the operator is shown: how much waits, and for whom.
 *
 * Rejected: a list of what is to be deleted, kept true with every purge. It would not know of what no entry ever named (an
 * import that failed, a run whose outcome lost), and a holder that was away would have to be told again. A pass costs a look
 * into the index for each blob, however many are deleted.
 */
import type { BlobStore, KeptBlob } from '../blobs/blob.js';
import { JUDGED_MAX } from '../calls/deletion.js';
import { type Clock, nextTurn, sleep } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { Background, type Part } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { pauseAfter } from '../runtime/waiting/backoff.js';
import type { Verdict } from './verdict.js';

const FIRST_MS = 60_000;
const INTERVAL_MS_MIN = 10 * 60_000;
const INTERVAL_MS_MAX = 24 * 3_600_000;
/** Twice that after a look that could not be ended, or found deletions held up; then longer and longer. */
const SOON_MS = 2 * 60_000;
/** Names of those who hold deletions up. */
const HOLDERS_UP_MAX = 1000;

export interface Judges {
  /** In the order of the blobs. Errors of the world: the pass is tried again later. */
  judge(blobs: readonly KeptBlob[], signal: AbortSignal): Promise<Verdict[]>;
  /** Once more, inside the lock: whether what may have changed since still lets it go. */
  mayGo(blob: KeptBlob): Promise<boolean>;
  /** Before each pass. */
  prepare?(signal: AbortSignal): Promise<void>;
}

export interface Amount {
  objects: number;
  bytes: number;
}

export interface DeletionStatus {
  /** What nothing refers to any more and is still here, as of the last look. */
  waiting: Amount;
  /** The part of it whose grace period is over, and who has to report before it may go, the largest share first. */
  heldUp: Amount & { by: ({ name: string } & Amount)[] };
  /** Since the start. */
  deleted: Amount;
  /** When all blobs were last looked at, ms since 1970; null: not since the start. */
  lookedAt: number | null;
  /** Why the last look could not be ended; null: it was. */
  problem: string | null;
}

export interface DeletionDeps {
  blobs: Pick<BlobStore, 'list' | 'remove'>;
  judges: Judges;
  clock: Clock;
  log: Logger;
  /** A node that leaves has a list of what it holds compared: nothing goes meanwhile. */
  isPaused?: () => boolean;
}

export class Deletion implements Part {
  private readonly background: Background;
  private found: Pick<DeletionStatus, 'waiting' | 'heldUp'> = nothingFound();
  private readonly deleted: Amount = { objects: 0, bytes: 0 };
  private lookedAt: number | null = null;
  private problem: string | null = null;

  constructor(
    private readonly deps: DeletionDeps,
    private readonly options: { graceMs: number },
  ) {
    this.background = new Background({ log: deps.log });
  }

  async start(): Promise<void> {
    this.background.run('delete what nothing needs', async (signal) => {
      const intervalMs = Math.min(INTERVAL_MS_MAX, Math.max(INTERVAL_MS_MIN, this.options.graceMs / 4));
      let putOff = 0;
      for (let waitMs = FIRST_MS; !signal.aborted; ) {
        await sleep(this.deps.clock, waitMs, signal);
        const isDone = (await this.look(signal)) && this.found.heldUp.objects === 0;
        // Who has just started has yet to report, this node among them; who is away may be so for long.
        putOff = isDone ? 0 : putOff + 1;
        waitMs = isDone ? intervalMs : pauseAfter(putOff, { firstMs: SOON_MS, mostMs: intervalMs });
      }
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  status(): DeletionStatus {
    return { ...this.found, deleted: { ...this.deleted }, lookedAt: this.lookedAt, problem: this.problem };
  }

  /** One pass over everything here. False: it could not be ended, and what was found before stands. */
  async look(signal: AbortSignal = this.background.signal): Promise<boolean> {
    const { blobs, judges, clock, log } = this.deps;
    if (this.deps.isPaused?.()) return false;
    const found = nothingFound();
    const by = new Map<string, Amount>();
    const before = { ...this.deleted };
    try {
      await judges.prepare?.(signal);
      for await (const some of inParts(blobs.list())) {
        signal.throwIfAborted();
        const verdicts = await judges.judge(some, signal);
        for (const [index, blob] of some.entries()) {
          const verdict = verdicts[index];
          if (verdict === undefined) throw new Error('a blob was not judged');
          if (verdict.may === 'go') {
            if (await blobs.remove(blob.blob, (now) => this.isStillFree(blob, now))) add(this.deleted, blob.size);
          } else if (verdict.because !== 'needed') {
            add(found.waiting, blob.size);
            if (verdict.because !== 'reports') continue;
            add(found.heldUp, blob.size);
            for (const name of verdict.of) add(amountOf(by, name), blob.size);
          }
        }
        await nextTurn();
      }
      found.heldUp.by = [...by].map(([name, amount]) => ({ name, ...amount })).sort((a, b) => b.bytes - a.bytes);
      this.found = found;
      this.lookedAt = clock.now();
      this.problem = null;
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      this.problem = describeError(error);
      log.warn({ reason: this.problem }, 'what nothing needs could not be looked for; tried again');
      return false;
    } finally {
      const objects = this.deleted.objects - before.objects;
      if (objects > 0) log.info({ objects, bytes: this.deleted.bytes - before.bytes }, 'deleted what nothing needs');
    }
  }

  private async isStillFree(judged: KeptBlob, now: KeptBlob): Promise<boolean> {
    return now.keptAt === judged.keptAt && (await this.deps.judges.mayGo(now)) && !this.deps.isPaused?.();
  }
}

function nothingFound(): Pick<DeletionStatus, 'waiting' | 'heldUp'> {
  return { waiting: { objects: 0, bytes: 0 }, heldUp: { objects: 0, bytes: 0, by: [] } };
}

function add(amount: Amount, bytes: number): void {
  amount.objects += 1;
  amount.bytes += bytes;
}

/** Beyond the bound nobody new is named. */
function amountOf(by: Map<string, Amount>, name: string): Amount {
  const known = by.get(name) ?? { objects: 0, bytes: 0 };
  if (by.size < HOLDERS_UP_MAX) by.set(name, known);
  return known;
}

async function* inParts(blobs: AsyncIterable<KeptBlob>): AsyncGenerator<KeptBlob[], void, undefined> {
  let part: KeptBlob[] = [];
  for await (const blob of blobs) {
    part.push(blob);
    if (part.length < JUDGED_MAX) continue;
    yield part;
    part = [];
  }
  if (part.length > 0) yield part;
}
