/**
 * The client of the network's directory (`/galaxy/directory/1`). An unreachable coordinator is always reported as
 * `directory/away`.
 */

import type { z } from 'zod';
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../protocol/account/kind.js';
import { accountDirectoryCalls, DIRECTORY_ACCOUNTS_PER_CALL_MAX } from '../../protocol/calls/directory.js';
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { collectOwnerPages, type OwnerPage } from '../../protocol/log/owner-pages.js';
import { DomainError } from '../../protocol/runtime/errors.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { PagePassClaims } from '../../protocol/trust/page-pass.js';
import type { RpcMethodDefinition } from '../../protocol/wire/rpc.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { UserDirectory, UserDirectoryAccount } from '../accounts/directory.js';
import type { StrandedAccountChanges } from '../network/homes/stranded-changes.js';
import type { CoordinatorFailoverRequestRetrier } from './takeover-wait.js';

export interface AccountHomeLocation {
  home: string;
  epoch: number;
  serves: boolean;
  retryAfterMs: number;
  reasons: string[];
}

export class AccountDirectoryClient implements UserDirectory {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'openStream' | 'isConnected'>;
      coordinator: string;
      takeover?: Pick<CoordinatorFailoverRequestRetrier, 'retry'>;
      /** Stores a lease that arrived in a response. Awaited before the response is returned. */
      onLease: (account: string, epoch: number, token: string) => Promise<void>;
    },
  ) {}

  async claim(claim: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
  }): Promise<UserDirectoryAccount> {
    const response = await this.callDirectory(accountDirectoryCalls.claim, claim);
    await this.deps.onLease(response.account.account, response.account.epoch, response.lease);
    return response.account;
  }

  async find(login: string): Promise<UserDirectoryAccount | undefined> {
    if (!isValidRequest(accountDirectoryCalls.find, { login })) return undefined;
    return (await this.callDirectory(accountDirectoryCalls.find, { login })).account ?? undefined;
  }

  async byId(account: string): Promise<UserDirectoryAccount | undefined> {
    if (!isValidRequest(accountDirectoryCalls.byId, { account })) return undefined;
    return (await this.callDirectory(accountDirectoryCalls.byId, { account })).account ?? undefined;
  }

  async byKeyHash(hash: string): Promise<UserDirectoryAccount | 'revoked' | undefined> {
    const { account, revoked } = await this.callDirectory(accountDirectoryCalls.byKeyHash, { hash });
    return account ?? (revoked ? 'revoked' : undefined);
  }

  async putKey(key: { account: string; hash: string; revoked: boolean; isReminder?: boolean }): Promise<void> {
    await this.callDirectory(accountDirectoryCalls.putKey, key);
  }

  async update(account: string, change: { email?: string; username?: string; passwordHash?: string }): Promise<void> {
    await this.callDirectory(accountDirectoryCalls.update, { account, change });
  }

  async signIn(login: string, password: string): Promise<{ account: UserDirectoryAccount; handOff: string }> {
    if (!isValidRequest(accountDirectoryCalls.signIn, { login, password }))
      throw accountDirectoryErrors('wrong-password');
    return this.callDirectory(accountDirectoryCalls.signIn, { login, password });
  }

  async endSessions(account: string): Promise<void> {
    await this.callDirectory(accountDirectoryCalls.update, { account, change: {}, endSessions: true });
  }

  async handOff(account: string): Promise<string> {
    return (await this.callDirectory(accountDirectoryCalls.handOff, { account })).handOff;
  }

  async signPagePass(claims: PagePassClaims, lifetimeMs: number): Promise<string> {
    return (await this.callDirectory(accountDirectoryCalls.pagePass, { claims, lifetimeMs: Math.ceil(lifetimeMs) }))
      .pass;
  }

  retryDuringTakeover<T>(request: () => Promise<T>): Promise<T> {
    return this.deps.takeover?.retry(request) ?? request();
  }

  /** Returns the account's preferred home node, after setting it to `node` if given. */
  async prefer(account: string, node?: string): Promise<string> {
    return (await this.callDirectory(accountDirectoryCalls.prefer, { account, node })).preferred;
  }

  async recall(account: string): Promise<void> {
    await this.callDirectory(accountDirectoryCalls.recall, { account });
  }

  locate(account: string): Promise<AccountHomeLocation> {
    return this.callDirectory(accountDirectoryCalls.locate, { account });
  }

  /** Returns which of the API key hashes are revoked, and the time before which the account's sessions are invalid. */
  revocations(account: string, hashes: string[]): Promise<{ revoked: string[]; sessionsNotBefore: number }> {
    return this.callDirectory(accountDirectoryCalls.revocations, { account, hashes });
  }

  /**
   * Registers an account again with a directory that was restored from a backup (network/homes/directory-resync.ts).
   */
  async restore(account: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
    lease: string;
  }): Promise<UserDirectoryAccount> {
    return (await this.callDirectory(accountDirectoryCalls.restore, account)).account;
  }

  /** Reports to a restored directory that the account has since moved to `home`. */
  async wentOn(account: string, { epoch, home }: { epoch: number; home: string }): Promise<void> {
    await this.callDirectory(accountDirectoryCalls.wentOn, { account, epoch, home });
  }

  async ownerOf(id: string): Promise<string | undefined> {
    return (await this.callDirectory(accountDirectoryCalls.ownerOf, { id })).account ?? undefined;
  }

  /** Returns a page of the accounts that publish items, or that share them with an account whose home is this node. */
  ownerPage(audience: string, search: { kind?: string | undefined; after: string | undefined }): Promise<OwnerPage> {
    return audience === PUBLISHED_RECORDS_INDEX_KEY
      ? this.callDirectory(accountDirectoryCalls.published, search)
      : this.callDirectory(accountDirectoryCalls.sharedWith, { account: audience, ...search });
  }

  async homes(accounts: string[]): Promise<(string | null)[]> {
    return (await this.callDirectory(accountDirectoryCalls.homes, { accounts })).homes;
  }

  importLogs(): Promise<string[]> {
    return collectLogs((after) => this.callDirectory(accountDirectoryCalls.importLogs, { after }));
  }

  libraryLogs(libraries: string[]): Promise<string[]> {
    return collectLogs((after) => this.callDirectory(accountDirectoryCalls.libraryLogs, { libraries, after }));
  }

  /** Lists the users of this node's institution whose home is another node. */
  async *remoteUsers(): AsyncIterable<string> {
    for (let after: string | undefined; ;) {
      const { accounts, next } = await this.callDirectory(accountDirectoryCalls.remoteUsers, { after });
      yield* accounts;
      if (next === undefined || next <= (after ?? '')) return;
      after = next;
    }
  }

  /** Returns the account's changes that still exist only on the other nodes that wrote them. */
  async waiting(account: string): Promise<StrandedAccountChanges[]> {
    const { waiting } = await this.callDirectory(accountDirectoryCalls.waiting, { account });
    return waiting.map(({ things, ...others }) => ({ ...others, things }));
  }

  /** Lists all leases assigned to this node, fetching them page by page. */
  async *leases(): AsyncIterable<{ account: string; epoch: number; lease: string; preferred?: string | undefined }> {
    let after: string | undefined;
    for (;;) {
      const page = await this.callDirectory(accountDirectoryCalls.leases, after === undefined ? {} : { after });
      yield* page.leases;
      const last = page.leases.at(-1)?.account;
      // Pages are sorted by account. Stop if one does not advance, to avoid an endless loop.
      if (!page.more || last === undefined || (after !== undefined && last <= after)) return;
      after = last;
    }
  }

  private async callDirectory<Req extends z.ZodType, Res extends z.ZodType>(
    def: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
  ): Promise<z.output<Res>> {
    if (!this.deps.host.isConnected(this.deps.coordinator)) throw accountDirectoryErrors('away');
    try {
      return await callPeer(this.deps.host, this.deps.coordinator, def, request);
    } catch (cause) {
      // Rethrow the directory's own rejections. Transport failures become `directory/away`.
      if (cause instanceof DomainError && !/^(wire|host|stream)\//.test(cause.code)) throw cause;
      if (!isValidRequest(def, request)) throw cause;
      throw accountDirectoryErrors('away', {}, { cause });
    }
  }
}

/** Whether a request matches its schema. Malformed user input means "no such account", not a directory failure. */
function isValidRequest(def: { request: z.ZodType }, request: unknown): boolean {
  return def.request.safeParse(request).success;
}

async function collectLogs(
  call: (after: string | undefined) => Promise<{ logs: string[] } & Pick<OwnerPage, 'next'>>,
): Promise<string[]> {
  let hasMore = false;
  const readPage = async (after: string | undefined) => {
    const { logs, next } = await call(after);
    hasMore = Boolean(next);
    return { owners: logs, next };
  };
  const { owners } = await collectOwnerPages(readPage, DIRECTORY_ACCOUNTS_PER_CALL_MAX);
  if (hasMore) throw accountDirectoryErrors('away');
  return owners;
}
