/**
 * Tokens that were used and may not be used again, on disk for as long as they could be: what is over is refused by its
 * own time. Kept in order of that time, so that a sign-in looks at none but those that are over.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Store, StoreOp } from '../../protocol/runtime/store/store.js';
import { gatewayErrors } from '../errors.js';
import { NAMESPACES } from '../namespaces.js';

/** Only sign-ins make them, and each is kept for a minute: more than this at once is not a crowd but a fault. */
const SPENT_MAX = 100_000;
/** With each that is added so many that are over go: one write stays small after a crowd. */
const FORGOTTEN_MAX = 100;

interface Token {
  id: string;
  expiresAt: number;
}

export class SpentTokens {
  private readonly ids = new Set<string>();
  private readonly byExpiry: Token[] = [];

  constructor(private readonly deps: { store: Pick<Store, 'iterate' | 'commit'>; clock: Pick<Clock, 'now'> }) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(NAMESPACES.spent)) {
      this.add({ id, expiresAt: Number(Buffer.from(value).toString('utf8')) || 0 });
    }
    await this.deps.store.commit(this.takeOver(this.byExpiry.length).map(forgetting));
  }

  /** On disk before it counts, or a crash would make it good again. Errors: `gateway/bad-token`, `gateway/too-many-sign-ins`. */
  async spend(token: Token): Promise<void> {
    if (this.ids.has(token.id)) throw gatewayErrors('bad-token');
    const live = this.byExpiry.length - this.firstAfter(this.deps.clock.now());
    if (live >= SPENT_MAX) throw gatewayErrors('too-many-sign-ins');
    // Before the first await: of two at once only one gets past the checks above.
    const over = this.takeOver(FORGOTTEN_MAX);
    this.add(token);
    const spent: StoreOp = { ns: NAMESPACES.spent, key: token.id, value: String(token.expiresAt) };
    try {
      await this.deps.store.commit([...over.map(forgetting), spent]);
    } catch (error) {
      // They are still on disk; the next sign-in tries again.
      for (const one of over) this.add(one);
      throw error;
    }
  }

  private takeOver(most: number): Token[] {
    const over = this.byExpiry.splice(0, Math.min(most, this.firstAfter(this.deps.clock.now())));
    for (const { id } of over) this.ids.delete(id);
    return over;
  }

  private add(token: Token): void {
    this.ids.add(token.id);
    this.byExpiry.splice(this.firstAfter(token.expiresAt), 0, token);
  }

  /** The place of the first that ends after a time. */
  private firstAfter(time: number): number {
    let [from, to] = [0, this.byExpiry.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((this.byExpiry[middle] as Token).expiresAt > time) to = middle;
      else from = middle + 1;
    }
    return from;
  }
}

function forgetting({ id }: Token): StoreOp {
  return { ns: NAMESPACES.spent, key: id, delete: true };
}
