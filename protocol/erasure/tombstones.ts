/**
 * Tombstones of erased accounts, with the local stage of each erasure: ordered → records-erased ⇄ erased. When the
 * coordinator restarts an erasure (a new round), `erased` returns to `records-erased`.
 * From `ordered` on, the log, the directory and the leases treat the account as absent and reject its data.
 */
import { hash } from 'node:crypto';
import { z } from 'zod';
import { confirmedErasureStageSchema } from '../calls/erasure.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../log/namespaces.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { AccountTombstone } from '../trust/erasure.js';

export const ACCOUNT_TOMBSTONES_DB_NAMESPACE = 'erasure.tombstone';

const row = z.object({
  account: z.string(),
  orderedAt: z.number(),
  round: z.number(),
  token: z.string().optional(),
  stage: z.enum(['ordered', ...confirmedErasureStageSchema.options]),
});
export type AccountErasureState = Readonly<z.output<typeof row>>;

export class AccountTombstoneStore {
  private readonly erasures = new Map<string, AccountErasureState>();
  private readonly listeners = new Listeners();
  private readonly writing = new Semaphore(1);
  private cachedDigest: string | undefined;

  private constructor(private readonly store: KeyValueStore) {}

  static async open(store: KeyValueStore): Promise<AccountTombstoneStore> {
    const tombstones = new AccountTombstoneStore(store);
    for await (const [account, bytes] of store.iterate(ACCOUNT_TOMBSTONES_DB_NAMESPACE)) {
      const erasure = row.parse(parseStoredJson(bytes));
      // Older versions ignore tombstones, so the log may have been replicated back while one of them was running.
      const hasLog = (await store.get(ACCOUNT_LOG_DB_NAMESPACES.account, account)) !== undefined;
      tombstones.erasures.set(account, hasLog ? { ...erasure, stage: 'ordered' } : erasure);
    }
    return tombstones;
  }

  readonly has = (account: string): boolean => this.erasures.has(account);

  get(account: string): AccountErasureState | undefined {
    return this.erasures.get(account);
  }

  get size(): number {
    return this.erasures.size;
  }

  at(stage: AccountErasureState['stage']): AccountErasureState[] {
    return [...this.erasures.values()].filter((one) => one.stage === stage);
  }

  /** Returns the countersigned erasures, which apply to the whole network, sorted by account. */
  countersigned(): (AccountErasureState & { token: string })[] {
    return [...this.erasures.values()]
      .flatMap(({ token, ...rest }) => (token === undefined ? [] : [{ ...rest, token }]))
      .sort((a, b) => (a.account < b.account ? -1 : 1));
  }

  /** A hash of the countersigned erasures, by which two peers can compare their lists. */
  get digest(): string {
    this.cachedDigest ??= hash(
      'sha256',
      JSON.stringify(this.countersigned().map(({ account, round }) => [account, round])),
    );
    return this.cachedDigest;
  }

  /** Stores tombstones that are new or have a higher round. The caller must have verified their signatures. */
  add(tombstones: readonly AccountTombstone[]): Promise<void> {
    return this.writing.run(() => {
      const fresh = tombstones.filter(({ account, round }) => round > (this.get(account)?.round ?? -1));
      const hasRecords = (account: string) => (this.get(account)?.stage ?? 'ordered') === 'ordered';
      return this.save(fresh.map((one) => ({ ...one, stage: hasRecords(one.account) ? 'ordered' : 'records-erased' })));
    });
  }

  /**
   * Advances account erasures to a stage. Skips any that the coordinator has restarted (a new round) since the caller
   * read it.
   */
  transition(erasures: readonly AccountErasureState[], stage: AccountErasureState['stage']): Promise<void> {
    return this.writing.run(() =>
      this.save(erasures.filter((one) => this.get(one.account) === one).map((one) => ({ ...one, stage }))),
    );
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  private async save(erasures: readonly AccountErasureState[]): Promise<void> {
    if (erasures.length === 0) return;
    await this.store.commit(
      erasures.map((one) => ({ ns: ACCOUNT_TOMBSTONES_DB_NAMESPACE, key: one.account, value: JSON.stringify(one) })),
    );
    for (const one of erasures) this.erasures.set(one.account, one);
    this.cachedDigest = undefined;
    this.listeners.tell(undefined);
  }
}
