/**
 * Persists used single-use tokens until they expire, to prevent replay. They are sorted by expiry, so that cleanup
 * touches only expired ones.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { gatewayErrors } from '../errors.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

/** Maximum number of unexpired used tokens. Each sign-in adds one for a minute, so reaching this indicates a fault. */
const SPENT_MAX = 100_000;
/** Maximum number of expired tokens deleted per sign-in, which keeps each write small after a burst. */
const DELETE_BATCH_MAX = 100;

interface Token {
  id: string;
  expiresAt: number;
}

export class SpentSingleUseTokenStore {
  private readonly ids = new Set<string>();
  private readonly byExpiry: Token[] = [];

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'iterate' | 'commit'>; clock: Pick<Clock, 'now'> }) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.spent)) {
      this.add({ id, expiresAt: Number(Buffer.from(value).toString('utf8')) || 0 });
    }
    await this.deps.store.commit(this.removeExpired(this.byExpiry.length).map(deleteOp));
  }

  /**
   * Durably marks a token as used, so that a crash cannot make it valid again.
   * @throws `gateway/bad-token`, `gateway/too-many-sign-ins`
   */
  async spend(token: Token): Promise<void> {
    if (this.ids.has(token.id)) throw gatewayErrors('bad-token');
    const live = this.byExpiry.length - this.firstAfter(this.deps.clock.now());
    if (live >= SPENT_MAX) throw gatewayErrors('too-many-sign-ins');
    // Add the token before the first await, so that only one of two concurrent uses passes the checks above.
    const expired = this.removeExpired(DELETE_BATCH_MAX);
    this.add(token);
    const spent: KeyValueWriteOp = {
      ns: COORDINATOR_STORE_NAMESPACES.spent,
      key: token.id,
      value: String(token.expiresAt),
    };
    try {
      await this.deps.store.commit([...expired.map(deleteOp), spent]);
    } catch (error) {
      // The expired tokens are still on disk; the next sign-in retries their deletion.
      for (const one of expired) this.add(one);
      throw error;
    }
  }

  private removeExpired(most: number): Token[] {
    const expired = this.byExpiry.splice(0, Math.min(most, this.firstAfter(this.deps.clock.now())));
    for (const { id } of expired) this.ids.delete(id);
    return expired;
  }

  private add(token: Token): void {
    this.ids.add(token.id);
    this.byExpiry.splice(this.firstAfter(token.expiresAt), 0, token);
  }

  /** Returns the index of the first token that expires after `time`. */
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

function deleteOp({ id }: Token): KeyValueWriteOp {
  return { ns: COORDINATOR_STORE_NAMESPACES.spent, key: id, delete: true };
}
