/**
 * What earlier runs decided and wrote for each user. Once a user is imported, the row has no address or name, so that
 * erasing the account leaves none behind.
 * Namespace `import.users`: `SERVER/ROW` → JSON of an `ImportedUserState`.
 */
import { keyRangeUnder } from '../../../protocol/log/namespaces.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import type { UserDecision, UserNameField } from './user-mapping.js';

const NS = 'import.users';

export interface ImportedUserState {
  /** The decision for a user who is not imported yet. */
  decision?: UserDecision;
  /** Set together with the first entry in the account's log. From then on, the decision is final. */
  account?: string;
  isMerged?: boolean;
  /** The fields that the mapping file chose, which do not follow the old server. */
  chosen?: UserNameField[];
  /** The old server's values at the last run. Only their changes are copied, so a change made on this node stays. */
  passwordStamp?: string;
  isDeleted?: boolean;
  isInactive?: boolean;
  isUnproven?: boolean;
  /** A digest of everything that the last run copied, if it had no problem. */
  digest?: string;
}

export async function readImportedUserStates(
  store: Pick<KeyValueStore, 'iterate'>,
  server: string,
): Promise<Map<number, ImportedUserState>> {
  const states = new Map<number, ImportedUserState>();
  for await (const [key, value] of store.iterate(NS, keyRangeUnder(server)))
    states.set(Number(key.slice(server.length + 1)), parseStoredJson<ImportedUserState>(value) ?? {});
  return states;
}

export function buildImportedUserStateOp(server: string, row: number, state: ImportedUserState): KeyValueWriteOp {
  return { ns: NS, key: `${server}/${row}`, value: JSON.stringify(state) };
}
