/** The rows in which the directory stores accounts and keys. */

import { z } from 'zod';
import type { StoreOp } from '../../protocol/runtime/store/store.js';
import { readJson } from '../../protocol/runtime/store/store.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import { NAMESPACES } from '../namespaces.js';
import { accountRevisions } from './account-merge.js';

export const storedAccount = z.object({
  account: entityIdSchema,
  email: z.string(),
  username: z.string(),
  passwordHash: z.string(),
  /** PeerId of the home. */
  home: z.string(),
  epoch: z.number().int().nonnegative(),
  /** PeerId of the node that claimed it: what it wrote before under epoch 0, by its own word alone, counts. */
  origin: z.string().optional(),
  /** PeerId of the node that its user or an operator chose for it; without one, the node that claimed it. */
  preferred: z.string().optional(),
  createdAt: z.number(),
  /** Sign-ins at the network's address from before this do not count any more (the password was changed). */
  sessionsAfter: z.number(),
  /** Names and password were read from a log that may go on elsewhere, and no home has told them since. */
  isFromLog: z.boolean().optional(),
  /** Written only in a network that has or had a standby. */
  revisions: accountRevisions.optional(),
});
export type Account = z.output<typeof storedAccount>;

export const storedKey = z.object({ account: entityIdSchema, revoked: z.boolean() });

export function accountOp(account: Account): StoreOp {
  return { ns: NAMESPACES.accounts, key: account.account, value: JSON.stringify(account) };
}

export function leftOp({ home, account }: Account): StoreOp {
  return { ns: NAMESPACES.homes, key: `${home}/${account}`, delete: true };
}

export function homeOp(account: Account): StoreOp {
  return { ns: NAMESPACES.homes, key: `${account.home}/${account.account}`, value: String(account.epoch) };
}

export function parseAccount(bytes: Uint8Array | undefined): Account | undefined {
  const found = readJson<unknown>(bytes);
  return found === undefined ? undefined : storedAccount.parse(found);
}
