/**
 * Remembers when a node of an institution, or the repository, last confirmed this node's copy of that institution's log.
 * Other holders do not count: nodes that are cut off together would confirm each other's old copies for ever.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

const NS = NODE_DATABASE_NAMESPACES.institution;
/** A stored time may be this much too early, which only shortens the trust after a restart. */
const SAVE_EVERY_MS = 60_000;

export interface LogConfirmationsDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Pick<Clock, 'now' | 'monotonic'>;
  logger: Pick<Logger, 'warn'>;
}

export interface Moment {
  wall: number;
  monotonic: number;
}

export class LogConfirmations {
  private readonly latest = new Map<string, Moment | undefined>();
  private readonly savedAt = new Map<string, number>();

  constructor(private readonly deps: LogConfirmationsDeps) {}

  /** Reads what an earlier process has stored. */
  async load(id: string): Promise<void> {
    if (this.latest.has(id)) return;
    const { store, clock } = this.deps;
    const stored = await store.get(NS, keyOf(id));
    if (this.latest.has(id)) return;
    const wall = stored && Number(Buffer.from(stored).toString());
    // A time in the future means that the clock was wrong, and so proves nothing.
    const isKnown = wall !== undefined && wall <= clock.now();
    this.latest.set(id, isKnown ? { wall, monotonic: clock.monotonic() - (clock.now() - wall) } : undefined);
  }

  /** `at` is when the request for the log began. */
  async note(id: string, at: Moment): Promise<void> {
    if (at.monotonic <= (this.latest.get(id)?.monotonic ?? -Infinity)) return;
    this.latest.set(id, at);
    if (at.monotonic - (this.savedAt.get(id) ?? -Infinity) < SAVE_EVERY_MS) return;
    this.savedAt.set(id, at.monotonic);
    await this.deps.store
      .commit([{ ns: NS, key: keyOf(id), value: String(at.wall) }])
      .catch((err: unknown) =>
        this.deps.logger.warn({ err }, "failed to store when an institution's log was confirmed"),
      );
  }

  /** Takes the larger age, because the monotonic clock stops while a machine sleeps, and the other can be set back. */
  ageOf(id: string): number {
    const { clock } = this.deps;
    const at = this.latest.get(id);
    return at === undefined ? Infinity : Math.max(clock.now() - at.wall, clock.monotonic() - at.monotonic);
  }
}

function keyOf(id: string): string {
  return `confirmed/${id}`;
}
