/**
 * Who owns which e-mail address, public name and API key in the network, and where each account is at home.
 *
 * Names are unique by their lower-case form and claimed in one batch with the account, under a lock on the name, so two
 * claims at the same moment cannot both succeed. Only here is an epoch raised, and it is on disk before anyone sees it.
 *
 * A write that failed may have reached the disk all the same, and be seen only once the store was opened anew. So what it
 * was about is unsure until a later write has gone through and the account was read again: nothing is done with it before,
 * and whoever has to know of a new home is told of it then.
 * Accounts are never merged by e-mail: a second claim of an address is refused, whoever makes it.
 */

import type { z } from 'zod';
import { directoryErrors } from '../../protocol/calls/directory-errors.js';
import { erasureErrors } from '../../protocol/calls/erasure.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import { readJson, type Store, type StoreOp } from '../../protocol/runtime/store/store.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Turns } from '../../protocol/runtime/waiting/turns.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { isInstitutionLog } from '../../protocol/trust/institution.js';
import { issueLease } from '../../protocol/trust/lease.js';
import { NAMESPACES } from '../namespaces.js';
import { isLaterClaim, mergedAccount, NAME_FIELDS, revised, substituteName } from './account-merge.js';
import type { Account } from './account-rows.js';
import { accountOp, homeOp, leftOp, parseAccount, storedKey } from './account-rows.js';
import type { Counters } from './counters.js';

export type { Account };

export interface Claim {
  account: string;
  email: string;
  username: string;
  passwordHash: string;
}

export interface HomeChange {
  account: string;
  from: string;
  /** The same as `from` when the home stays and has a new lease. */
  to: string;
  epoch: number;
}

export interface DirectoryDeps {
  store: Store;
  clock: Clock;
  signer: Signer;
  counters: Counters;
  /** An erased account is not found, and can be neither claimed nor restored. */
  isErased?: ((account: string) => boolean) | undefined;
  /** What else goes into the batch that gives an existing account another lease. */
  withNewLease?: (account: string) => StoreOp[];
}

const UNSURE_MAX = 1000;
const RENEWED_AT_ONCE = 64;

export class Directory {
  private readonly turns = new Turns();
  /** Account → home: small, and asked synchronously by those who decide who may read what. */
  private readonly home = new Map<string, string>();
  private readonly counts = new Map<string, number>();
  /** Account → the home that a failed write would have given it; each of them is being asked for. */
  private readonly unsure = new Map<string, string>();
  private readonly listeners = new Listeners<HomeChange>();

  constructor(private readonly deps: DirectoryDeps) {}

  async start(): Promise<void> {
    for await (const [key] of this.deps.store.iterate(NAMESPACES.homes)) {
      const [home, account] = key.split('/') as [string, string];
      this.settle(account, home);
    }
  }

  /**
   * A new account with `home` as its home, or the account that the same claim made before (the answer may have been
   * lost). Errors: `directory/email-taken`, `directory/username-taken`, `directory/account-exists`.
   */
  async claim(claim: Claim, home: string): Promise<Account> {
    if (isInstitutionLog(claim.account)) throw directoryErrors('account-exists', { account: claim.account });
    const names = [`email/${fold(claim.email)}`, `username/${fold(claim.username)}`, `account/${claim.account}`];
    return this.turns.take(names, async () => {
      const before = await this.byId(claim.account);
      if (before !== undefined) {
        const same = fold(before.email) === fold(claim.email) && fold(before.username) === fold(claim.username);
        if (same && before.home === home) return before;
        throw directoryErrors('account-exists', { account: claim.account });
      }
      if (await this.taken(NAMESPACES.emails, claim.email)) throw directoryErrors('email-taken');
      if (await this.taken(NAMESPACES.usernames, claim.username)) throw directoryErrors('username-taken');
      const { number: epoch, op } = this.deps.counters.nextEpoch();
      const account: Account = {
        ...claim,
        home,
        epoch,
        origin: home,
        createdAt: this.deps.clock.now(),
        sessionsAfter: 0,
        ...(this.deps.counters.isSeated && { revisions: { email: epoch, username: epoch } }),
      };
      await this.write(account, [
        op,
        accountOp(account),
        { ns: NAMESPACES.emails, key: fold(claim.email), value: claim.account },
        { ns: NAMESPACES.usernames, key: fold(claim.username), value: claim.account },
        homeOp(account),
      ]);
      this.settle(claim.account, home);
      return account;
    });
  }

