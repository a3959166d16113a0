/** Schemas and store operations for the directory's account and API key rows. */

import { z } from 'zod';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { parseStoredJson } from '../../protocol/runtime/store/store.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { accountFieldRevisionsSchema } from './account-merge.js';

export const accountDirectoryEntrySchema = z.object({
  account: entityIdSchema,
  email: z.string(),
  username: z.string(),
  passwordHash: z.string(),
  /** PeerId of the home node. */
  home: z.string(),
  epoch: z.number().int().nonnegative(),
  /**
   * PeerId of the node that registered the account. Log entries that it wrote before joining the network (epoch 0) need
   * no lease.
   */
  origin: z.string().optional(),
  /** PeerId of the home node chosen by the user or an operator. Defaults to `origin`. */
  preferred: z.string().optional(),
  /** The node that takes the account from the interim home of `epoch`. Ignored under any other epoch. */
  onward: z.object({ to: z.string(), epoch: z.number() }).optional(),
  createdAt: z.number(),
  /** Network sessions created before this time are invalid, for example after a password change. */
  sessionsAfter: z.number(),
  /**
   * Whether the names and password were recovered from a possibly outdated log, and no home node has confirmed them
   * yet.
   */
  isFromLog: z.boolean().optional(),
  /** Per-field revisions for merging. Written only in a network that has or had a standby. */
  revisions: accountFieldRevisionsSchema.optional(),
});
export type AccountDirectoryEntry = z.output<typeof accountDirectoryEntrySchema>;

export const accountDirectoryApiKeySchema = z.object({ account: entityIdSchema, revoked: z.boolean() });

export function buildAccountDirectoryPutOp(account: AccountDirectoryEntry): KeyValueWriteOp {
  return { ns: COORDINATOR_STORE_NAMESPACES.accounts, key: account.account, value: JSON.stringify(account) };
}

export function buildAccountsByHomeIndexDeleteOp({ home, account }: AccountDirectoryEntry): KeyValueWriteOp {
  return { ns: COORDINATOR_STORE_NAMESPACES.homes, key: `${home}/${account}`, delete: true };
}

export function buildAccountsByHomeIndexPutOp(account: AccountDirectoryEntry): KeyValueWriteOp {
  return {
    ns: COORDINATOR_STORE_NAMESPACES.homes,
    key: `${account.home}/${account.account}`,
    value: String(account.epoch),
  };
}

export function parseAccountDirectoryEntry(bytes: Uint8Array | undefined): AccountDirectoryEntry | undefined {
  const found = parseStoredJson<unknown>(bytes);
  return found === undefined ? undefined : accountDirectoryEntrySchema.parse(found);
}

/** Reads a row, synchronously if possible: every gateway request does this, and the thread pool costs more than the read. */
export function readDirectoryRow(
  store: Pick<KeyValueStore, 'get' | 'getSync'>,
  ns: string,
  key: string,
): Uint8Array | undefined | Promise<Uint8Array | undefined> {
  try {
    return store.getSync(ns, key);
  } catch {
    // An asynchronous read waits if the store is reopening, and otherwise reports the failure properly.
    return store.get(ns, key);
  }
}
