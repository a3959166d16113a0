/** Finds the accounts, secrets and ways of signing in that only this node offers. */
import { type AccountView, isAnonymousAccount, listUnpurged } from '../../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../../protocol/log/account-log.js';
import { pluralise } from '../../../../protocol/runtime/text/amounts.js';
import { describeAccountOwner, type LeftoverAccountSource, listLeftoverViews } from './account-scan.js';
import type { DrainLeftoverItem } from './leftovers.js';

export interface UnregisteredAccountDeps {
  log: Pick<AccountLog, 'census' | 'view'>;
  leases: AccountLogWriteLeaseSource;
}

/** Yields the accounts that the network's directory lacks. Their leases are this node's own, with epoch 0. */
function listUnregistered({ log, leases }: UnregisteredAccountDeps, signal: AbortSignal): AsyncIterable<AccountView> {
  return listLeftoverViews(log, { includes: (account) => leases.current(account)?.epoch === 0, signal });
}

export async function* findStrandedAccounts(
  deps: UnregisteredAccountDeps,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  for await (const view of listUnregistered(deps, signal)) {
    const record = view.get('account', view.account);
    if (record === undefined || isAnonymousAccount(record)) continue;
    const datasets = pluralise([...listUnpurged(view, 'dataset')].length, 'dataset');
    yield { key: view.account, text: `${record.email} (${record.username}), with ${datasets}` };
  }
}

export async function* findAnonymousData(
  deps: UnregisteredAccountDeps,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  for await (const view of listUnregistered(deps, signal)) {
    const record = view.get('account', view.account);
    if (record === undefined || !isAnonymousAccount(record)) continue;
    for (const { name } of listUnpurged(view, 'dataset'))
      yield { key: view.account, text: `${describeAccountOwner(view)}: ${JSON.stringify(name)}` };
  }
}

export interface OwnUserDeps {
  log: LeftoverAccountSource;
  isOwnUser(account: string): boolean;
}

/** Yields users' own file sources whose secrets only this institution can open. */
export async function* findInstitutionSecrets(
  { log, isOwnUser }: OwnUserDeps,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  for await (const view of listLeftoverViews(log, { includes: isOwnUser, kinds: ['fileSource'], signal })) {
    for (const { name, purged, sealed, carried } of view.list('fileSource')) {
      if (purged || sealed === null || carried !== null) continue;
      yield { key: view.account, text: `${describeAccountOwner(view)}: ${JSON.stringify(name)}` };
    }
  }
}

/** Yields one item for each of these OpenID Connect providers with which a user of this institution signs in. */
export async function* findUsedProviders(
  { log, isOwnUser }: OwnUserDeps,
  providers: readonly { id: string }[],
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  if (providers.length === 0) return;
  const users = new Map(providers.map(({ id }) => [id, new Set<string>()]));
  for await (const view of listLeftoverViews(log, { includes: isOwnUser, kinds: ['identity'], signal })) {
    for (const { provider, revoked } of view.list('identity')) if (!revoked) users.get(provider)?.add(view.account);
  }
  for (const [id, { size }] of users) {
    if (size > 0) yield { key: `openid ${id}`, text: `${pluralise(size, 'user')} of the OpenID provider ${id}` };
  }
}