  async byId(account: string): Promise<Account | undefined> {
    if (this.unsure.has(account)) await this.makeSure(account);
    return this.read(account);
  }

  /** By e-mail or public name, both case-insensitive. */
  async find(login: string): Promise<Account | undefined> {
    const key = fold(login);
    const id =
      (await this.deps.store.get(NAMESPACES.emails, key)) ?? (await this.deps.store.get(NAMESPACES.usernames, key));
    return id === undefined ? undefined : this.byId(text(id));
  }

  /** By SHA-256 of an API key; undefined for a revoked one. */
  async byKeyHash(hash: string): Promise<Account | undefined> {
    const key = await this.key(hash);
    return key === undefined || key.revoked ? undefined : this.byId(key.account);
  }

  async isKeyRevoked(hash: string): Promise<boolean> {
    return (await this.key(hash))?.revoked ?? false;
  }

  /** A revoked key stays revoked, in whatever order the two messages arrive. Durable when it resolves. */
  async putKey(key: { account: string; hash: string; revoked: boolean }): Promise<void> {
    await this.turns.take(`key/${key.hash}`, async () => {
      const before = await this.key(key.hash);
      if (before !== undefined && before.account !== key.account) throw directoryErrors('key-revoked');
      if (before?.revoked && !key.revoked) throw directoryErrors('key-revoked');
      if (before?.revoked === key.revoked) return;
      const value = JSON.stringify({ account: key.account, revoked: key.revoked });
      await this.deps.store.commit([{ ns: NAMESPACES.keys, key: key.hash, value }]);
    });
  }

  /** Errors: `directory/not-found`, `directory/email-taken`, `directory/username-taken`. */
  async update(
    id: string,
    change: { email?: string; username?: string; passwordHash?: string },
    { endSessions = false } = {},
  ): Promise<Account> {
    const names = [`account/${id}`];
    if (change.email !== undefined) names.push(`email/${fold(change.email)}`);
    if (change.username !== undefined) names.push(`username/${fold(change.username)}`);
    return this.turns.take(names, async () => {
      const before = await this.required(id);
      const after = this.revised(before, { ...before, ...defined(change), isFromLog: undefined });
      if (endSessions || (change.passwordHash !== undefined && change.passwordHash !== before.passwordHash)) {
        after.sessionsAfter = Math.max(this.deps.clock.now(), before.sessionsAfter + 1);
      }
      await this.write(after, [accountOp(after), ...(await this.renameOps(before, after))]);
      return after;
    });
  }

  /** The names that change hands, locked by the caller. Errors: `directory/email-taken`, `directory/username-taken`. */
  private async renameOps(before: Account | undefined, after: Account): Promise<StoreOp[]> {
    const ops: StoreOp[] = [];
    for (const [ns, was, is, taken] of [
      [NAMESPACES.emails, before?.email, after.email, 'email-taken'],
      [NAMESPACES.usernames, before?.username, after.username, 'username-taken'],
    ] as const) {
      if (was !== undefined && fold(was) === fold(is)) continue;
      if (await this.taken(ns, is)) throw directoryErrors(taken);
      // Freeing the old name needs no lock: whoever claims it sees it taken until this batch is on disk.
      if (was !== undefined) ops.push({ ns, key: fold(was), delete: true });
      ops.push({ ns, key: fold(is), value: after.account });
    }
    return ops;
  }

  /**
   * Gives the account a new home under a higher epoch, if `from` is still its home (two requests may have decided the
   * same). Resolves with the account as it then is; on disk before anyone is told.
   */
  async rehome(id: string, from: string, to: string): Promise<Account> {
    return this.turns.take(`account/${id}`, async () => {
      const before = await this.required(id);
      if (before.home !== from || from === to) return before;
      const { number: epoch, op } = this.deps.counters.nextEpoch();
      const after: Account = { ...before, home: to, epoch };
      await this.write(after, [op, accountOp(after), leftOp(before), homeOp(after)], 'new lease');
      this.moved(after);
      return after;
    });
  }

