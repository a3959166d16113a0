/** Stores roles, groups and quotas in the institution logs. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';
import {
  ROLE_GROUP_QUOTA_KINDS,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaKind,
  type RoleGroupQuotaSnapshot,
  type RoleGroupQuotaStore,
} from './rights.js';
import {
  buildRoleGroupQuotaEntries,
  ROLE_GROUP_QUOTA_RECORD_KINDS,
  RoleGroupQuotaRecordReader,
} from './rights-entries.js';
import { importLegacyRoleGroupQuotaRows } from './rights-migration.js';

/** The roles, groups and quotas of one log, and the ids of its records that have changed since they were read. */
interface FollowedLog {
  feed: AccountView['changes'];
  reader: RoleGroupQuotaRecordReader;
  changed: [RoleGroupQuotaKind, Set<string>][];
  snapshot: RoleGroupQuotaSnapshot;
}

export class LogBackedRoleGroupQuotaStore implements RoleGroupQuotaStore {
  /** Cached roles, groups and quotas by log id. A snapshot is brought up to date on first use after a change. */
  private readonly snapshots = new Map<string, RoleGroupQuotaSnapshot>();
  private readonly followed = new Map<string, FollowedLog>();
  private readonly writing = new Semaphore(1);
  private started: Promise<void> | undefined;

  constructor(
    private readonly deps: { self: string; store: KeyValueStore; institutions: InstitutionRoleGroupQuotaLogs },
  ) {
    deps.institutions.onChange((id) => this.snapshots.delete(id));
  }

  get self(): string {
    return this.deps.self;
  }

  start(): Promise<void> {
    this.started ??= importLegacyRoleGroupQuotaRows(this.deps);
    return this.started;
  }

  own(): RoleGroupQuotaSnapshot {
    const rights = this.snapshot(this.deps.institutions.id);
    if (rights === undefined) throw new Error("the institution's log was read before it was started");
    return rights;
  }

  of(account: string): RoleGroupQuotaSnapshot | undefined {
    const { institutions } = this.deps;
    const id = institutions.idOf(account);
    const rights = this.snapshot(id);
    if (id === undefined || rights === undefined || ROLE_GROUP_QUOTA_KINDS.some((kind) => rights[kind].size > 0))
      return rights;
    // The quotas are unknown rather than absent if a temporary home could not fetch the log, or if no node of the
    // institution is known to have registered, and so none may have sent them yet.
    const { fetcher } = institutions;
    const isUnfetched = fetcher?.isTemporaryHome?.(account) && fetcher.isUnanswered?.(id);
    return isUnfetched || fetcher?.hasRegisteredNode(id) === false ? undefined : rights;
  }

  defining(role: string, owner: string): RoleGroupQuotaSnapshot | undefined {
    return this.snapshot(this.deps.institutions.idDefining(role, owner));
  }

  nodeOf(account: string): string | undefined {
    return this.deps.institutions.affiliations.nodeOf(account);
  }

  update(decide: (own: RoleGroupQuotaSnapshot) => RoleGroupQuotaChange[]): Promise<void> {
    return this.writing.run(async () => {
      const changes = decide(this.own());
      if (changes.length === 0) return;
      await this.deps.institutions.append((view) =>
        changes.flatMap((change) => buildRoleGroupQuotaEntries(view, change)),
      );
    });
  }

  private snapshot(id: string | undefined): RoleGroupQuotaSnapshot | undefined {
    const view = id === undefined ? undefined : this.deps.institutions.loaded(id);
    if (view === undefined) return undefined;
    const rights = this.snapshots.get(view.account) ?? this.catchUp(view);
    this.snapshots.set(view.account, rights);
    return rights;
  }

  private catchUp(view: AccountView): RoleGroupQuotaSnapshot {
    const known = this.followed.get(view.account);
    // A view that was evicted, or replaced after a failed write, has another feed and is read again in full.
    const log = known?.feed?.followRecords && known.feed === view.changes ? known : this.follow(view);
    this.followed.set(view.account, log);
    for (const [kind, ids] of log.changed) {
      if (ids.size > 0) log.snapshot = { ...log.reader.tables };
      for (const id of ids) log.reader.put(kind, id, view.get(ROLE_GROUP_QUOTA_RECORD_KINDS[kind], id));
      ids.clear();
    }
    return log.snapshot;
  }

  private follow(view: AccountView): FollowedLog {
    const reader = new RoleGroupQuotaRecordReader(this.deps.self);
    const changed = ROLE_GROUP_QUOTA_KINDS.map((kind): FollowedLog['changed'][number] => {
      const stored = ROLE_GROUP_QUOTA_RECORD_KINDS[kind];
      return [kind, view.changes?.followRecords?.(stored) ?? new Set(Array.from(view.list(stored), ({ id }) => id))];
    });
    return { feed: view.changes, reader, changed, snapshot: reader.tables };
  }
}
