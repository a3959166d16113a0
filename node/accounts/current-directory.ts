/**
 * Delegates to the active user directory: the local one on a standalone node, the network's after joining.
 * An account whose name was already taken when this node joined stays in the local directory, which continues to serve
 * it. For every account that the network's directory knows, that directory is authoritative.
 */

import { isDomainError } from '../../protocol/runtime/errors.js';
import type { PagePassClaims } from '../../protocol/trust/page-pass.js';
import {
  type PasswordVerifier,
  retryOnCoordinatorFailover,
  type UserDirectory,
  type UserDirectoryAccount,
  type VerifiedSignIn,
} from './directory.js';

type Change = { email?: string; username?: string; passwordHash?: string };

export class DelegatingUserDirectory implements UserDirectory {
  private network: UserDirectory | undefined;
  private changing: () => void = () => {};

  constructor(
    private readonly own: UserDirectory,
    /** Whether the account stays in the local directory even after this node has joined a network. */
    private readonly staysHere: (account: string) => boolean = () => false,
  ) {}

  use(network: UserDirectory): void {
    this.network = network;
  }

  /** Calls `listener` before each change request, because a change may succeed even if its response is lost. */
  beforeChange(listener: () => void): void {
    this.changing = listener;
  }

  claim(claim: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
  }): Promise<UserDirectoryAccount> {
    this.changing();
    return this.retryDuringTakeover(() => (this.network ?? this.own).claim(claim));
  }

  find(login: string): Promise<UserDirectoryAccount | undefined> {
    return this.lookUp((directory) => directory.find(login));
  }

  byId(account: string): Promise<UserDirectoryAccount | undefined> {
    return this.directoryFor(account).byId(account);
  }

  async byKeyHash(hash: string): Promise<UserDirectoryAccount | 'revoked' | undefined> {
    let isRevoked = false;
    const found = await this.lookUp(async (directory) => {
      const result = await directory.byKeyHash(hash);
      if (result !== 'revoked') return result;
      isRevoked = true;
      return undefined;
    });
    return found ?? (isRevoked ? 'revoked' : undefined);
  }

  putKey(key: { account: string; hash: string; revoked: boolean }): Promise<void> {
    this.changing();
    return this.retryDuringTakeover(() => this.directoryFor(key.account).putKey(key));
  }

  update(account: string, change: Change): Promise<void> {
    this.changing();
    return this.retryDuringTakeover(() => this.directoryFor(account).update(account, change));
  }

  async signIn(login: string, password: string, check: PasswordVerifier): Promise<VerifiedSignIn> {
    const { network, own } = this;
    if (network === undefined) return own.signIn(login, password, check);
    try {
      return await network.signIn(login, password, check);
    } catch (error) {
      const unknown = isDomainError(error, 'directory/wrong-password') || isDomainError(error, 'directory/away');
      const local = unknown ? await own.find(login) : undefined;
      if (local === undefined || !this.staysHere(local.account)) throw error;
      return own.signIn(login, password, check);
    }
  }

  async endSessions(account: string): Promise<void> {
    this.changing();
    await this.retryDuringTakeover(async () => this.directoryFor(account).endSessions?.(account));
  }

  handOff(account: string): Promise<string | undefined> {
    return this.directoryFor(account).handOff(account);
  }

  async signPagePass(claims: PagePassClaims, lifetimeMs: number): Promise<string | undefined> {
    return this.directoryFor(claims.account).signPagePass?.(claims, lifetimeMs);
  }

  retryDuringTakeover<T>(request: () => Promise<T>): Promise<T> {
    return retryOnCoordinatorFailover(this.network, request);
  }

  private directoryFor(account: string): UserDirectory {
    return this.network === undefined || this.staysHere(account) ? this.own : this.network;
  }

  /** Queries the network's directory, then falls back to the local one for accounts that exist only on this node. */
  private async lookUp(
    query: (directory: UserDirectory) => Promise<UserDirectoryAccount | undefined>,
  ): Promise<UserDirectoryAccount | undefined> {
    if (this.network === undefined) return query(this.own);
    const local = async () => {
      const found = await query(this.own);
      return found !== undefined && this.staysHere(found.account) ? found : undefined;
    };
    try {
      return (await query(this.network)) ?? (await local());
    } catch (error) {
      const found = isDomainError(error, 'directory/away') ? await local() : undefined;
      if (found === undefined) throw error;
      return found;
    }
  }
}
