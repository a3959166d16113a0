/**
 * How a data folder proves that it goes on from where it was last heard of. A folder put back from a backup, or copied, has
 * the same key and looks like itself; what it lacks is what happened since.
 *
 * Each start draws a nonce, and while something is written, marks are counted on the disk with it. Whoever hears nonce and
 * mark of a process remembers the last ones; at the next start the folder names its earlier starts and how far each came. One that
 * does not know of the last start, or did not come as far in it, was restored or copied.
 *
 * Marks go with what is committed anyway, and one more after it: nothing is written at rest. What this file notes for itself
 * and for others (`note`) makes no mark, or two processes that tell each other of theirs would keep each other awake.
 */
import { z } from 'zod';
import type { Cancel, Clock } from '../clock.js';
import { readJson, type Store, type StoreOp } from './store.js';

const NS = 'lineage';
const NOTE = 'note/';
export const MARK_EVERY_MS = 5000;
const STARTS_MAX = 1000;
/** Note of the start that others go by. */
const KEPT = 'kept';

export interface Start {
  nonce: string;
  /** Marks that are on the disk. */
  mark: number;
}

const start = z.object({ nonce: z.string(), mark: z.number().int().nonnegative() });

/** Whether somebody with these starts behind it goes on from what was last heard of it. */
export function goesOnFrom(last: Start, starts: readonly Start[]): boolean {
  return starts.some(({ nonce, mark }) => nonce === last.nonce && mark >= last.mark);
}

/** The newest of them, oldest first, and among them those in `kept`, however old they are; `max` is above their number. */
function newest(starts: readonly Start[], max: number, kept: readonly (string | undefined)[]): Start[] {
  if (starts.length <= max) return [...starts];
  const isKept = ({ nonce }: Start) => kept.includes(nonce);
  const room = max - starts.filter(isKept).length;
  const others = new Set(starts.filter((one) => !isKept(one)).slice(-room));
  return starts.filter((one) => isKept(one) || others.has(one));
}

export class Lineage {
  /** As the one given, and counting: everything but this file writes here. */
  readonly store: Store;
  /**
   * For what is written down of other processes' marks (counted, it would set off a mark here, and that one there), and for
   * what is written as time goes by.
   */
  readonly uncounted: Pick<Store, 'get' | 'commit'>;
  private readonly notes = new Map<string, string>();
  private earlier: Start[] = [];
  private announced: Promise<void> | undefined;
  private counted = 0;
  private onDisk = 0;
  private weighty = 0;
  private markedAt = Number.NEGATIVE_INFINITY;
  private due: Cancel | undefined;

  private constructor(
    private readonly inner: Store,
    private readonly clock: Pick<Clock, 'monotonic' | 'after'>,
    readonly nonce: string,
    private readonly isWeighty: (op: StoreOp) => boolean,
  ) {
    this.uncounted = { get: (ns, key) => inner.get(ns, key), commit: (ops) => inner.commit(ops) };
    this.store = {
      get: (ns, key) => inner.get(ns, key),
      getSync: (ns, key) => inner.getSync(ns, key),
      iterate: (ns, range) => inner.iterate(ns, range),
      commit: (ops) => this.commit(ops),
      onFailure: (listener) => inner.onFailure(listener),
      ...(inner.snapshot && { snapshot: inner.snapshot.bind(inner) }),
      ...(inner.compact && { compact: inner.compact.bind(inner) }),
      close: () => inner.close(),
    };
  }

  /** `nonce`: drawn for this start. `isWeighty`: a write that gets its mark at once, because others must soon know of it. */
  static async open(
    inner: Store,
    clock: Pick<Clock, 'monotonic' | 'after'>,
    nonce: string,
    isWeighty: (op: StoreOp) => boolean = () => false,
  ): Promise<Lineage> {
    const lineage = new Lineage(inner, clock, nonce, isWeighty);
    const known = z.array(start).parse(readJson(await inner.get(NS, 'starts')) ?? []);
    const last = start.optional().parse(readJson(await inner.get(NS, 'mark')));
    lineage.earlier = known.map((one) => (one.nonce === last?.nonce ? last : one));
    // Before this start's first mark takes the row of the last one.
    if (last !== undefined) await inner.commit([starts(lineage.earlier)]);
    for await (const [key, value] of inner.iterate(NS, { gte: NOTE, lt: 'note0' })) {
      lineage.notes.set(key.slice(NOTE.length), Buffer.from(value).toString('utf8'));
    }
    return lineage;
  }

  /** Before the store is closed. */
  async stop(): Promise<void> {
    this.due?.();
  }

  /** The earlier starts that anybody heard of, oldest first, and this one. */
  get starts(): readonly Start[] {
    return [...this.earlier, this.now];
  }

  /** For a message that has no room for all; `asked`: the nonce of one that somebody wants to see. */
  earlierStarts(max: number, asked?: string): readonly Start[] {
    return newest(this.earlier, max, [this.noted(KEPT), asked]);
  }

  get now(): Start {
    return { nonce: this.nonce, mark: this.onDisk };
  }

  /** The mark of the last weighty write; 0: there was none. */
  get weightyMark(): number {
    return this.weighty;
  }

  /**
   * On the disk before the nonce is told to anybody, and not before there is somebody to tell: starts that end before that
   * would take the places of those that others know.
   */
  announce(): Promise<void> {
    this.announced ??= this.inner
      .commit([starts(newest([...this.earlier, { nonce: this.nonce, mark: 0 }], STARTS_MAX, [this.noted(KEPT)]))])
      .catch((error: unknown) => {
        this.announced = undefined;
        throw error;
      });
    return this.announced;
  }

  /** Others go by this start from now on: it stays known, however many come after it that are turned away. */
  keep(): Promise<void> {
    return this.note(KEPT, this.nonce);
  }

  noted(name: string): string | undefined {
    return this.notes.get(name);
  }

  async note(name: string, text: string): Promise<void> {
    if (this.notes.get(name) === text) return;
    this.notes.set(name, text);
    await this.inner.commit([{ ns: NS, key: NOTE + name, value: text }]);
  }

  private async commit(ops: readonly StoreOp[]): Promise<void> {
    if (ops.length === 0) return;
    if (ops.some(this.isWeighty)) {
      this.weighty = Math.max(this.weighty, await this.mark(ops));
      return;
    }
    const sinceMs = this.clock.monotonic() - this.markedAt;
    if (sinceMs < MARK_EVERY_MS) {
      this.due ??= this.clock.after(MARK_EVERY_MS - sinceMs, () => {
        this.due = undefined;
        // A disk that fails is told to those who have something to lose.
        this.mark([]).catch(() => {});
      });
      return this.inner.commit(ops);
    }
    await this.mark(ops);
  }

  private async mark(ops: readonly StoreOp[]): Promise<number> {
    this.markedAt = this.clock.monotonic();
    this.counted += 1;
    const mark = this.counted;
    const value = JSON.stringify({ nonce: this.nonce, mark } satisfies Start);
    await this.inner.commit([...ops, { ns: NS, key: 'mark', value }]);
    this.onDisk = Math.max(this.onDisk, mark);
    return mark;
  }
}

function starts(all: readonly Start[]): StoreOp {
  return { ns: NS, key: 'starts', value: JSON.stringify(all) };
}
