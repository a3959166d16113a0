/**
 * Writes the roles that `generateMissedRoles` finds. Unlike other corrections, this cannot be done on reading, because a
 * library is in another account's log. It runs once for each account that may need it, and again after the account has had
 * another home, which may run an older version.
 */
import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { DataLibraryFinder } from '../libraries/library-finder.js';
import type { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { generateMissedRoles } from './missed-roles.js';
import type { SharedItemOwnerLookupDeps } from './owners.js';
import { buildAccessRestrictionDraft, getRequiredRoles } from './restrictions.js';

export interface MissedRoleRepairDeps extends Pick<SharedItemOwnerLookupDeps, 'libraryHost' | 'otherHomes'> {
  log: Pick<AccountLog, 'append' | 'census' | 'listedFor' | 'view'>;
  leases: AccountLogWriteLeaseSource & { onChange(listener: (account: string) => void): () => void };
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Clock;
  logger: Logger;
}

/** Interval between searches, which find the accounts and libraries that have arrived from other nodes. */
const SEARCH_MS = 600_000;
const DATASETS_PER_APPEND = 500;
const REPAIRED = NODE_DATABASE_NAMESPACES.repairedRoles;

export class MissedRoleRepair implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** How many searches have seen each account whose library is missing. */
  private readonly searches = new Map<string, number>();
  /** Accounts that may need a repair if this node becomes their home. */
  private readonly elsewhere = new Set<string>();

  constructor(private readonly deps: MissedRoleRepairDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { clock, leases } = this.deps;
    this.background.repeat('restricting datasets of older versions', {
      clock,
      wakeOn: [(wake) => leases.onChange((account) => this.elsewhere.delete(account) && wake())],
      pass: async (signal) => {
        await this.search(signal);
        return SEARCH_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async search(signal: AbortSignal): Promise<void> {
    const { log, leases, logger, otherHomes, store } = this.deps;
    let libraries: MultiLogDataLibraryView[] | undefined;
    let lacksLibrary = false;
    for await (const account of log.census.where(({ roleSources = 0 }) => roleSources > 0)) {
      if (signal.aborted) return;
      const isRepaired = (await store.get(REPAIRED, account)) !== undefined;
      if (leases.current(account) === undefined) {
        this.elsewhere.add(account);
        if (isRepaired) await store.commit([{ ns: REPAIRED, key: account, delete: true }]);
        continue;
      }
      if (isRepaired || isRoleGroupQuotaLogId(account) || !this.isDue(account)) continue;
      try {
        libraries ??= await new DataLibraryFinder(this.deps).allHeld();
        if (await this.repair(account, libraries)) {
          await store.commit([{ ns: REPAIRED, key: account, value: '' }]);
          this.searches.delete(account);
        } else lacksLibrary = true;
      } catch (err) {
        // An account that is damaged or has just moved must not keep the others open.
        if (!isDomainError(err) || !err.code.startsWith('log/')) throw err;
        logger.warn({ account, err }, 'failed to restrict the datasets of an older version');
      }
    }
    if (lacksLibrary && !signal.aborted) await otherHomes?.().refreshPublished();
  }

  /** Doubles the interval for an account whose library is missing, because that library may have been erased. */
  private isDue(account: string): boolean {
    const count = (this.searches.get(account) ?? 0) + 1;
    this.searches.set(account, count);
    return Number.isInteger(Math.log2(count));
  }

  /** Returns whether the account needs no further search. */
  private async repair(account: string, libraries: MultiLogDataLibraryView[]): Promise<boolean> {
    const { log, logger } = this.deps;
    const view = await log.view(account, { inPassing: true });
    // Loading an account of an older version has counted its records.
    if ((await log.census.of(account)).tally?.roleSources === undefined) return true;
    const slices = new EventLoopYielder('finding the roles that datasets missed');
    const { roles, isComplete } = await slices.run(generateMissedRoles(view, libraries));
    // Results come first, because they are found only through a source that still lacks its roles.
    const missed = [...roles].reverse();
    for (let from = 0; from < missed.length; from += DATASETS_PER_APPEND) {
      await log.append(account, (now) =>
        missed.slice(from, from + DATASETS_PER_APPEND).flatMap(([id, { added, stamp }]) => {
          const record = now.get('dataset', id);
          // The owner may have set the permissions during the search.
          if (record === undefined || now.stampOf?.('dataset', id, 'access') !== stamp) return [];
          const access = [...new Set([...getRequiredRoles(now, record), ...added])];
          return buildAccessRestrictionDraft(id, access.length > ROLES_PER_PERMISSION_MAX ? [account] : access);
        }),
      );
    }
    if (missed.length > 0) logger.info({ account, datasets: missed.length }, 'restricted datasets of an older version');
    return isComplete;
  }
}