  /** The node to which the account goes back, whenever that is well. Its next lease names it. */
  async prefer(id: string, preferred: string): Promise<Account> {
    return this.turns.take(`account/${id}`, async () => {
      const before = await this.required(id);
      if (preferredHome(before) === preferred) return before;
      const after: Account = { ...before, preferred };
      if (before.home === preferred) {
        // No move follows that would bring a new lease.
        const renewed = await this.granted(after);
        this.listeners.tell({ account: id, from: preferred, to: preferred, epoch: renewed.epoch });
        return renewed;
      }
      await this.write(after, [accountOp(after)]);
      return after;
    });
  }

  /**
   * An account as its home knows it, told to a directory that may have been restored from a backup. Resolves with what is
   * known then. Errors: `directory/email-taken`, `directory/username-taken`.
   */
  async restore(told: Omit<Account, 'createdAt' | 'sessionsAfter'>): Promise<Account> {
    const { account: id, email, username, home, epoch } = told;
    return this.turns.take([`email/${fold(email)}`, `username/${fold(username)}`, `account/${id}`], async () => {
      const before = await this.byId(id);
      if (told.isFromLog && before !== undefined && !before.isFromLog) return before;
      // Whoever has the higher epoch was told later. Under the same one there is one home, or two coordinators gave it.
      if (before !== undefined && before.epoch > epoch) return before;
      if (before !== undefined && before.epoch === epoch && before.home !== home) return this.granted(before);
      const isSame = before?.passwordHash === told.passwordHash;
      const now = this.deps.clock.now();
      const after: Account = {
        ...before,
        ...told,
        isFromLog: told.isFromLog,
        createdAt: before?.createdAt ?? now,
        sessionsAfter: before !== undefined && !isSame ? now : (before?.sessionsAfter ?? 0),
      };
      if (before !== undefined && JSON.stringify(after) === JSON.stringify(before)) return before;
      const ops: StoreOp[] = [accountOp(this.revised(before, after)), ...(await this.renameOps(before, after))];
      if (before !== undefined && before.home !== home) ops.push(leftOp(before));
      await this.write(after, [...ops, homeOp(after)], 'new lease');
      if (this.home.has(id)) this.moved(after);
      else this.settle(id, home);
      // The home that a log names may have been restored as well, and then knows nothing of the account either.
      if (before === undefined && told.isFromLog) this.listeners.tell({ account: id, from: home, to: home, epoch });
      return after;
    });
  }

  /**
   * Merges a version of an account that the coordinator's other machine wrote. Of two accounts with one name, the later term's
   * keeps it and the other gets a substitute. `isInUse` says that the account's home has its lease.
   */
  async merge(other: Account, isInUse = false): Promise<void> {
    const { account: id } = other;
    if (this.deps.isErased?.(id)) return;
    const holderOf = async (field: 'email' | 'username', names: Account) => {
      const holder = await this.deps.store.get(NAMESPACES[`${field}s`], fold(names[field]));
      return holder && text(holder);
    };
    const locked = new Set([id]);
    for (const field of NAME_FIELDS) locked.add((await holderOf(field, other)) ?? id);
    await this.turns.take(
      [`email/${fold(other.email)}`, `username/${fold(other.username)}`, ...[...locked].map((one) => `account/${one}`)],
      async () => {
        const before = await this.byId(id);
        const after = before === undefined ? { ...other } : mergedAccount(before, other);
        for (const field of NAME_FIELDS) {
          const holderId = await holderOf(field, after);
          if (holderId === undefined || holderId === id) continue;
          const holder = locked.has(holderId) ? await this.byId(holderId) : undefined;
          if (holder !== undefined && isLaterClaim(after, holder, field)) {
            const renamed = { ...holder, [field]: substituteName(holderId, field) };
            await this.write(renamed, [accountOp(renamed), ...(await this.renameOps(holder, renamed))]);
          } else after[field] = before?.[field] ?? substituteName(id, field);
        }
        if (JSON.stringify(after) === JSON.stringify(before)) return;
        const left = before !== undefined && before.home !== after.home ? [leftOp(before)] : [];
        await this.write(
          after,
          [accountOp(after), ...(await this.renameOps(before, after)), ...left, homeOp(after)],
          'new lease',
        );
        if (before !== undefined) return this.moved(after);
        this.settle(id, after.home);
        // The home may have registered already, without ever having received the lease.
        if (!isInUse) this.listeners.tell({ account: id, from: after.home, to: after.home, epoch: after.epoch });
      },
    );
  }

