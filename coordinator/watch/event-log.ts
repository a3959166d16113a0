/**
 * This folder collects what the operator dashboard shows: events, load history, drain progress and game days (failure
 * drills).
 * This file holds the most recent events, in memory and in the store. Writes are not awaited, so a crash may lose the
 * last few. The process log is not used, because its destination and level are configurable.
 */
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { DASHBOARD_EVENT_KINDS, type DashboardNetworkEvent, type DashboardNetworkEventPage } from './views.js';

export const NETWORK_EVENTS_RETAINED_MAX = 20_000;
const TEXT_CHARS_MAX = 600;

const stored = z.object({
  id: z.number(),
  at: z.number(),
  kind: z.enum(DASHBOARD_EVENT_KINDS),
  tone: z.enum(['good', 'plain', 'warn', 'bad']),
  text: z.string(),
  reason: z.string().optional(),
  nodes: z.array(z.string()),
});

export type NewNetworkEvent = Omit<DashboardNetworkEvent, 'id' | 'at'>;

export interface NetworkEventQuery {
  limit: number;
  before?: number | undefined;
  node?: string | undefined;
  kind?: DashboardNetworkEvent['kind'] | undefined;
  text?: string | undefined;
}

export class NetworkEventLog implements LifecycleService {
  /** The events by id, oldest first. */
  private readonly events = new Map<number, DashboardNetworkEvent>();
  private readonly background: BackgroundTasks;
  lastId = 0;

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'iterate' | 'commit'>; clock: Pick<Clock, 'now'>; log: Logger },
    private readonly options = { eventsMax: NETWORK_EVENTS_RETAINED_MAX },
  ) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    for await (const [key, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.events)) {
      this.lastId = Number(key);
      // Skip events that do not parse, since a newer version may have written an unknown kind.
      const { data } = stored.safeParse(parseStoredJson(value));
      if (data !== undefined) this.events.set(data.id, data);
    }
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  add({ text, reason, ...rest }: NewNetworkEvent): void {
    this.lastId += 1;
    const event: DashboardNetworkEvent = {
      ...rest,
      id: this.lastId,
      at: this.deps.clock.now(),
      text: text.slice(0, TEXT_CHARS_MAX),
      reason: reason?.slice(0, TEXT_CHARS_MAX),
    };
    this.events.set(event.id, event);
    const ops: KeyValueWriteOp[] = [
      { ns: COORDINATOR_STORE_NAMESPACES.events, key: keyOf(event.id), value: JSON.stringify(event) },
    ];
    for (const id of this.events.keys()) {
      if (this.events.size <= this.options.eventsMax) break;
      this.events.delete(id);
      ops.push({ ns: COORDINATOR_STORE_NAMESPACES.events, key: keyOf(id), delete: true });
    }
    this.background.run('save an event', () => this.deps.store.commit(ops));
  }

  /** Returns a page of matching events, newest first. */
  find({ limit, before = Number.POSITIVE_INFINITY, node, kind, text }: NetworkEventQuery): DashboardNetworkEventPage {
    const words = text?.toLowerCase();
    const found = [...this.events.values()].filter(
      (event) =>
        event.id < before &&
        (node === undefined || event.nodes.includes(node)) &&
        (kind === undefined || event.kind === kind) &&
        (words === undefined || `${event.text} ${event.reason ?? ''}`.toLowerCase().includes(words)),
    );
    return { events: found.slice(-limit).reverse(), hasMore: found.length > limit };
  }
}

function keyOf(id: number): string {
  return String(id).padStart(12, '0');
}
