/**
 * Applies the coordinator's assignment of accounts to this node. Reconciles the local leases after each registration,
 * and executes the coordinator's commands.
 */

import type { CoordinatorAccountCommand } from '../../../protocol/calls/register.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { DataFolderStartHistory } from '../../../protocol/runtime/store/lineage.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { NodeKey } from '../../../protocol/trust/identity.js';
import { checkLeaseFor } from '../../../protocol/trust/lease.js';
import type { UserDirectoryAccount } from '../../accounts/directory.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import { type PreJoinAccountRegistrationDeps, registerPreJoinAccounts } from './claims.js';
import {
  type AccountDirectoryResyncDeps,
  reportArrivedAccountToDirectory,
  resyncRestoredAccountDirectory,
} from './directory-resync.js';
import type { AccountFailback } from './failback.js';
import type { AccountHandoverUploadHooks } from './hand-over.js';
import type { AccountHomeManager } from './homes.js';
import type { AccountOriginNodeCache } from './origins.js';

/** Storage key for the last coordinator term in which this node reported all its accounts. */
const TERM = 'term';
/**
 * Time limit for saving a moved account's unused uploads to its log. Short, because the new home already serves the
 * account.
 */
const PACK_UPLOADS_MS = 10_000;

export interface HomeAssignmentSyncDeps {
  core: {
    key: Pick<NodeKey, 'peerId'>;
    store: KeyValueStore;
    log: AccountLog;
    lineage: DataFolderStartHistory;
    leases: HeldAccountLeases;
    origins: Pick<AccountOriginNodeCache, 'note'>;
    localDirectory: PreJoinAccountRegistrationDeps['own'];
    runtime: { clock: Clock; logger: Logger };
  };
  /** The coordinator's PeerId. Only leases that it signed are valid. */
  coordinator: string;
  homes: Pick<AccountHomeManager, 'beginCheck' | 'confirm' | 'reconcile' | 'leave' | 'adopt' | 'status'>;
  homecoming: Pick<AccountFailback, 'note'>;
  uploads: Pick<AccountHandoverUploadHooks, 'leave'>;
  directory: AccountDirectoryResyncDeps['directory'] &
    PreJoinAccountRegistrationDeps['network'] & {
      /** Lists the leases that the directory has assigned to this node. */
      leases(): AsyncIterable<{ account: string; epoch: number; lease: string; preferred?: string | undefined }>;
      byId(account: string): Promise<UserDirectoryAccount | undefined>;
    };
}

export class HomeAssignmentSync implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: HomeAssignmentSyncDeps) {
    this.background = new BackgroundTasks({ log: deps.core.runtime.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Applies the assignments that changed while this node was disconnected, and registers accounts that the directory
   * lacks.
   */
  async compare(term: number | undefined): Promise<void> {
    const { core, homes, directory } = this.deps;
    const held = new Map<string, { epoch: number; token: string }>();
    homes.beginCheck();
    for await (const { account, epoch, lease, preferred } of directory.leases()) {
      homes.confirm(account, epoch);
      this.deps.homecoming.note(account, preferred);
      const known = core.leases.current(account);
      held.set(account, known?.epoch === epoch ? known : this.lease(account, lease));
    }
    if (term !== undefined) await this.resyncDirectory(held, term);
    await homes.reconcile(held, async (account) => directory.byId(account));
    const { store, leases, log, runtime } = core;
    await registerPreJoinAccounts(
      { store, own: core.localDirectory, network: directory, leases, log, logger: runtime.logger },
      held,
    );
  }

  /** Executes a coordinator command to adopt or release an account. */
  async carryOut(command: CoordinatorAccountCommand): Promise<void> {
    const { homes } = this.deps;
    const { account } = command;
    this.deps.homecoming.note(account, command.what === 'seal' ? undefined : command.preferred);
    if (command.what === 'adopt') {
      const from = command.from === this.deps.core.key.peerId ? undefined : command.from;
      return homes.adopt(account, from, this.lease(account, command.lease));
    }
    const isServed = homes.status(account).at === 'here';
    if (isServed && this.deps.core.leases.knownEpoch(account) < command.epoch) await this.packUploads(account);
    await homes.leave(account, command.epoch, command.to);
  }

  /** Saves an account's unused uploads to its log when it was moved without a handover, for example by an operator. */
  private async packUploads(account: string): Promise<void> {
    const { clock, logger } = this.deps.core.runtime;
    try {
      await runWithTimeout(clock, PACK_UPLOADS_MS, undefined, (limit) =>
        raceWithAbortSignal(this.deps.uploads.leave(account, limit), limit),
      );
    } catch (error) {
      logger.warn(
        { account, reason: describeError(error) },
        'failed to move unused uploads with their account; the user must upload them again',
      );
    }
  }

  private async resyncDirectory(held: Map<string, { epoch: number; token: string }>, term: number): Promise<void> {
    const { directory, homes } = this.deps;
    const { key, leases, lineage, log, runtime } = this.deps.core;
    const known = Number(lineage.noted(TERM) ?? 1);
    const deps = { self: key.peerId, leases, log, directory, logger: runtime.logger };
    await resyncRestoredAccountDirectory(deps, held, term > known);
    // If this node was restored from a backup as well as the coordinator, the newest passwords and API keys are in
    // account logs that it must first fetch from other holders.
    for (const [account, lease] of term > known ? held : []) {
      if (leases.knownEpoch(account) >= lease.epoch) continue;
      // The term is noted below, so no later registration would report the account again.
      this.background.retry('report an account to the restored directory', {
        clock: runtime.clock,
        details: { account },
        attempt: (signal) => {
          const arrived = raceWithAbortSignal(homes.adopt(account, undefined, lease), signal);
          return reportArrivedAccountToDirectory(deps, account, lease.token, arrived);
        },
      });
    }
    for (const [account, { epoch }] of held) homes.confirm(account, epoch);
    await lineage.note(TERM, String(term));
  }

  /**
   * Verifies that a lease token is for this account and this node.
   * @throws the errors of `checkLeaseFor`
   */
  private lease(account: string, token: string): { epoch: number; token: string } {
    const { core, coordinator } = this.deps;
    const lease = checkLeaseFor(token, { account, node: core.key.peerId, coordinator });
    core.origins.note(lease);
    return { epoch: lease.epoch, token };
  }
}
