/** Announcements from this node's administrators to all its users, including anonymous ones. Not replicated. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { broadcastNotificationContentSchema, isNotificationActive, notificationVariantSchema } from './schemas.js';

export const broadcastNotificationErrors = defineErrors('broadcasts', {
  'not-found': { kind: 'not-found', say: 'There is no broadcast with id {id}.', mend: '' },
  'too-many': {
    kind: 'conflict',
    say: 'The limit of {max} broadcasts has been reached.',
    mend: 'Expire an existing broadcast first.',
  },
});

const row = z.object({
  id: z.string(),
  source: z.string().max(255),
  variant: notificationVariantSchema,
  content: broadcastNotificationContentSchema,
  createdAt: z.number(),
  updatedAt: z.number(),
  publishedAt: z.number(),
  expiresAt: z.number().nullable(),
});
export type BroadcastNotification = Readonly<z.output<typeof row>>;

const BROADCASTS_MAX = 1000;

export class BroadcastNotifications implements LifecycleService {
  private readonly all = new Map<string, BroadcastNotification>();
  /** Serialises changes, so that none is based on a broadcast that another is still saving. */
  private readonly mutex = new Semaphore(1);

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'commit' | 'iterate'>; ids: { next(): string }; clock: Clock },
  ) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.broadcasts)) {
      const found = row.safeParse(JSON.parse(Buffer.from(value).toString()));
      if (found.success) this.all.set(id, found.data);
    }
  }

  /** Lists broadcasts, newest first. `waiting` includes scheduled and expired ones. */
  list({ waiting }: { waiting: boolean }): BroadcastNotification[] {
    const now = this.deps.clock.now();
    return [...this.all.values()]
      .filter((one) => waiting || isNotificationActive(one, now))
      .sort((a, b) => b.createdAt - a.createdAt);
  }

  /**
   * Returns a broadcast by id.
   * @throws `broadcasts/not-found`
   */
  get(id: string, options: { waiting: boolean }): BroadcastNotification {
    const found = this.list(options).find((one) => one.id === id);
    if (found === undefined) throw broadcastNotificationErrors('not-found', { id });
    return found;
  }

  /**
   * Creates a broadcast, evicting the oldest expired one at the limit.
   * @throws `broadcasts/too-many`
   */
  async create(fields: Omit<BroadcastNotification, 'id' | 'createdAt' | 'updatedAt'>): Promise<BroadcastNotification> {
    const now = this.deps.clock.now();
    if (this.all.size >= BROADCASTS_MAX) {
      const expired = [...this.all.values()].filter(({ expiresAt }) => expiresAt !== null && expiresAt <= now);
      const oldest = expired.sort((a, b) => a.createdAt - b.createdAt)[0];
      if (oldest === undefined) throw broadcastNotificationErrors('too-many', { max: BROADCASTS_MAX });
      await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.broadcasts, key: oldest.id, delete: true }]);
      this.all.delete(oldest.id);
    }
    return this.put({ ...fields, id: this.deps.ids.next(), createdAt: now, updatedAt: now });
  }

  /**
   * Updates a broadcast.
   * @throws `broadcasts/not-found`
   */
  async change(id: string, change: Partial<Omit<BroadcastNotification, 'id'>>): Promise<BroadcastNotification> {
    return this.mutex.run(() =>
      this.put({ ...this.get(id, { waiting: true }), ...change, updatedAt: this.deps.clock.now() }),
    );
  }

  private async put(one: BroadcastNotification): Promise<BroadcastNotification> {
    await this.deps.store.commit([
      { ns: NODE_DATABASE_NAMESPACES.broadcasts, key: one.id, value: JSON.stringify(one) },
    ]);
    this.all.set(one.id, one);
    return one;
  }
}
