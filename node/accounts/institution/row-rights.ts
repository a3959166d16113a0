/**
 * Roles, groups and quotas as rows of the node's store: id → JSON, in the namespaces `role`, `group` and `quota`. This is the
 * format of 0.2.0. It also serves programs that construct `Roles` or `Quotas` without an institution's log.
 */
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import {
  buildRightsSnapshot,
  type InstitutionRights,
  RIGHTS_KINDS,
  RIGHTS_SCHEMAS,
  type RightsChange,
  type RightsKind,
  type RightsStore,
  type RoleGroupOrQuota,
} from './rights.js';

/** Reads all roles, groups and quotas from store rows. `prefix` is prepended to the three namespaces. */
export async function readRightsRows(store: Pick<Store, 'iterate'>, prefix = ''): Promise<InstitutionRights> {
  const rows: Record<RightsKind, RoleGroupOrQuota[]> = { role: [], group: [], quota: [] };
  for (const kind of RIGHTS_KINDS) {
    for await (const [, value] of store.iterate(prefix + kind))
      rows[kind].push(RIGHTS_SCHEMAS[kind].parse(readJson(value)));
  }
  return buildRightsSnapshot((kind) => rows[kind]);
}

export function toRightsStoreOp({ kind, id: key, after }: RightsChange, prefix = ''): StoreOp {
  const ns = prefix + kind;
  return after === undefined ? { ns, key, delete: true } : { ns, key, value: JSON.stringify(after) };
}

export class RowBackedRightsStore implements RightsStore {
  private rights = buildRightsSnapshot(() => []);
  private readonly writing = new Semaphore(1);

  constructor(private readonly store: Store) {}

  async start(): Promise<void> {
    this.rights = await readRightsRows(this.store);
  }

  own(): InstitutionRights {
    return this.rights;
  }

  of(): InstitutionRights {
    return this.rights;
  }

  defining(): InstitutionRights {
    return this.rights;
  }

  nodeOf(): undefined {
    return undefined;
  }

  update(decide: (own: InstitutionRights) => RightsChange[]): Promise<void> {
    return this.writing.run(async () => {
      await this.store.commit(decide(this.rights).map((change) => toRightsStoreOp(change)));
      this.rights = await readRightsRows(this.store);
    });
  }
}
