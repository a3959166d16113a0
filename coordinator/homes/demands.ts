/**
 * Stores the tools and reference data that each account's unfinished and recent work needs, as reported by its home
 * nodes. Each account has one row of limited size, so choosing a new home reads no log and works after the old home has
 * crashed.
 */
import { z } from 'zod';
import { type ToolOrReferenceFingerprint, withoutToolCodeFingerprint } from '../../protocol/account/catalog.js';
import { ACCOUNT_TOOL_AND_DATA_NEEDS_MAX, type AccountToolAndDataNeedsReport } from '../../protocol/calls/catalog.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

export interface AccountToolAndReferenceNeeds {
  open: ToolOrReferenceFingerprint[];
  /**
   * The tools and reference data needed by the account's next runnable job or step; see
   * `AccountToolAndDataNeedsReport`.
   */
  next: ToolOrReferenceFingerprint[];
  /**
   * The tools and reference data of the user's recent jobs and requests, excluding those that unfinished work needs
   * (`open`).
   */
  recent: ToolOrReferenceFingerprint[];
  isPinned: boolean;
}

const DAY_MS = 24 * 3600 * 1000;
const RECENT_DAYS = 30;

const storedDemand = z.object({
  open: z.array(z.string()),
  next: z.array(z.string()),
  /** Each tool or reference data requirement with the day of its last use, oldest first. */
  used: z.array(z.tuple([z.string(), z.number()])),
  isPinned: z.boolean(),
});
type Row = z.output<typeof storedDemand>;

export class AccountToolAndReferenceNeedsStore {
  private readonly locks = new KeyedMutex();

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'get' | 'commit'>;
      isErased: (account: string) => boolean;
      clock: Pick<Clock, 'now'>;
    },
  ) {}

  async of(account: string): Promise<AccountToolAndReferenceNeeds> {
    const { used, ...row } = await this.row(account);
    // The requirements of the next job (`next`) may be missing from those of all unfinished work (`open`), because each
    // list is truncated separately.
    const open = [...new Set([...row.open, ...row.next])];
    return { ...row, open, recent: used.map(([need]) => need).filter((need) => !open.includes(need)) };
  }

  /** Adds `used` to the account's recent requirements, and replaces any other fields that are given. */
  record({
    account,
    used,
    readsReferences: _unused,
    ...replaced
  }: Pick<AccountToolAndDataNeedsReport, 'account' | 'used'> & Partial<AccountToolAndDataNeedsReport>): Promise<void> {
    return this.locks.take(account, async () => {
      const before = await this.row(account);
      const days = new Map(before.used);
      for (const need of [...used, ...(replaced.open ?? [])]) days.set(withoutToolCodeFingerprint(need), this.today());
      const latest = [...days].sort((a, b) => a[1] - b[1]).slice(-ACCOUNT_TOOL_AND_DATA_NEEDS_MAX);
      const value = JSON.stringify({ ...before, ...replaced, used: latest });
      if (value === JSON.stringify(before) || this.deps.isErased(account)) return;
      await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.demands, key: account, value }]);
    });
  }

  erase(account: string): Promise<void> {
    return this.locks.take(account, () =>
      this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.demands, key: account, delete: true }]),
    );
  }

  private async row(account: string): Promise<Row> {
    const bytes = await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.demands, account);
    if (bytes === undefined) return { open: [], next: [], used: [], isPinned: false };
    const row = storedDemand.parse(parseStoredJson(bytes));
    return { ...row, used: row.used.filter(([, day]) => this.today() - day <= RECENT_DAYS) };
  }

  private today(): number {
    return Math.floor(this.deps.clock.now() / DAY_MS);
  }
}
