/**
 * Audits each holder's confirmed blobs once a day, because a disk can lose files without losing its store. Missing
 * blobs lose their confirmation in the ledger, and the replicator repairs them. Unresponsive holders are left to
 * holder-watch.ts.
 * A holder is audited at once if a copy of its folder may have answered in its place, or if it announces lost files.
 * These audits are urgent: they interrupt the others, and hardly pause.
 * Each holder has its own time of day, and one is audited at a time. Progress is saved after each query, so the audit
 * also completes on a node that restarts often.
 * A positive response renews the blob's grace period at the holder. That does not block deletion, because only blobs in
 * the ledger are queried, and unneeded ones are released first (docs/design/decisions/024-deleting-bytes.md).
 * Stored in `ledger.compared`: peer → JSON: since, endedAt, after, boot, wasUnregistered, lostAt.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import {
  type BlobTransferChannel,
  canAskHolder,
  explainUncountedHolderCopies,
  findHolder,
  type ReplicaHolderList,
} from './holders.js';
import type { ReplicationLedger } from './ledger.js';

const NS = 'ledger.compared';
/** Number of blobs per query. Limited because the holder writes a row for each blob that it confirms. */
const QUERY_BATCH_SIZE = 1000;
const QUERY_TIMEOUT_MS = 20_000;
/** Range of the pause between two queries. The pause scales with the audit interval. */
const PAUSE_MS = { least: 10, most: 1000 };
/** Interval for discovering new holders and retrying those that did not respond. */
const POLL_MS = 600_000;

const URGENT_RETRY_MS = 10_000;
const DOUBT_WAIT_MS = 10_000;
const DOUBT_POLL_MS = 200;

const progressShape = z.object({
  /** The time from which the next audit of this holder's copies is scheduled. */
  since: z.number(),
  endedAt: z.number().optional(),
  /** The ledger index cursor at which the audit in progress resumes. */
  after: z.string().optional(),
  /** The holder's boot number when it was last seen. */
  boot: z.number().optional(),
  /** Whether the holder has run without the coordinator's approval, and has not been seen registered since. */
  wasUnregistered: z.boolean().optional(),
  /** The holder's last loss of a disk for which an audit was scheduled. */
  lostAt: z.number().optional(),
});
type Progress = z.output<typeof progressShape>;

function isUrgent({ since }: Progress): boolean {
  return since < 0;
}

export interface HolderBlobInventoryAuditorDeps {
  store: KeyValueStore;
  ledger: Pick<ReplicationLedger, 'blobHolders' | 'confirmedBy' | 'compare'>;
  lane: Pick<BlobTransferChannel, 'have'>;
  holders: ReplicaHolderList;
  clock: Clock;
  logger: Logger;
}

/**
 * Returns the key's first periodic time slot after `since`. The slots of different keys are spread evenly over the
 * interval.
 */
export function getNextStaggeredTimeSlot(key: string, since: number, intervalMs: number): number {
  const offsetMs = Math.floor((createHash('sha256').update(key).digest().readUInt32BE() / 2 ** 32) * intervalMs);
  return offsetMs + (Math.floor((since - offsetMs) / intervalMs) + 1) * intervalMs;
}

