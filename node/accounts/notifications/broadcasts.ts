/** What this node's administrators say to everybody who opens it, signed in or not. The node's own, like its roles. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { NODE_NAMESPACE } from '../../namespaces.js';
import { broadcastContent, isOn, variant } from './shapes.js';

export const broadcastErrors = defineErrors('broadcasts', {
  'not-found': { kind: 'not-found', say: 'There is no broadcast with id {id}.', mend: '' },
  'too-many': { kind: 'conflict', say: 'There are {max} broadcasts already.', mend: 'Let some expire first.' },
});

const row = z.object({
  id: z.string(),
  source: z.string().max(255),
  variant,
  content: broadcastContent,
  createdAt: z.number(),
  updatedAt: z.number(),
  publishedAt: z.number(),
  expiresAt: z.number().nullable(),
});
export type Broadcast = Readonly<z.output<typeof row>>;

const KEPT_MAX = 1000;

export class Broadcasts implements Part {
  private readonly all = new Map<string, Broadcast>();

  constructor(
    private readonly deps: { store: Pick<Store, 'commit' | 'iterate'>; ids: { next(): string }; clock: Clock },
  ) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(NODE_NAMESPACE.broadcasts)) {
      const found = row.safeParse(JSON.parse(Buffer.from(value).toString()));
      if (found.success) this.all.set(id, found.data);
    }
  }

  /** Newest first. `waiting`: with those that are to be published later, and those that are over. */
  list({ waiting }: { waiting: boolean }): Broadcast[] {
    const now = this.deps.clock.now();
    return [...this.all.values()].filter((one) => waiting || isOn(one, now)).sort((a, b) => b.createdAt - a.createdAt);
  }

  /** Errors: `broadcasts/not-found`. */
  get(id: string, options: { waiting: boolean }): Broadcast {
    const found = this.list(options).find((one) => one.id === id);
    if (found === undefined) throw broadcastErrors('not-found', { id });
    return found;
  }

  /** Errors: `broadcasts/too-many`. */
  async create(wish: Omit<Broadcast, 'id' | 'createdAt' | 'updatedAt'>): Promise<Broadcast> {
    const now = this.deps.clock.now();
    if (this.all.size >= KEPT_MAX) {
      const over = [...this.all.values()].filter(({ expiresAt }) => expiresAt !== null && expiresAt <= now);
      const oldest = over.sort((a, b) => a.createdAt - b.createdAt)[0];
      if (oldest === undefined) throw broadcastErrors('too-many', { max: KEPT_MAX });
      await this.deps.store.commit([{ ns: NODE_NAMESPACE.broadcasts, key: oldest.id, delete: true }]);
      this.all.delete(oldest.id);
    }
    return this.put({ ...wish, id: this.deps.ids.next(), createdAt: now, updatedAt: now });
  }

  /** Errors: `broadcasts/not-found`. */
  async change(id: string, change: Partial<Omit<Broadcast, 'id'>>): Promise<Broadcast> {
    return this.put({ ...this.get(id, { waiting: true }), ...change, updatedAt: this.deps.clock.now() });
  }

  private async put(one: Broadcast): Promise<Broadcast> {
    await this.deps.store.commit([{ ns: NODE_NAMESPACE.broadcasts, key: one.id, value: JSON.stringify(one) }]);
    this.all.set(one.id, one);
    return one;
  }
}
