/** Plans the aliases that keep an account's links working after a change of its public name. */
import { createDraftEntry } from '../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { listFormerLinkAliases } from '../../protocol/account/former-links.js';
import type { AccountLog } from '../../protocol/log/account-log.js';

const LOOKUPS_AT_ONCE = 16;

export interface FormerLinkDeps {
  accountLog: Pick<AccountLog, 'view' | 'ownerOf'>;
  findOwnerElsewhere: (id: string) => Promise<string | undefined>;
}

/**
 * Leaves out the links that an earlier bearer of the name has kept. Otherwise anybody could take over a link in a paper
 * by taking its name, and giving that up again.
 * @throws `sharing/unconfirmed`
 */
export async function planFormerLinks(
  deps: FormerLinkDeps,
  account: string,
  username: string,
): Promise<DraftLogEntry[]> {
  const { accountLog, findOwnerElsewhere } = deps;
  const plan = async (alias: { id: string; target: string }) =>
    ((await accountLog.ownerOf(alias.id)) ?? (await findOwnerElsewhere(alias.id))) === undefined
      ? [createDraftEntry('alias.created', alias)]
      : [];
  const aliases = listFormerLinkAliases(await accountLog.view(account), username);
  const drafts: DraftLogEntry[] = [];
  while (aliases.length > 0) drafts.push(...(await Promise.all(aliases.splice(0, LOOKUPS_AT_ONCE).map(plan))).flat());
  return drafts;
}