  private revised(before: Account | undefined, after: Account): Account {
    const { isSeated, term } = this.deps.counters;
    return isSeated && before !== undefined ? revised(before, after, term) : after;
  }

  /** A former home says where the account went, which a directory restored from a backup does not know. */
  async wentOn(id: string, from: string, to: { epoch: number; home: string }): Promise<void> {
    await this.turns.take(`account/${id}`, async () => {
      const before = await this.byId(id);
      if (before?.home !== from || before.epoch >= to.epoch || to.home === from) return;
      const after: Account = { ...before, ...to };
      await this.write(after, [accountOp(after), leftOp(before), homeOp(after)], 'new lease');
      this.moved(after);
    });
  }

  /**
   * A home was restored from a backup: it is granted its accounts anew, under higher epochs, so that it takes them over from
   * their holders with everything that it wrote and does not have any more.
   */
  async renewHomes(home: string): Promise<void> {
    let together: Promise<void>[] = [];
    for await (const id of this.homedAt(home)) {
      together.push(this.renew(id, home));
      if (together.length < RENEWED_AT_ONCE) continue;
      await Promise.all(together);
      together = [];
    }
    await Promise.all(together);
  }

  private renew(id: string, home: string): Promise<void> {
    return this.turns.take(`account/${id}`, async () => {
      const before = await this.required(id);
      if (before.home === home) await this.granted(before);
    });
  }

  /** Deletes the rows of an erased account, which frees its address and name. */
  erase(id: string): Promise<void> {
    const { store } = this.deps;
    return this.turns.take(`account/${id}`, async () => {
      await deleteRows(store, NAMESPACES.keys, {}, (_hash, value) => value.includes(`"${id}"`));
      const account = parseAccount(await store.get(NAMESPACES.accounts, id));
      if (account !== undefined) {
        await store.commit([
          { ns: NAMESPACES.accounts, key: id, delete: true },
          { ns: NAMESPACES.emails, key: fold(account.email), delete: true },
          { ns: NAMESPACES.usernames, key: fold(account.username), delete: true },
          leftOp(account),
        ]);
      }
      const home = this.home.get(id);
      if (home !== undefined) this.counts.set(home, (this.counts.get(home) ?? 0) - 1);
      this.home.delete(id);
      this.unsure.delete(id);
    });
  }

  /** The same home under a higher epoch. */
  private async granted(before: Account): Promise<Account> {
    const { number: epoch, op } = this.deps.counters.nextEpoch();
    const after: Account = { ...before, epoch };
    await this.write(after, [op, accountOp(after), homeOp(after)], 'new lease');
    return after;
  }

  /** The signed lease of the account's current home. The same lease may be signed many times; its epoch decides. */
  lease(account: Account): string {
    const { account: id, epoch, home, origin, preferred } = account;
    const lease = {
      account: id,
      epoch,
      node: home,
      ...(origin === undefined ? {} : { origin }),
      ...(preferred && { preferred }),
    };
    return issueLease(this.deps.signer, lease, this.deps.clock.now());
  }

  /** Accounts at home on a node, in order of id, after one of them. */
  async *homedAt(peer: string, after = ''): AsyncIterable<string> {
    const range = { gt: `${peer}/${after}`, lt: `${peer}0` };
    for await (const [key] of this.deps.store.iterate(NAMESPACES.homes, range)) yield key.slice(peer.length + 1);
  }

  /** All accounts in order of id, after one of them. */
  async *accounts(after = ''): AsyncIterable<Account> {
    for await (const [id, bytes] of this.deps.store.iterate(NAMESPACES.accounts, { gt: after })) {
      const account = this.deps.isErased?.(id) ? undefined : parseAccount(bytes);
      if (account !== undefined) yield account;
    }
  }

