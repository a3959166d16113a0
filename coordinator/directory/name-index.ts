/** The directory's indexes from e-mail addresses and public names to accounts. Names are case-insensitive. */
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { ACCOUNT_NAME_FIELDS } from './account-merge.js';
import type { AccountDirectoryEntry } from './account-rows.js';

type NameField = (typeof ACCOUNT_NAME_FIELDS)[number];
type AccountNames = Pick<AccountDirectoryEntry, 'account' | NameField>;

export class AccountNameIndex {
  constructor(private readonly store: Pick<KeyValueStore, 'get'>) {}

  /** Returns the id of the account that has this e-mail address or public name. */
  async findHolder(field: NameField, name: string): Promise<string | undefined> {
    const { ns, key } = getRowKey(field, name);
    const holder = await this.store.get(ns, key);
    return holder && Buffer.from(holder).toString('utf8');
  }

  /**
   * Returns the operations that give an account its new names. The caller must lock them.
   * @throws `directory/email-taken`, `directory/username-taken`
   */
  async renameOps(before: AccountNames | undefined, after: AccountNames): Promise<KeyValueWriteOp[]> {
    const ops: KeyValueWriteOp[] = [];
    for (const field of ACCOUNT_NAME_FIELDS) {
      if (before !== undefined && normaliseLoginName(before[field]) === normaliseLoginName(after[field])) continue;
      if ((await this.findHolder(field, after[field])) !== undefined) throw accountDirectoryErrors(`${field}-taken`);
      // Freeing the old name needs no lock: other claims see it as taken until this batch is on disk.
      if (before !== undefined) ops.push({ ...getRowKey(field, before[field]), delete: true });
      ops.push({ ...getRowKey(field, after[field]), value: after.account });
    }
    return ops;
  }

  /** Returns the operations that free an account's names. */
  deleteOps(account: AccountNames): KeyValueWriteOp[] {
    return ACCOUNT_NAME_FIELDS.map((field) => ({ ...getRowKey(field, account[field]), delete: true }));
  }
}

/** Returns the keys under which the given names are locked. */
export function listNameLocks(names: Partial<Record<NameField, string>>): string[] {
  return ACCOUNT_NAME_FIELDS.flatMap((field) => {
    const name = names[field];
    return name === undefined ? [] : [`${field}/${normaliseLoginName(name)}`];
  });
}

/** Normalises a name for comparison: Unicode NFC, trimmed and lower-case. */
export function normaliseLoginName(name: string): string {
  return name.normalize('NFC').trim().toLowerCase();
}

function getRowKey(field: NameField, name: string): { ns: string; key: string } {
  return { ns: COORDINATOR_STORE_NAMESPACES[`${field}s`], key: normaliseLoginName(name) };
}
