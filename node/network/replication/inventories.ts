/**
 * Asks each holder, once a day, about all that it has confirmed: a disk can lose files and keep its store. What it lacks
 * lapses in the ledger, and the replicator repairs it. Silence lapses nothing; that is the matter of holder-watch.ts.
 *
 * Each holder has its own time of the day, one is asked at a time, and where its comparison stands is written down after each
 * question, so a node that restarts often gets round as well.
 *
 * To say "I have it" renews a blob's grace period at the holder. Only what the ledger tracks is asked about, and it lets go
 * of what nothing needs before anybody may delete it (docs/decisions/024-deleting-bytes.md).
 *
 * | namespace       | key  | value                       |
 * |-----------------|------|-----------------------------|
 * | ledger.compared | peer | JSON: since, endedAt, after |
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { type BlobLane, canReach, type Holders, holderOf, whyNoHolder } from './holders.js';
import type { Ledger } from './ledger.js';

const NS = 'ledger.compared';
/** The holder writes a row for each blob that it says it has. */
const ASKED_AT_ONCE = 1000;
const ASK_MS = 20_000;
/** Between two questions. It is shorter where comparisons are only minutes apart. */
const PAUSE_MS = { least: 10, most: 1000 };
/** New holders are looked for this often, and those that did not answer are tried again. */
const LOOK_MS = 600_000;

const progressShape = z.object({
  /** The next comparison is due at the holder's first time of the day after this. */
  since: z.number(),
  endedAt: z.number().optional(),
  /** Where in the ledger's index the comparison under way goes on. */
  after: z.string().optional(),
});
type Progress = z.output<typeof progressShape>;

export interface InventoriesDeps {
  store: Store;
  ledger: Pick<Ledger, 'blobHolders' | 'confirmedBy' | 'compare'>;
  lane: Pick<BlobLane, 'have'>;
  holders: Holders;
  clock: Clock;
  logger: Logger;
}

/** The first time after `since` that belongs to the key. The times of many keys are spread evenly over the interval. */
export function nextTurnAt(key: string, since: number, intervalMs: number): number {
  const offsetMs = Math.floor((createHash('sha256').update(key).digest().readUInt32BE() / 2 ** 32) * intervalMs);
  return offsetMs + (Math.floor((since - offsetMs) / intervalMs) + 1) * intervalMs;
}

export class Inventories implements Part {
  private readonly background: Background;
  /** Both have a line for each holder in the ledger at most. */
  private readonly progress = new Map<string, Progress>();
  private readonly resting = new Map<string, number>();

  constructor(
    private readonly deps: InventoriesDeps,
    private readonly options: { self: string; intervalMs: number },
  ) {
    this.background = new Background({ log: deps.logger });
  }

  private get pauseMs(): number {
    return Math.max(PAUSE_MS.least, Math.min(PAUSE_MS.most, this.options.intervalMs / 1000));
  }

  private get lookMs(): number {
    return Math.max(this.pauseMs, Math.min(LOOK_MS, this.options.intervalMs / 4));
  }

  async start(): Promise<void> {
    const { store, clock, logger } = this.deps;
    for await (const [peer, bytes] of store.iterate(NS)) this.progress.set(peer, progressShape.parse(readJson(bytes)));
    this.background.run('compare inventories', async (signal) => {
      while (!signal.aborted) {
        let waitMs = this.lookMs;
        try {
          waitMs = Math.min(waitMs, await this.compareDue(signal));
        } catch (error) {
          if (!signal.aborted) logger.error({ err: error }, 'inventories could not be compared; tried again');
        }
        await sleep(clock, Math.max(this.pauseMs, waitMs), signal).catch(() => {});
      }
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** How long ago the last comparison with a holder ended; null: none has. */
  endedAgoMs(): number | null {
    const last = [...this.progress.values()].reduce((latest, { endedAt = 0 }) => Math.max(latest, endedAt), 0);
    return last === 0 ? null : Math.max(0, this.deps.clock.now() - last);
  }

  /** Resolves with the milliseconds until the next one is due. */
  private async compareDue(signal: AbortSignal): Promise<number> {
    const { clock, logger } = this.deps;
    await this.noteHolders();
    let nextAt = Number.POSITIVE_INFINITY;
    for (const [peer, progress] of [...this.progress]) {
      const dueAt = nextTurnAt(`${this.options.self} ${peer}`, progress.since, this.options.intervalMs);
      if (dueAt > clock.now()) nextAt = Math.min(nextAt, dueAt);
      else if (this.canAsk(peer)) {
        await this.compare(peer, progress, signal).catch((error: unknown) => {
          signal.throwIfAborted();
          this.resting.set(peer, clock.monotonic() + this.lookMs);
          logger.info({ peer, reason: describeError(error) }, 'a holder could not be asked what it has');
        });
      }
    }
    return nextAt - clock.now();
  }

  /** A holder's day begins when it is first seen here, and again when the clock was set back. */
  private async noteHolders(): Promise<void> {
    const now = this.deps.clock.now();
    const peers = this.deps.ledger.blobHolders();
    const changes = new Map<string, Progress | undefined>();
    for (const peer of this.progress.keys()) if (!peers.has(peer)) changes.set(peer, undefined);
    for (const peer of peers) {
      const known = this.progress.get(peer);
      if (known === undefined || known.since > now) changes.set(peer, { ...known, since: now });
    }
    if (changes.size > 0) await this.save(changes);
  }

  private canAsk(peer: string): boolean {
    const { holders, clock } = this.deps;
    if ((this.resting.get(peer) ?? 0) > clock.monotonic()) return false;
    const holder = holderOf(holders, peer);
    return holder !== undefined && whyNoHolder(holder, holders.domain) === undefined && canReach(holder);
  }

  private async compare(peer: string, progress: Progress, signal: AbortSignal): Promise<void> {
    const { ledger, lane, clock, logger } = this.deps;
    for await (const slice of ledger.confirmedBy(peer, ASKED_AT_ONCE, progress.after)) {
      const blobs = slice.map(({ blob }) => blob);
      const ask = () => within(clock, ASK_MS, signal, (limit) => lane.have(peer, blobs, limit));
      const lapsed = await ledger.compare(peer, blobs, ask);
      if (lapsed > 0) logger.warn({ peer, lapsed }, 'a holder lacks what it had confirmed; it is copied again');
      await this.save(new Map([[peer, { ...progress, after: slice.at(-1)?.key }]]));
      await sleep(clock, this.pauseMs, signal);
    }
    const now = clock.now();
    await this.save(new Map([[peer, { since: now, endedAt: now }]]));
  }

  private async save(changes: ReadonlyMap<string, Progress | undefined>): Promise<void> {
    const ops = [...changes].map(
      ([key, one]): StoreOp => (one ? { ns: NS, key, value: JSON.stringify(one) } : { ns: NS, key, delete: true }),
    );
    await this.deps.store.commit(ops);
    for (const [peer, one] of changes) {
      this.resting.delete(peer);
      if (one === undefined) this.progress.delete(peer);
      else this.progress.set(peer, one);
    }
  }
}
