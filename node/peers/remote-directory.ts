/** The network's directory, asked over `/galaxy/directory/1`. The coordinator being away is one clear error, never a hang. */

import type { z } from 'zod';
import { directoryCalls } from '../../protocol/calls/directory.js';
import { directoryErrors } from '../../protocol/calls/directory-errors.js';
import { DomainError } from '../../protocol/runtime/errors.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { CallDef } from '../../protocol/wire/rpc.js';
import { call } from '../../protocol/wire/rpc.js';
import type { Directory, DirectoryAccount } from '../accounts/directory.js';
import type { WaitingChanges } from '../network/homes/waiting.js';
import type { TakeoverWait } from './takeover-wait.js';

export interface Located {
  home: string;
  epoch: number;
  serves: boolean;
  retryAfterMs: number;
  reasons: string[];
}

export class RemoteDirectory implements Directory {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'openStream' | 'isConnected'>;
      coordinator: string;
      takeover?: Pick<TakeoverWait, 'retry'>;
      /** A lease that came with an answer: kept before the answer is used. */
      onLease: (account: string, epoch: number, token: string) => Promise<void>;
    },
  ) {}

  async claim(claim: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
  }): Promise<DirectoryAccount> {
    const answer = await this.ask(directoryCalls.claim, claim);
    await this.deps.onLease(answer.account.account, answer.account.epoch, answer.lease);
    return answer.account;
  }

  async find(login: string): Promise<DirectoryAccount | undefined> {
    if (!canAsk(directoryCalls.find, { login })) return undefined;
    return (await this.ask(directoryCalls.find, { login })).account ?? undefined;
  }

  async byId(account: string): Promise<DirectoryAccount | undefined> {
    if (!canAsk(directoryCalls.byId, { account })) return undefined;
    return (await this.ask(directoryCalls.byId, { account })).account ?? undefined;
  }

  async byKeyHash(hash: string): Promise<DirectoryAccount | 'revoked' | undefined> {
    const { account, revoked } = await this.ask(directoryCalls.byKeyHash, { hash });
    // An older coordinator does not say which of the two it is.
    return account ?? (revoked === false ? undefined : 'revoked');
  }

  async putKey(key: { account: string; hash: string; revoked: boolean; isReminder?: boolean }): Promise<void> {
    await this.ask(directoryCalls.putKey, key);
  }

  async update(account: string, change: { email?: string; username?: string; passwordHash?: string }): Promise<void> {
    await this.ask(directoryCalls.update, { account, change });
  }

  async signIn(login: string, password: string): Promise<{ account: DirectoryAccount; handOff: string }> {
    if (!canAsk(directoryCalls.signIn, { login, password })) throw directoryErrors('wrong-password');
    return this.ask(directoryCalls.signIn, { login, password });
  }

  async endSessions(account: string): Promise<boolean> {
    const { sessionsEnded = false } = await this.ask(directoryCalls.update, { account, change: {}, endSessions: true });
    return sessionsEnded;
  }

  async handOff(account: string): Promise<string> {
    return (await this.ask(directoryCalls.handOff, { account })).handOff;
  }

  retryDuringTakeover<T>(request: () => Promise<T>): Promise<T> {
    return this.deps.takeover?.retry(request) ?? request();
  }

  /** The node that her account prefers; with `node` she chooses it. */
  async prefer(account: string, node?: string): Promise<string> {
    return (await this.ask(directoryCalls.prefer, { account, node })).preferred;
  }

  async recall(account: string): Promise<void> {
    await this.ask(directoryCalls.recall, { account });
  }

  locate(account: string): Promise<Located> {
    return this.ask(directoryCalls.locate, { account });
  }

  /** Which of these keys' hashes are revoked, and from when on sign-ins count. */
  revocations(account: string, hashes: string[]): Promise<{ revoked: string[]; sessionsNotBefore: number }> {
    return this.ask(directoryCalls.revocations, { account, hashes });
  }

  /** For a directory that was restored from a backup; see network/homes/reminder.ts. */
  async restore(account: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
    lease: string;
  }): Promise<DirectoryAccount> {
    return (await this.ask(directoryCalls.restore, account)).account;
  }

  async wentOn(account: string, { epoch, home }: { epoch: number; home: string }): Promise<void> {
    await this.ask(directoryCalls.wentOn, { account, epoch, home });
  }

  async ownerOf(id: string): Promise<string | undefined> {
    return (await this.ask(directoryCalls.ownerOf, { id })).account ?? undefined;
  }

  /** Who shares histories with an account at home here. */
  async sharedWith(account: string): Promise<string[]> {
    return (await this.ask(directoryCalls.sharedWith, { account })).owners;
  }

  /** Who shows something to everybody. */
  async published(): Promise<string[]> {
    return (await this.ask(directoryCalls.published, {})).owners;
  }

  async libraryLogs(libraries: string[]): Promise<string[]> {
    return (await this.ask(directoryCalls.libraryLogs, { libraries })).logs;
  }

  /** The users of this node's institution who are at home elsewhere. */
  async *remoteUsers(): AsyncIterable<string> {
    for (let after: string | undefined; ; ) {
      const { accounts, next } = await this.ask(directoryCalls.remoteUsers, { after });
      yield* accounts;
      if (next === undefined || next <= (after ?? '')) return;
      after = next;
    }
  }

  /** What other nodes wrote for an account at home here that nobody else has yet. */
  async waiting(account: string): Promise<WaitingChanges[]> {
    const { waiting } = await this.ask(directoryCalls.waiting, { account });
    return waiting.map(({ name, changes, things }) => ({ name, changes, things }));
  }

  /** Every lease of this node, in pages. */
  async *leases(): AsyncIterable<{ account: string; epoch: number; lease: string; preferred?: string | undefined }> {
    let after: string | undefined;
    for (;;) {
      const page = await this.ask(directoryCalls.leases, after === undefined ? {} : { after });
      yield* page.leases;
      const last = page.leases.at(-1)?.account;
      // In order of account: a page that does not go on would never end.
      if (!page.more || last === undefined || (after !== undefined && last <= after)) return;
      after = last;
    }
  }

  private async ask<Req extends z.ZodType, Res extends z.ZodType>(
    def: CallDef<Req, Res>,
    request: z.input<Req>,
  ): Promise<z.output<Res>> {
    if (!this.deps.host.isConnected(this.deps.coordinator)) throw directoryErrors('away');
    try {
      return await call(this.deps.host, this.deps.coordinator, def, request);
    } catch (cause) {
      // What the directory itself refused goes on as it is; that it could not be asked is said as such.
      if (cause instanceof DomainError && !/^(wire|host|stream)\//.test(cause.code)) throw cause;
      if (!canAsk(def, request)) throw cause;
      throw directoryErrors('away', {}, { cause });
    }
  }
}

/** What somebody typed may be too short or too long for any account: that is an answer, and no fault of the directory. */
function canAsk(def: { request: z.ZodType }, request: unknown): boolean {
  return def.request.safeParse(request).success;
}
