/**
 * Tracks the changes of this node's accounts that exist only on an unreachable former home, so that users can be told
 * what is missing. The coordinator derives them from the segment heads that each home reported. It is queried when an
 * account arrives, when its user is first shown its state after a start, and repeatedly while changes are missing.
 */
import { type ChangedUserItemCounts, describeChangedObjects } from '../../../protocol/account/changed-objects.js';
import type { DataPlace } from '../../../protocol/risk/holding.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';

export interface StrandedAccountChanges {
  /** The name of the institution whose unreachable node has the account changes that this node lacks. */
  name: string;
  changes: number;
  /**
   * The number of datasets, histories and other items that the missing changes affect, by type. Undefined if unknown.
   */
  things: ChangedUserItemCounts | undefined;
  /** Set if that node has been revoked, so that the changes are lost. */
  isRevoked?: boolean | undefined;
}

/** The changes of an account that its home lacks, and where they are. */
export interface MissingAccountChanges {
  changes: (Pick<StrandedAccountChanges, 'changes' | 'things'> & { place: DataPlace })[];
  /** Whether the answer may soon change, because the account is arriving or the coordinator is being asked. */
  isChecking: boolean;
}

/** Describes the missing changes for a user, for example "2 datasets and 1 history". */
export function describeStrandedChanges({
  changes,
  things,
}: Pick<StrandedAccountChanges, 'changes' | 'things'>): string {
  const named = things === undefined ? '' : describeChangedObjects(things);
  const unnamed = changes - Object.values(things ?? {}).reduce((sum, count) => sum + count, 0);
  const more = unnamed === 1 ? '1 change' : `${unnamed} changes`;
  if (named === '') return more;
  return unnamed > 0 ? `${named}, and ${more} more` : named;
}

const POLL_MS = 3000;
/** How long the changes of a revoked node are still polled for, because its log partners may yet deliver them. */
const LOST_DOUBT_MS = 2 * 60_000;
/** After that, lost changes are queried again when they are shown, at most this often. */
const LOST_FRESH_MS = 10_000;
const ACCOUNTS_MAX = 10_000;

export class StrandedAccountChangesTracker implements LifecycleService {
  private readonly accounts = new Map<string, StrandedAccountChanges[]>();
  /** When each account was last queried. */
  private readonly queriedAt = new LruCache<string, number>(ACCOUNTS_MAX);
  private readonly firstQueries = new Set<string>();
  /** Since when all missing changes of an account have been reported as lost. */
  private readonly lostSince = new LruCache<string, number>(ACCOUNTS_MAX);
  private readonly background: BackgroundTasks;

  constructor(
    private readonly deps: {
      /**
       * Queries the directory for the account's missing changes.
       * @throws `directory/away`, `directory/not-home`
       */
      ask: (account: string) => Promise<StrandedAccountChanges[]>;
      /** Called when some of the account's missing changes have reached the repository and can be fetched from it. */
      onCame: (account: string) => Promise<void>;
      clock: Clock;
      logger: Logger;
    },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.background.repeat('query stranded changes', {
      clock: this.deps.clock,
      pass: (signal) => this.pollAll(signal),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  of(account: string): StrandedAccountChanges[] {
    return this.accounts.get(account) ?? [];
  }

  /** Starts a query if the account's answer may be outdated. Returns whether it may soon change. */
  refresh(account: string): boolean {
    const at = this.queriedAt.get(account);
    if (at === undefined) this.firstQueries.add(account);
    if (at === undefined || (isAllLost(this.of(account)) && this.deps.clock.monotonic() - at >= LOST_FRESH_MS)) {
      this.queriedAt.set(account, this.deps.clock.monotonic());
      this.background.run('query stranded changes once', () =>
        this.look(account).finally(() => this.firstQueries.delete(account)),
      );
    }
    return this.firstQueries.has(account) || this.isLossInDoubt(account);
  }

  /** Stops querying for an account that has moved away. */
  forget(account: string): void {
    this.accounts.delete(account);
    this.queriedAt.delete(account);
    this.lostSince.delete(account);
  }

  /** Queries the directory for the account's changes that are stranded on other nodes, and caches the result. */
  async look(account: string, onError?: (error: unknown) => void): Promise<void> {
    this.queriedAt.set(account, this.deps.clock.monotonic());
    try {
      const waiting = await this.deps.ask(account);
      if (total(waiting) < total(this.of(account))) await this.deps.onCame(account);
      if (waiting.length > 0 && this.accounts.size < ACCOUNTS_MAX) this.accounts.set(account, waiting);
      else this.accounts.delete(account);
      if (isAllLost(waiting)) this.lostSince.getOrMake(account, () => this.deps.clock.monotonic());
      else this.lostSince.delete(account);
    } catch (error) {
      // Retain the account's last known stranded changes until the directory is reachable again.
      if (this.accounts.size < ACCOUNTS_MAX) this.accounts.set(account, this.of(account));
      this.deps.logger.debug({ account, err: error }, 'failed to query the changes stranded on other nodes');
      onError?.(error);
    }
  }

  private isLossInDoubt(account: string): boolean {
    const since = this.lostSince.get(account);
    return since !== undefined && this.deps.clock.monotonic() - since < LOST_DOUBT_MS;
  }

  private async pollAll(signal: AbortSignal): Promise<NextPass> {
    await sleep(this.deps.clock, POLL_MS, signal);
    const errors: unknown[] = [];
    for (const account of [...this.accounts.keys()]) {
      signal.throwIfAborted();
      if (!this.accounts.has(account) || (isAllLost(this.of(account)) && !this.isLossInDoubt(account))) continue;
      await this.look(account, (error) => errors.push(error));
    }
    throwIfUnexpected(errors);
    return 'again';
  }
}

function isAllLost(waiting: readonly StrandedAccountChanges[]): boolean {
  return waiting.length > 0 && waiting.every(({ isRevoked }) => isRevoked);
}

function total(waiting: readonly StrandedAccountChanges[]): number {
  return waiting.reduce((sum, { changes }) => sum + changes, 0);
}