  homeOf(account: string): string | undefined {
    return this.home.get(account);
  }

  /** Whether the node is the account's home under this very epoch. */
  holds(node: string, { account, epoch }: { account: string; epoch: number }): boolean {
    const held = this.deps.store.getSync(NAMESPACES.homes, `${node}/${account}`);
    return held !== undefined && Number(text(held)) === epoch;
  }

  /** How many accounts are at home on a node; one that may be is counted. */
  homes(peer: string): number {
    let unsure = 0;
    for (const [account, home] of this.unsure) if (home === peer && this.home.get(account) !== peer) unsure += 1;
    return (this.counts.get(peer) ?? 0) + unsure;
  }

  onRehomed(listener: (change: HomeChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private async write(account: Account, ops: readonly StoreOp[], what?: 'new lease'): Promise<void> {
    if (this.deps.isErased?.(account.account)) throw erasureErrors('erased', { account: account.account });
    // A disk that stays full must not make this list grow with every claim that is tried.
    const [oldest] = this.unsure.keys();
    if (this.unsure.size >= UNSURE_MAX && oldest !== undefined) await this.makeSure(oldest);
    try {
      const also = what && this.deps.withNewLease?.(account.account);
      await this.deps.store.commit([...ops, ...(also ?? [])]);
    } catch (error) {
      this.unsure.set(account.account, account.home);
      // A full disk stays full for a while; then it is tried when somebody next asks for the account.
      await this.makeSure(account.account).catch(() => {});
      throw error;
    }
  }

  /** Memory as the disk has it. Throws while that cannot be known. */
  private async makeSure(id: string): Promise<void> {
    // What was written before this is visible after it, if it is ever to be.
    await this.deps.store.commit([{ ns: NAMESPACES.meta, key: 'sure', value: '' }]);
    const account = await this.read(id);
    if (!this.unsure.delete(id) || account === undefined) return;
    if (this.home.has(id)) this.moved(account);
    else this.settle(id, account.home);
  }

  private moved({ account, home: to, epoch }: Account): void {
    const from = this.home.get(account);
    if (from === undefined || from === to) return;
    this.settle(account, to);
    this.listeners.tell({ account, from, to, epoch });
  }

  private async read(account: string): Promise<Account | undefined> {
    if (this.deps.isErased?.(account)) return undefined;
    return parseAccount(await this.row(NAMESPACES.accounts, account));
  }

  /** Every request at the gateway reads such rows, and the way through another thread costs many times the reading. */
  private row(ns: string, key: string): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    try {
      return this.deps.store.getSync(ns, key);
    } catch {
      // This one waits for a store that is being opened again, and names every other failure.
      return this.deps.store.get(ns, key);
    }
  }

  private async required(id: string): Promise<Account> {
    const account = await this.byId(id);
    if (account === undefined) throw directoryErrors('not-found');
    return account;
  }

  private async taken(ns: string, name: string): Promise<boolean> {
    return (await this.deps.store.get(ns, fold(name))) !== undefined;
  }

  private async key(hash: string): Promise<z.output<typeof storedKey> | undefined> {
    const found = readJson<unknown>(await this.row(NAMESPACES.keys, hash));
    return found === undefined ? undefined : storedKey.parse(found);
  }

  private settle(account: string, home: string): void {
    const before = this.home.get(account);
    if (before !== undefined) this.counts.set(before, (this.counts.get(before) ?? 0) - 1);
    this.home.set(account, home);
    this.counts.set(home, (this.counts.get(home) ?? 0) + 1);
  }
}

/** Undefined for an account of which it is not known where it was made. */
export function preferredHome({ preferred, origin }: Account): string | undefined {
  return preferred ?? origin;
}

/** For the home, which gives the account back some day. */
export function preferredElsewhere(account: Account): { preferred?: string } {
  const preferred = preferredHome(account);
  return preferred === undefined || preferred === account.home ? {} : { preferred };
}

/** Names that differ only in case or in Unicode's spelling of one letter are one name. */
export function fold(name: string): string {
  return name.normalize('NFC').trim().toLowerCase();
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('utf8');
}

function defined<T extends object>(change: T): T {
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined)) as T;
}