export class HolderBlobInventoryAuditor implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** The audit progress of each holder in the ledger. */
  private readonly progress = new Map<string, Progress>();
  private readonly retryAt = new Map<string, number>();

  constructor(
    private readonly deps: HolderBlobInventoryAuditorDeps,
    private readonly options: { self: string; intervalMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  private get pauseMs(): number {
    return Math.max(PAUSE_MS.least, Math.min(PAUSE_MS.most, this.options.intervalMs / 1000));
  }

  private get pollMs(): number {
    return Math.max(this.pauseMs, Math.min(POLL_MS, this.options.intervalMs / 4));
  }

  async start(): Promise<void> {
    const { store, clock, holders } = this.deps;
    for await (const [peer, bytes] of store.iterate(NS))
      this.progress.set(peer, progressShape.parse(parseStoredJson(bytes)));
    this.background.repeat('audit holders', {
      clock,
      // Nothing wakes the loop after an error, and an urgent audit may become due meanwhile.
      retryMs: () => Math.min(this.pollMs, URGENT_RETRY_MS),
      wakeOn: [(wake) => holders.onChange(() => this.findProgressChanges().size > 0 && wake())],
      failureMessage: "failed to audit the holders' copies; will retry",
      pass: async (signal) => Math.max(this.pauseMs, Math.min(this.pollMs, await this.compareDue(signal))),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Returns the time since the last audit of any holder finished, or null if none has. */
  endedAgoMs(): number | null {
    const last = [...this.progress.values()].reduce((latest, { endedAt = 0 }) => Math.max(latest, endedAt), 0);
    return last === 0 ? null : Math.max(0, this.deps.clock.now() - last);
  }

  /** Waits briefly for the urgent audits, and names the holders whose confirmed copies are still in doubt. */
  async listDoubtedHolders(signal?: AbortSignal): Promise<string[]> {
    const { clock, holders } = this.deps;
    for (let waitedMs = 0; ; waitedMs += DOUBT_POLL_MS) {
      const doubted = this.listUrgentPeers()
        .flatMap((peer) => findHolder(holders, peer) ?? [])
        .filter((holder) => explainUncountedHolderCopies(holder, undefined) === undefined);
      if (!doubted.some(canAskHolder) || waitedMs >= DOUBT_WAIT_MS)
        return [...new Set(doubted.map(({ domain }) => domain))];
      await sleep(clock, DOUBT_POLL_MS, signal);
    }
  }

  private listUrgentPeers(): string[] {
    return [...this.progress].filter(([peer, known]) => isUrgent(this.noteLoss(peer, known))).map(([peer]) => peer);
  }

  /** Audits the holders that are due, and returns the delay in ms until the next audit. */
  private async compareDue(signal: AbortSignal): Promise<number> {
    const { clock, logger } = this.deps;
    const changes = this.findProgressChanges();
    if (changes.size > 0) await this.save(changes);
    const errors: unknown[] = [];
    let nextAt = Number.POSITIVE_INFINITY;
    for (const [peer, progress] of [...this.progress]) {
      const dueAt = getNextStaggeredTimeSlot(`${this.options.self} ${peer}`, progress.since, this.options.intervalMs);
      if (dueAt > clock.now()) nextAt = Math.min(nextAt, dueAt);
      else if (this.canQuery(peer)) {
        await this.compare(peer, progress, signal).catch((error: unknown) => {
          signal.throwIfAborted();
          errors.push(error);
          this.retryAt.set(
            peer,
            clock.monotonic() + Math.min(this.pollMs, isUrgent(progress) ? URGENT_RETRY_MS : Infinity),
          );
          logger.info({ peer, reason: describeError(error) }, 'failed to query a holder for its blobs');
        });
      }
    }
    throwIfUnexpected(errors);
    const urgent = this.listUrgentPeers();
    if (urgent.some((peer) => this.canQuery(peer))) return 0;
    return Math.min(nextAt - clock.now(), urgent.length > 0 ? URGENT_RETRY_MS : Infinity);
  }

  /**
   * Compares the audit schedule with the ledger's holders. A holder's interval starts when it is first seen, or when the
   * clock is set back.
   */
  private findProgressChanges(): Map<string, Progress | undefined> {
    const now = this.deps.clock.now();
    const peers = this.deps.ledger.blobHolders();
    const changes = new Map<string, Progress | undefined>();
    for (const peer of this.progress.keys()) if (!peers.has(peer)) changes.set(peer, undefined);
    for (const peer of peers) {
      const known = this.progress.get(peer);
      const current = known === undefined || known.since > now ? { ...known, since: now } : known;
      const next = this.noteLoss(peer, this.noteBoot(peer, current));
      if (next !== known) changes.set(peer, next);
    }
    return changes;
  }

  /**
   * Returns the progress with the holder's current boot number. It is overdue if that number has gone back, or once an
   * unregistered holder has registered, because a copy's first start has the number of the original's next one.
   */
  private noteBoot(peer: string, known: Progress): Progress {
    const { boot, isUnregistered } = findHolder(this.deps.holders, peer) ?? {};
    if (boot === undefined) return known;
    const mayHaveBeenCopy = boot < (known.boot ?? boot) || (known.wasUnregistered && isUnregistered === false);
    if (!mayHaveBeenCopy) {
      if (isUnregistered && !known.wasUnregistered) return { ...known, boot, wasUnregistered: true };
      return boot === known.boot ? known : { ...known, boot };
    }
    // Keeping the old progress until the holder responds makes its return wake the audit.
    return this.canQuery(peer) ? { since: -this.options.intervalMs, endedAt: known.endedAt, boot } : known;
  }

  /** Returns the progress as overdue if the holder has announced a further loss of a disk. */
  private noteLoss(peer: string, known: Progress): Progress {
    const lostAt = findHolder(this.deps.holders, peer)?.lostAt;
    if (lostAt === undefined || lostAt === known.lostAt) return known;
    return { ...known, since: -this.options.intervalMs, after: undefined, lostAt };
  }

  private canQuery(peer: string): boolean {
    const { holders, clock } = this.deps;
    if ((this.retryAt.get(peer) ?? 0) > clock.monotonic()) return false;
    const holder = findHolder(holders, peer);
    return holder !== undefined && canAskHolder(holder);
  }

  private async compare(peer: string, progress: Progress, signal: AbortSignal): Promise<void> {
    const { ledger, lane, clock, logger } = this.deps;
    for await (const slice of ledger.confirmedBy(peer, QUERY_BATCH_SIZE, progress.after)) {
      if (!isUrgent(progress) && this.listUrgentPeers().some((other) => this.canQuery(other))) return;
      const blobs = slice.map(({ blob }) => blob);
      const ask = () => runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (limit) => lane.have(peer, blobs, limit));
      const lapsed = await ledger.compare(peer, blobs, ask);
      if (lapsed > 0)
        logger.warn({ peer, lapsed }, 'a holder has lost blobs that it had confirmed; replicating them again');
      await this.save(new Map([[peer, { ...progress, after: slice.at(-1)?.key }]]));
      await sleep(clock, isUrgent(progress) ? PAUSE_MS.least : this.pauseMs, signal);
    }
    const now = clock.now();
    await this.save(new Map([[peer, { ...progress, since: now, endedAt: now, after: undefined }]]));
  }

  private async save(changes: ReadonlyMap<string, Progress | undefined>): Promise<void> {
    const ops = [...changes].map(
      ([key, one]): KeyValueWriteOp =>
        one ? { ns: NS, key, value: JSON.stringify(one) } : { ns: NS, key, delete: true },
    );
    await this.deps.store.commit(ops);
    for (const [peer, one] of changes) {
      this.retryAt.delete(peer);
      if (one === undefined) this.progress.delete(peer);
      else this.progress.set(peer, one);
    }
  }
}
