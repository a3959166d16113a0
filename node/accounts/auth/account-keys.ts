/**
 * Creates, displays, revokes and authenticates API keys. The account log decides which keys are valid. The directory
 * stores each key's hash, so that any node and the network's gateway can find the key's owner.
 */

import type { AccountView, ApiKeyRecord } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { assertAccountWritable } from '../../../protocol/log/draft-check.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import type { UserDirectory } from '../directory.js';
import { accountErrors } from '../errors.js';
import {
  accountOfApiKey,
  deriveApiKeyAliasId,
  hashApiKey,
  isImportedApiKey,
  newApiKey,
  type SecretCipher,
} from './api-keys.js';

/** Waits until this node serves the account. Throws if the account is served by another node. */
export type WaitUntilAccountServedHere = (account: string) => Promise<void>;

export interface AccountApiKeysDeps {
  accountLog: AccountLog;
  leases: AccountLogWriteLeaseSource;
  directory: Pick<UserDirectory, 'putKey' | 'byKeyHash'>;
  ids: { next(): string };
  clock: Clock;
  random: Random;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  mustBeHere: WaitUntilAccountServedHere;
  isErased: (account: string) => boolean;
  /** Whether the node or its network has imported a Galaxy server. */
  hasImports?: () => boolean;
}

export type ListedApiKey = Pick<ApiKeyRecord, 'id' | 'hash' | 'createdAt'> & { ending: string | undefined };

/** How much of a key a list shows: enough to tell keys apart, and too little to guess one. */
const ENDING_CHARS = 6;
const KNOWN_KEYS_MAX = 10_000;
const KEYS_PER_ACCOUNT_MAX = 50;

export class AccountApiKeys {
  /** Cache from key hash to account. Validity is still checked against the account view on every use. */
  private readonly known = new LruCache<string, string>(KNOWN_KEYS_MAX);
  private readonly mutex = new KeyedMutex();

  constructor(private readonly deps: AccountApiKeysDeps) {}

  /**
   * Adds an API key, revoking the oldest if the account is at its limit. `authorize` runs after any revocation in
   * progress and throws to reject, so that a stolen key cannot escape revocation by creating a successor.
   */
  create(account: string, authorize?: () => Promise<void>): Promise<string> {
    return this.mutex.take(account, async () => {
      assertAccountWritable(await this.deps.accountLog.view(account));
      await authorize?.();
      return this.add(account);
    });
  }

  private async add(account: string): Promise<string> {
    const { accountLog, directory, sealer, ids, clock, random } = this.deps;
    const key = newApiKey(account, random);
    const hash = hashApiKey(key);
    await directory.putKey({ account, hash, revoked: false });
    const payload = { id: ids.next(), hash, sealed: sealer.seal(key, account), createdAt: clock.now() };
    const { view } = await accountLog.append(account, () => [{ type: 'key.created', payload }]);
    await this.revoke(account, listActiveApiKeys(view).slice(KEYS_PER_ACCOUNT_MAX));
    return key;
  }

  /** Returns the newest valid API key that this node can decrypt. */
  async newest(account: string): Promise<{ key: string; createdAt: number } | undefined> {
    for (const { sealed, createdAt } of listActiveApiKeys(await this.deps.accountLog.view(account))) {
      const key = this.deps.sealer.open(sealed, account);
      if (key !== undefined) return { key, createdAt };
    }
    return undefined;
  }

  /** Lists the valid API keys, newest first. `ending` is undefined if this node cannot decrypt the key. */
  async list(account: string): Promise<ListedApiKey[]> {
    return listActiveApiKeys(await this.deps.accountLog.view(account)).map(({ id, hash, sealed, createdAt }) => ({
      id,
      hash,
      createdAt,
      ending: this.deps.sealer.open(sealed, account)?.slice(-ENDING_CHARS),
    }));
  }

  /**
   * Revokes one API key. A key that is already revoked stays so.
   * @throws `accounts/no-key`, `directory/away`
   */
  revokeOne(account: string, id: string): Promise<void> {
    return this.mutex.take(account, async () => {
      const key = (await this.deps.accountLog.view(account)).get('key', id);
      if (key === undefined) throw accountErrors('no-key', { id });
      if (!key.revoked) await this.revoke(account, [key]);
    });
  }

