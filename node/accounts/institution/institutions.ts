/**
 * This folder stores and resolves each institution's roles, groups and quotas.
 *
 * The institutions' logs at this node. The node writes its own institution's log, and reads the logs of the
 * institutions whose users it hosts or whose data its users read. See docs/design/decisions/078-institution-log.md.
 */

import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { getInstitutionRoleGroupQuotaLogId, isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { SignUpNodeAndInstitutionLookup, type SignUpNodeAndInstitutionLookupDeps } from './affiliations.js';
import type { InstitutionLogLeaseSource } from './institution-lease.js';
import { ROLE_GROUP_QUOTA_RECORD_KINDS } from './rights-entries.js';
import { type InstitutionLogMigrationDeps, migrateStandaloneInstitutionLog } from './standalone-log.js';

/** Fetches entries of an institution's log from other members. */
export interface RoleGroupQuotaLogFetcher {
  /** Refreshes the local copy of the log unless it is recent. Waits only briefly and never rejects. */
  refresh(id: string, maxAgeMs?: number): Promise<void>;
  /** Whether holders have been unreachable for so long that the local copy of the log must not grant access to data. */
  isUnconfirmed(id: string): boolean;
  /** Whether no holder of another institution's log has responded since this node started. */
  isUnanswered?(id: string): boolean;
  /** Whether the log is that of another institution which still has a node. */
  isWrittenElsewhere?(id: string): boolean;
  /** Whether any node of the institution is known to have registered with the coordinator. */
  hasRegisteredNode(id: string): boolean;
  /** Whether this node is the account's temporary home, which admits a user even if it cannot fetch the log. */
  isTemporaryHome?(account: string): boolean;
}

export interface InstitutionRoleGroupQuotaLogsDeps
  extends InstitutionLogMigrationDeps,
    Omit<SignUpNodeAndInstitutionLookupDeps, 'log'> {
  clock: Clock;
  logger: Logger;
}

export class InstitutionRoleGroupQuotaLogs implements LifecycleService {
  readonly affiliations: SignUpNodeAndInstitutionLookup;
  readonly lease: InstitutionLogLeaseSource;
  /** Fetches institution logs from other members. Undefined until the network client has started. */
  fetcher: RoleGroupQuotaLogFetcher | undefined;
  private ownId: string;
  private joining: Promise<void> = Promise.resolve();
  private readonly views = new Map<string, AccountView>();
  private readonly listeners = new Listeners<string>();
  private readonly background: BackgroundTasks;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: InstitutionRoleGroupQuotaLogsDeps) {
    this.affiliations = new SignUpNodeAndInstitutionLookup(deps);
    this.lease = deps.lease;
    this.ownId = deps.lease.id;
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    await this.join();
    this.unsubscribe = this.deps.log.onApplied(({ account }) => {
      if (!this.views.has(account)) return;
      this.background.retry("reload an institution's log", {
        clock: this.deps.clock,
        details: { account },
        attempt: () => this.load(account),
      });
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  /**
   * Switches to the log of the institution that the node has joined. Reads use the standalone log until that is done.
   */
  join(): Promise<void> {
    this.joining = migrateStandaloneInstitutionLog(this.deps).then(async () => {
      await this.load(this.lease.id);
      this.ownId = this.lease.id;
    });
    return this.joining;
  }

  /** The id of the log that this node writes. It changes when the node joins a network, so no entry may contain it. */
  get id(): string {
    return this.ownId;
  }

  /**
   * The name of the institution at which a user signed up. Undefined at a standalone node, and if it is not known here.
   */
  nameOf(account: string): string | undefined {
    return this.affiliations.institutionOfNode(this.affiliations.nodeOf(account));
  }

  /** Returns the id of the log of a user's institution. The id of an institution log is returned unchanged. */
  idOf(account: string): string | undefined {
    return isRoleGroupQuotaLogId(account) ? account : this.idOfNode(this.affiliations.nodeOf(account));
  }

  idOfNode(peer: string | undefined): string | undefined {
    if (peer === this.deps.self) return this.id;
    const name = this.affiliations.institutionOfNode(peer);
    return name === undefined ? undefined : getInstitutionRoleGroupQuotaLogId(name);
  }

  /**
   * Returns the id of the institution log that defines a role: that of the node whose number is in the role id, or else
   * that of the data's owner. The coordinator signs each node's institution, so no third party can claim the id.
   */
  idDefining(role: string, owner: string): string | undefined {
    return this.idOfNode(this.affiliations.creatorOf(role)) ?? this.idOf(owner);
  }

  isUnconfirmed(id: string | undefined): boolean {
    return id !== undefined && (this.fetcher?.isUnconfirmed(id) ?? false);
  }

  /** Whether a log is loaded, and was fetched recently enough to tell who has a role and who has none. */
  isFetched(id: string): boolean {
    return this.views.has(id) && !this.isUnconfirmed(id) && !this.fetcher?.isUnanswered?.(id);
  }

  /** The local copy of a log. Another institution's is undefined until `refresh` or `view` has been called for it. */
  loaded(id = this.id): AccountView | undefined {
    return this.views.get(id);
  }

  /** Returns a view of an institution's log, at most a few seconds stale if its holders are reachable. */
  async view(id = this.id, maxAgeMs?: number): Promise<AccountView> {
    await this.refresh(id, maxAgeMs);
    return this.deps.log.view(id);
  }

  /** Updates and loads the log of a user's institution, or the institution's log with this id. */
  async refresh(account = this.id, maxAgeMs?: number): Promise<void> {
    if (!isRoleGroupQuotaLogId(account)) await this.affiliations.learn(account);
    const id = this.idOf(account);
    if (id === undefined) return;
    await this.fetcher?.refresh(id, maxAgeMs);
    if (!this.views.has(id)) await this.load(id);
  }

  /**
   * Appends to the log of this node's institution.
   * @throws the errors of `AccountLog.append`, `accounts/institution-frozen`
   */
  async append(build: Parameters<AccountLog['append']>[1]): ReturnType<AccountLog['append']> {
    await this.joining;
    const { id } = this;
    try {
      return await this.deps.log.append(id, build);
    } finally {
      // Reload the view even after a failed write, because the old view may show entries that were not saved.
      await this.load(id);
    }
  }

  /** The listener is called with the id of a loaded log whose view may have changed. */
  onChange(listener: (id: string) => void): () => void {
    return this.listeners.add(listener);
  }

  /**
   * Reloads the view of an institution's log and notifies listeners. Runs after each change, because a view that was
   * evicted from the cache is replaced by a new object.
   */
  private async load(id: string): Promise<void> {
    let view = await this.deps.log.view(id);
    if (view !== this.views.get(id)) {
      // Access checks are synchronous, and the first one would otherwise read up to 30,000 records from disk at once.
      const slices = new EventLoopYielder("loading an institution's log");
      for (const kind of Object.values(ROLE_GROUP_QUOTA_RECORD_KINDS)) await slices.each(view.list(kind), () => {});
      view = await this.deps.log.view(id);
    }
    this.views.set(id, view);
    this.listeners.tell(id);
  }
}
