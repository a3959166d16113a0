/**
 * Writes the roles that `generateMissedRoles` finds. Unlike other corrections, this cannot be done on reading, because a
 * library is in another account's log. It runs once for each account that may need it, and again when the log has gained
 * entries of another home, which may run an older version.
 */

import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { HostedAccountSweep, type HostedAccountSweepDeps } from '../../../protocol/log/hosted-sweep.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { DataLibraryFinder } from '../libraries/library-finder.js';
import type { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { generateMissedRoles } from './missed-roles.js';
import type { SharedItemOwnerLookupDeps } from './owners.js';
import { buildAccessRestrictionDraft, getRequiredRoles } from './restrictions.js';

export interface MissedRoleRepairDeps
  extends HostedAccountSweepDeps,
    Pick<SharedItemOwnerLookupDeps, 'libraryHost' | 'otherHomes'> {
  log: Pick<AccountLog, 'append' | 'census' | 'listedFor' | 'vector' | 'view'>;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
}

/** Interval between searches, which find the accounts and libraries that have arrived from other nodes. */
const SEARCH_MS = 600_000;
const DATASETS_PER_APPEND = 500;
const REPAIRED = NODE_DATABASE_NAMESPACES.repairedRoles;

export class MissedRoleRepair implements LifecycleService {
  private readonly sweep: HostedAccountSweep;
  /** When each account whose library is missing was first and last searched, on the monotonic clock. */
  private readonly searches = new Map<string, { firstAt: number; lastAt: number }>();

  constructor(private readonly deps: MissedRoleRepairDeps) {
    this.sweep = new HostedAccountSweep(deps);
  }

  async start(): Promise<void> {
    this.sweep.repeat('restricting datasets of older versions', SEARCH_MS, (signal) => this.search(signal));
  }

  stop(): Promise<void> {
    return this.sweep.stop();
  }

  async search(signal: AbortSignal): Promise<void> {
    const { otherHomes, store } = this.deps;
    let libraries: MultiLogDataLibraryView[] | undefined;
    let lacksLibrary = false;
    await this.sweep.visit(
      {
        isNeeded: ({ roleSources = 0 }) => roleSources > 0,
        correct: async (account) => {
          if (isRoleGroupQuotaLogId(account)) return;
          const mark = await this.getRepairMark(account);
          const stored = await store.get(REPAIRED, account);
          if ((stored && Buffer.from(stored).toString()) === mark || !this.isDue(account)) return;
          if (isAccountReadOnly(await this.deps.log.view(account, { inPassing: true }))) return;
          libraries ??= await new DataLibraryFinder(this.deps).allHeld();
          if (await this.repair(account, libraries)) {
            await store.commit([{ ns: REPAIRED, key: account, value: mark }]);
            this.searches.delete(account);
          } else lacksLibrary = true;
        },
        failureMessage: 'failed to restrict the datasets of an older version',
      },
      signal,
    );
    if (lacksLibrary && !signal.aborted) await otherHomes?.().refreshPublished();
  }

  /** Counts the entries that were not written under the current lease. This node's own writes do not change it. */
  private async getRepairMark(account: string): Promise<string> {
    const epoch = this.deps.leases.current(account)?.epoch;
    const earlier = Object.entries(await this.deps.log.vector(account)).filter(
      ([key]) => parseSegmentKey(key)?.epoch !== epoch,
    );
    return String(earlier.reduce((sum, [, { seq }]) => sum + seq, 0));
  }

  /** Doubles the interval for an account whose library is missing, because that library may have been erased. */
  private isDue(account: string): boolean {
    const now = this.deps.clock.monotonic();
    const { firstAt, lastAt } = this.searches.get(account) ?? { firstAt: now, lastAt: now };
    if (now - lastAt < lastAt - firstAt) return false;
    this.searches.set(account, { firstAt, lastAt: now });
    return true;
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