  /** Revokes all API keys of the account and returns a new one. */
  replace(account: string, authorize?: () => Promise<void>): Promise<string> {
    return this.create(account, async () => {
      await authorize?.();
      await this.revokeActive(account);
    });
  }

  revokeAll(account: string): Promise<void> {
    return this.mutex.take(account, () => this.revokeActive(account));
  }

  /** Revokes all keys without the directory. Every home checks the log, so only one that lacks these entries accepts them. */
  revokeAtHome(account: string): Promise<void> {
    return this.mutex.take(account, async () => {
      const { accountLog } = this.deps;
      for (const { id } of listActiveApiKeys(await accountLog.view(account)))
        await accountLog.append(account, () => [{ type: 'key.revoked', payload: { id } }]);
    });
  }

  /** Tells the directory of the newest revoked keys, which `revokeAtHome` could not. */
  async repeatRevocations(account: string): Promise<void> {
    const { accountLog, directory } = this.deps;
    const revoked = [...(await accountLog.view(account)).list('key')].filter((key) => key.revoked);
    for (const { hash } of revoked.sort((a, b) => b.createdAt - a.createdAt).slice(0, KEYS_PER_ACCOUNT_MAX))
      await directory.putKey({ account, hash, revoked: true });
  }

  private async revokeActive(account: string): Promise<void> {
    await this.revoke(account, listActiveApiKeys(await this.deps.accountLog.view(account)));
  }

  private async revoke(account: string, keys: readonly ApiKeyRecord[]): Promise<void> {
    const { accountLog, directory } = this.deps;
    for (const { id, hash } of keys) {
      await directory.putKey({ account, hash, revoked: true });
      await accountLog.append(account, () => [{ type: 'key.revoked', payload: { id } }]);
    }
  }

  /**
   * Returns the account and view for an API key, or undefined if the key is invalid.
   * @throws `directory/away`
   */
  async accountOf(
    key: string,
    whenHere: WaitUntilAccountServedHere = this.deps.mustBeHere,
  ): Promise<{ account: string; view: AccountView } | undefined> {
    const hash = hashApiKey(key);
    const account = this.mayBeImported(key) ? await this.findImported(hash) : accountOfApiKey(key);
    if (account === undefined || this.deps.isErased(account)) return undefined;
    // On the home node the account log is enough to validate a key. Otherwise the directory must know the key.
    const isKnown = this.known.get(hash) === account || hasAccountLeaseFromCoordinator(this.deps.leases, account);
    if (!isKnown) {
      const owner = await this.deps.directory.byKeyHash(hash);
      if (owner === undefined || owner === 'revoked' || owner.account !== account) return undefined;
    }
    await whenHere(account);
    const view = await this.deps.accountLog.view(account);
    const record = view.get('account', account);
    if (!record || record.deleted) return undefined;
    if (!listActiveApiKeys(view).some((active) => active.hash === hash)) {
      this.known.delete(hash);
      return undefined;
    }
    this.known.set(hash, account);
    return { account, view };
  }

  /** Whether a key can be an imported one. Without an import, a key of that form is rejected without any lookup. */
  mayBeImported(key: string): boolean {
    return isImportedApiKey(key) && (this.deps.hasImports?.() ?? false);
  }

  /** Returns the account of an imported key if this node holds its log, without checking that the key is still valid. */
  async heldByHash(hash: string): Promise<string | undefined> {
    return this.known.get(hash) ?? this.deps.accountLog.ownerOf(deriveApiKeyAliasId(hash));
  }

  private async findImported(hash: string): Promise<string | undefined> {
    const held = await this.heldByHash(hash);
    if (held !== undefined) return held;
    const owner = await this.deps.directory.byKeyHash(hash);
    return owner === 'revoked' ? undefined : owner?.account;
  }
}

/** Returns the account's unrevoked API keys, newest first. */
export function listActiveApiKeys(view: AccountView): ApiKeyRecord[] {
  return [...view.list('key')]
    .filter((key) => !key.revoked)
    .sort((a, b) => b.createdAt - a.createdAt || (a.id < b.id ? 1 : -1));
}

/** Whether the coordinator has granted this node the account's lease, which makes a directory lookup unnecessary. */
export function hasAccountLeaseFromCoordinator(leases: AccountLogWriteLeaseSource, account: string): boolean {
  return (leases.current(account)?.epoch ?? 0) > 0;
}
