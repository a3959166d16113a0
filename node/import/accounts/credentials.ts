/** Gives an account the API key and sign-in identities that the old server accepts now, and withdraws its former ones. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { Accounts } from '../../accounts/accounts.js';
import { listActiveApiKeys } from '../../accounts/auth/account-keys.js';
import { deriveApiKeyAliasId, hashApiKey, type SecretCipher } from '../../accounts/auth/api-keys.js';
import type { UserDirectory } from '../../accounts/directory.js';
import type { UserPlanDeps } from './user-plan.js';
import type { GalaxyUser } from './user-rows.js';

export interface CredentialImportDeps extends Pick<UserPlanDeps, 'providers'> {
  log: Pick<AccountLog, 'append' | 'view'>;
  accounts: Pick<Accounts, 'keys' | 'identities'>;
  directory: Pick<UserDirectory, 'byKeyHash' | 'putKey'>;
  sealer: Pick<SecretCipher, 'seal'>;
}

type CredentialProblem = 'key-taken' | 'identity-taken' | 'identity-unlinked';

/** Returns the rules of the credentials that could not be added. Those that the account got elsewhere are left alone. */
export async function importCredentials(
  deps: CredentialImportDeps,
  server: string,
  account: string,
  { key, identities }: Pick<GalaxyUser, 'key' | 'identities'>,
): Promise<CredentialProblem[]> {
  const { log, accounts, providers } = deps;
  const problems: CredentialProblem[] = [];
  // A record's id shows whether it came from this server.
  const idOf = (hash: string) => deriveEntityId(server, 'credential', hash);
  const isImported = ({ id, hash }: { id: string; hash: string }) => id === idOf(hash);

  const active = listActiveApiKeys(await log.view(account, { inPassing: true }));
  const wanted = key && hashApiKey(key.key);
  for (const one of active) if (isImported(one) && one.hash !== wanted) await accounts.keys.revokeOne(account, one.id);
  if (key !== undefined && !active.some(({ hash }) => hash === wanted) && !(await addKey(deps, account, key, idOf)))
    problems.push('key-taken');

  await accounts.identities.unlinkOthers(account, identities, isImported);
  for (const identity of identities) {
    // Like a revoked key, an unlinked identity may have been withdrawn because it is in the wrong hands.
    if (await accounts.identities.wasUnlinked(account, identity)) {
      problems.push('identity-unlinked');
      continue;
    }
    const provider = providers.find(({ issuer }) => issuer === identity.issuer)?.id ?? identity.provider;
    try {
      await accounts.identities.link(account, { ...identity, provider }, { idOf });
    } catch (error) {
      if (!isDomainError(error) || !error.code.startsWith('accounts/identity-')) throw error;
      problems.push('identity-taken');
    }
  }
  return problems;
}

async function addKey(
  { log, directory, sealer }: CredentialImportDeps,
  account: string,
  { key, createdAt }: NonNullable<GalaxyUser['key']>,
  idOf: (hash: string) => string,
): Promise<boolean> {
  const hash = hashApiKey(key);
  const holder = await directory.byKeyHash(hash);
  if (holder === 'revoked' || (holder !== undefined && holder.account !== account)) return false;
  try {
    await directory.putKey({ account, hash, revoked: false });
  } catch (error) {
    if (isDomainError(error, 'directory/key-revoked')) return false;
    throw error;
  }
  const drafts = [
    createDraftEntry('key.created', { id: idOf(hash), hash, sealed: sealer.seal(key, account), createdAt }),
    createDraftEntry('alias.created', { id: deriveApiKeyAliasId(hash), target: account }),
  ];
  await log.append(account, () => drafts, { ignoresReadOnly: true });
  return true;
}
