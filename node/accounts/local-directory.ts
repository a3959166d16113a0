/**
 * The user directory of a standalone node: names, keys and password hashes in the local store. Claims are serialised,
 * so that checking and reserving a name is atomic; each commits one fsynced batch.
 * Namespaces:
 * - `directory.account`: account → JSON of a `UserDirectoryAccount`
 * - `directory.email`: lower-case e-mail address → account
 * - `directory.username`: lower-case name → account
 * - `directory.key`: SHA-256 of an API key → JSON {account, revoked}, retained after revocation
 */

import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { PasswordVerifier, UserDirectory, UserDirectoryAccount, VerifiedSignIn } from './directory.js';

const NS = {
  account: 'directory.account',
  email: 'directory.email',
  username: 'directory.username',
  key: 'directory.key',
} as const;

/** Store namespaces that are keyed by e-mail address or username. */
export const LOGIN_NAME_DB_NAMESPACES = [NS.email, NS.username];

interface StoredKey {
  account: string;
  revoked: boolean;
}

export class StandaloneUserDirectory implements UserDirectory {
  private readonly mutex = new Semaphore(1);

  constructor(private readonly deps: { store: KeyValueStore; peerId: string; onClaimed?: (account: string) => void }) {}

  claim(claim: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
  }): Promise<UserDirectoryAccount> {
    return this.mutex.run(async () => {
      const record: UserDirectoryAccount = { ...claim, home: this.deps.peerId, epoch: 0 };
      const before = await this.byId(claim.account);
      if (before) {
        if (sameDetails(before, record)) return before;
        throw accountDirectoryErrors('account-exists', { account: claim.account });
      }
      if (await this.owner('email', claim.email)) throw accountDirectoryErrors('email-taken');
      if (await this.owner('username', claim.username)) throw accountDirectoryErrors('username-taken');
      await this.deps.store.commit([put(record), name('email', record), name('username', record)]);
      this.deps.onClaimed?.(record.account);
      return record;
    });
  }

  /** Yields the id of every account registered in this directory. */
  async *accounts(): AsyncIterable<string> {
    for await (const [account] of this.deps.store.iterate(NS.account)) yield account;
  }

  async find(login: string): Promise<UserDirectoryAccount | undefined> {
    const account = (await this.owner('email', login)) ?? (await this.owner('username', login));
    return account === undefined ? undefined : this.byId(account);
  }

  async byId(account: string): Promise<UserDirectoryAccount | undefined> {
    return parseStoredJson<UserDirectoryAccount>(await this.deps.store.get(NS.account, account));
  }

  async byKeyHash(hash: string): Promise<UserDirectoryAccount | 'revoked' | undefined> {
    const key = parseStoredJson<StoredKey>(await this.deps.store.get(NS.key, hash));
    if (key?.revoked) return 'revoked';
    return key === undefined ? undefined : this.byId(key.account);
  }

  putKey(key: { account: string; hash: string; revoked: boolean }): Promise<void> {
    return this.mutex.run(async () => {
      const before = parseStoredJson<StoredKey>(await this.deps.store.get(NS.key, key.hash));
      if (before?.revoked && !key.revoked) throw accountDirectoryErrors('key-revoked');
      const stored: StoredKey = { account: key.account, revoked: key.revoked };
      await this.deps.store.commit([{ ns: NS.key, key: key.hash, value: JSON.stringify(stored) }]);
    });
  }

  update(account: string, change: { email?: string; username?: string; passwordHash?: string }): Promise<void> {
    return this.mutex.run(async () => {
      const before = await this.byId(account);
      if (!before) throw accountDirectoryErrors('not-found');
      const after: UserDirectoryAccount = {
        ...before,
        ...(change.email !== undefined ? { email: change.email } : {}),
        ...(change.username !== undefined ? { username: change.username } : {}),
        ...(change.passwordHash !== undefined ? { passwordHash: change.passwordHash } : {}),
      };
      const ops: KeyValueWriteOp[] = [put(after)];
      for (const kind of ['email', 'username'] as const) {
        if (after[kind].toLowerCase() === before[kind].toLowerCase()) continue;
        if (await this.owner(kind, after[kind])) throw accountDirectoryErrors(`${kind}-taken`);
        ops.push({ ns: NS[kind], key: before[kind].toLowerCase(), delete: true }, name(kind, after));
      }
      await this.deps.store.commit(ops);
    });
  }

  /** Deletes the rows of an erased account, which frees its address and name. */
  erase(account: string): Promise<void> {
    return this.mutex.run(async () => {
      for (const ns of LOGIN_NAME_DB_NAMESPACES)
        await deleteRows(this.deps.store, ns, {}, (_name, owner) => owner === account);
      await deleteRows(this.deps.store, NS.key, {}, (_hash, value) => value.includes(`"${account}"`));
      await this.deps.store.commit([{ ns: NS.account, key: account, delete: true }]);
    });
  }

  async signIn(login: string, password: string, check: PasswordVerifier): Promise<VerifiedSignIn> {
    const account = await this.find(login);
    const isCorrect = account ? await check.verify(account.passwordHash, password) : await check.verifyNobody(password);
    if (!account || !isCorrect) throw accountDirectoryErrors('wrong-password');
    return { account };
  }

  async handOff(): Promise<undefined> {
    return undefined;
  }

  private async owner(kind: 'email' | 'username', text: string): Promise<string | undefined> {
    const bytes = await this.deps.store.get(NS[kind], text.trim().toLowerCase());
    return bytes === undefined ? undefined : Buffer.from(bytes).toString('utf8');
  }
}

function put(record: UserDirectoryAccount): KeyValueWriteOp {
  return { ns: NS.account, key: record.account, value: JSON.stringify(record) };
}

function name(kind: 'email' | 'username', record: UserDirectoryAccount): KeyValueWriteOp {
  return { ns: NS[kind], key: record[kind].toLowerCase(), value: record.account };
}

function sameDetails(a: UserDirectoryAccount, b: UserDirectoryAccount): boolean {
  return a.email === b.email && a.username === b.username && a.passwordHash === b.passwordHash;
}
