/**
 * Whose a thing is, by its id, and what stands in the lists of others: rows that are written in the same batch as the
 * record they follow from. So a question about one id, or for what is published, reads no account that has nothing to do
 * with it.
 */

import type { Folded, KindDefinition } from '../account/kind.js';
import { kindOf, type RecordKind } from '../account/kinds.js';
import type { StoredRecord } from '../account/patch.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { toPlain } from './merge.js';
import { below, LOG_NAMESPACE } from './namespaces.js';
import type { Refolding } from './refolding.js';

export interface Listed {
  kind: RecordKind;
  id: string;
  account: string;
}

/** What the change of a record means for the two lists. */
export function shareableOps(
  account: string,
  before: StoredRecord | undefined,
  after: StoredRecord | undefined,
): StoreOp[] {
  const record = after ?? before;
  const definition = record && kindOf(record.kind);
  if (!record || !definition?.isShareable) return [];
  const ops: StoreOp[] = [];
  if (after?.created !== undefined && before?.created === undefined) {
    ops.push({ ns: LOG_NAMESPACE.owner, key: record.id, value: account });
  }
  const [old, now] = [listedFor(definition, before), listedFor(definition, after)];
  const key = (name: string) => `${name}/${record.kind}/${record.id}`;
  for (const name of now) if (!old.has(name)) ops.push({ ns: LOG_NAMESPACE.listed, key: key(name), value: account });
  for (const name of old) if (!now.has(name)) ops.push({ ns: LOG_NAMESPACE.listed, key: key(name), delete: true });
  return ops;
}

/** Answers from these rows. */
export class ShareableIndex {
  constructor(private readonly deps: { store: Pick<Store, 'get' | 'iterate'>; refolding: Refolding }) {}

  async ownerOf(id: string): Promise<string | undefined> {
    // A thing never changes its owner, so only a row that is missing leaves a doubt.
    const known = await this.deps.store.get(LOG_NAMESPACE.owner, id);
    if (known !== undefined) return textOf(known);
    await this.deps.refolding.whenDone();
    return textOf(await this.deps.store.get(LOG_NAMESPACE.owner, id));
  }

  async *listedFor(whom: string, kind: RecordKind): AsyncIterable<Listed> {
    await this.deps.refolding.whenDone();
    const range = below(`${whom}/${kind}`);
    for await (const [key, account] of this.deps.store.iterate(LOG_NAMESPACE.listed, range)) {
      yield { kind, id: key.slice(range.gte.length), account: textOf(account) ?? '' };
    }
  }
}

/** Things that one answer about who shows something looks at, whoever owns them. */
const LOOKED_AT_MAX = 10_000;

/** Up to `max` accounts that show something of these kinds to `whom`. */
export async function ownersListedFor(
  log: Pick<ShareableIndex, 'listedFor'>,
  whom: string,
  kinds: readonly RecordKind[],
  max: number,
): Promise<string[]> {
  const owners = new Set<string>();
  let looked = 0;
  for (const kind of kinds) {
    for await (const { account } of log.listedFor(whom, kind)) {
      owners.add(account);
      looked += 1;
      if (owners.size >= max || looked >= LOOKED_AT_MAX) return [...owners];
    }
  }
  return [...owners];
}

function textOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes).toString('latin1');
}

function listedFor(definition: KindDefinition<Folded>, record: StoredRecord | undefined): ReadonlySet<string> {
  if (definition.listedFor === undefined || record?.created === undefined) return new Set();
  return new Set(definition.listedFor(toPlain(record) as unknown as Folded));
}
