/**
 * Roles, groups and quotas as rows of the node's store: id → JSON, in the namespaces `role`, `group` and `quota`. This is the
 * format of 0.2.0. It also serves programs that construct `Roles` or `Quotas` without an institution's log.
 */
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import {
  RIGHTS_KINDS,
  RIGHTS_SCHEMAS,
  type Right,
  type Rights,
  type RightsChange,
  type RightsKind,
  type RightsStore,
  rightsFrom,
} from './rights.js';

/** Reads all roles, groups and quotas from store rows. `prefix` is prepended to the three namespaces. */
export async function readRows(store: Pick<Store, 'iterate'>, prefix = ''): Promise<Rights> {
  const rows: Record<RightsKind, Right[]> = { role: [], group: [], quota: [] };
  for (const kind of RIGHTS_KINDS) {
    for await (const [, value] of store.iterate(prefix + kind))
      rows[kind].push(RIGHTS_SCHEMAS[kind].parse(readJson(value)));
  }
  return rightsFrom((kind) => rows[kind]);
}

export function rowOp({ kind, id: key, after }: RightsChange, prefix = ''): StoreOp {
  const ns = prefix + kind;
  return after === undefined ? { ns, key, delete: true } : { ns, key, value: JSON.stringify(after) };
}

export class RowRights implements RightsStore {
  private rights = rightsFrom(() => []);
  private readonly writing = new Limit(1);

  constructor(private readonly store: Store) {}

  async start(): Promise<void> {
    this.rights = await readRows(this.store);
  }

  own(): Rights {
    return this.rights;
  }

  of(): Rights {
    return this.rights;
  }

  defining(): Rights {
    return this.rights;
  }

  nodeOf(): undefined {
    return undefined;
  }

  update(decide: (own: Rights) => RightsChange[]): Promise<void> {
    return this.writing.run(async () => {
      await this.store.commit(decide(this.rights).map((change) => rowOp(change)));
      this.rights = await readRows(this.store);
    });
  }
}
