/** Stores roles, groups and quotas in the institution logs. */
import type { Store } from '../../../protocol/runtime/store/store.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import type { Institutions } from './institutions.js';
import { RIGHTS_KINDS, type Rights, type RightsChange, type RightsStore } from './rights.js';
import { draftsOf, rightsIn } from './rights-entries.js';
import { importRows } from './rights-migration.js';

export class LogRights implements RightsStore {
  /** Cached roles, groups and quotas by log id. A snapshot is rebuilt on first use after a change. */
  private readonly snapshots = new Map<string, Rights>();
  private readonly writing = new Limit(1);
  private started: Promise<void> | undefined;

  constructor(private readonly deps: { self: string; store: Store; institutions: Institutions }) {
    deps.institutions.onChange((id) => this.snapshots.delete(id));
  }

  get self(): string {
    return this.deps.self;
  }

  start(): Promise<void> {
    this.started ??= importRows(this.deps);
    return this.started;
  }

  own(): Rights {
    const rights = this.snapshot(this.deps.institutions.id);
    if (rights === undefined) throw new Error("the institution's log was read before it was started");
    return rights;
  }

  of(account: string): Rights | undefined {
    const { institutions } = this.deps;
    const id = institutions.idOf(account);
    const rights = this.snapshot(id);
    if (id === undefined || rights === undefined || RIGHTS_KINDS.some((kind) => rights[kind].size > 0)) return rights;
    // An institution that still runs 0.2.0 has written no log, which must not read as "no quota".
    return institutions.fetcher?.hasUpgradedNode(id) === false ? undefined : rights;
  }

  defining(role: string, owner: string): Rights | undefined {
    return this.snapshot(this.deps.institutions.idDefining(role, owner));
  }

  nodeOf(account: string): string | undefined {
    return this.deps.institutions.affiliations.nodeOf(account);
  }

  update(decide: (own: Rights) => RightsChange[]): Promise<void> {
    return this.writing.run(async () => {
      const changes = decide(this.own());
      if (changes.length === 0) return;
      await this.deps.institutions.append((view) => changes.flatMap((change) => draftsOf(view, change)));
    });
  }

  private snapshot(id: string | undefined): Rights | undefined {
    const view = id === undefined ? undefined : this.deps.institutions.loaded(id);
    if (view === undefined) return undefined;
    const rights = this.snapshots.get(view.account) ?? rightsIn((kind) => view.list(kind), this.deps.self);
    this.snapshots.set(view.account, rights);
    return rights;
  }
}
