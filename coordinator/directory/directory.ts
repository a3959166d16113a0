/**
 * This folder is the account directory and the coordinator's own identity: names, epochs, sign-in, invitations, terms
 * and the machine's role.
 * This file records each account and its home node; name-index.ts and key-index.ts find accounts by name and API key.
 * Names are claimed under a lock in the same batch as the account. Accounts are never merged by e-mail address: a
 * second claim is rejected. Only this file raises epochs, and each is on disk before it is visible.
 * A failed write may still have reached the disk and appear when the store is reopened. The affected account is
 * therefore marked uncertain, and is not used until a later write succeeds and the account is read again. Listeners are
 * notified of any new home at that point.
 */

import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { accountErasureErrors } from '../../protocol/calls/erasure.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { issueLease } from '../../protocol/trust/lease.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import {
  ACCOUNT_NAME_FIELDS,
  bumpAccountRevisions,
  getPlaceholderForAccountNameClash,
  isLaterNameClaim,
  mergeDirectoryAccountVersions,
} from './account-merge.js';
import type { AccountDirectoryEntry } from './account-rows.js';
import {
  buildAccountDirectoryPutOp,
  buildAccountsByHomeIndexDeleteOp,
  buildAccountsByHomeIndexPutOp,
  parseAccountDirectoryEntry,
  readDirectoryRow,
} from './account-rows.js';
import { type CoordinatorSerialNumberCounters, isSerialNumberCounterWrite } from './counters.js';
import { ApiKeyIndex } from './key-index.js';
import { AccountNameIndex, listNameLocks, normaliseLoginName } from './name-index.js';

export type { AccountDirectoryEntry };

export interface DirectoryAccountRegistration {
  account: string;
  email: string;
  username: string;
  passwordHash: string;
}

export interface AccountHomeChange {
  account: string;
  from: string;
  /** The new home node. Equal to `from` if only the lease was renewed. */
  to: string;
  epoch: number;
}

export interface CoordinatorAccountDirectoryDeps {
  store: KeyValueStore;
  clock: Clock;
  signer: Signer;
  counters: CoordinatorSerialNumberCounters;
  /** Whether an account is erased. Erased accounts cannot be found, claimed or restored. */
  isErased: (account: string) => boolean;
  /** Returns extra operations for the batch that gives an existing account a new lease. */
  withNewLease: (account: string) => KeyValueWriteOp[];
}

const UNCERTAIN_MAX = 1000;
const RENEW_CONCURRENCY = 64;

export class CoordinatorAccountDirectory {
  private readonly locks = new KeyedMutex();
  /** Account → home node. Held in memory because access checks read it synchronously. */
  private readonly home = new Map<string, string>();
  private readonly counts = new Map<string, number>();
  /** Accounts whose last write failed with an unknown outcome → the home node that the write would have set. */
  private readonly uncertain = new Map<string, string>();
  private readonly listeners = new Listeners<AccountHomeChange>();
  private readonly names: AccountNameIndex;
  private readonly keys: ApiKeyIndex;

  constructor(private readonly deps: CoordinatorAccountDirectoryDeps) {
    this.names = new AccountNameIndex(deps.store);
    this.keys = new ApiKeyIndex(deps.store);
  }

  async start(): Promise<void> {
    for await (const [key] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.homes)) {
      const [home, account] = key.split('/') as [string, string];
      this.setHome(account, home);
    }
  }

  /**
   * Registers a new account with the given home node. Repeating a claim returns the existing account, since the
   * response may have been lost.
   * @throws `directory/email-taken`, `directory/username-taken`, `directory/account-exists`
   */
  async claim(claim: DirectoryAccountRegistration, home: string): Promise<AccountDirectoryEntry> {
    if (isRoleGroupQuotaLogId(claim.account))
      throw accountDirectoryErrors('account-exists', { account: claim.account });
    return this.locks.take([...listNameLocks(claim), `account/${claim.account}`], async () => {
      const before = await this.byId(claim.account);
      if (before !== undefined) {
        const same =
          normaliseLoginName(before.email) === normaliseLoginName(claim.email) &&
          normaliseLoginName(before.username) === normaliseLoginName(claim.username);
        if (same && before.home === home) return before;
        throw accountDirectoryErrors('account-exists', { account: claim.account });
      }
      const nameOps = await this.names.renameOps(undefined, claim);
      const { number: epoch, op } = this.deps.counters.nextEpoch();
      const account: AccountDirectoryEntry = {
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
        buildAccountDirectoryPutOp(account),
        ...nameOps,
        buildAccountsByHomeIndexPutOp(account),
      ]);
      this.setHome(claim.account, home);
      return account;
    });
  }

  async byId(account: string): Promise<AccountDirectoryEntry | undefined> {
    if (this.uncertain.has(account)) await this.resolveUncertain(account);
    return this.read(account);
  }

  /** Finds an account by e-mail address or public name, ignoring case. */
  async find(login: string): Promise<AccountDirectoryEntry | undefined> {
    const id = (await this.names.findHolder('email', login)) ?? (await this.names.findHolder('username', login));
    return id === undefined ? undefined : this.byId(id);
  }

  /** Finds an account by the SHA-256 of an API key. Returns undefined if the key is revoked. */
  async byKeyHash(hash: string): Promise<AccountDirectoryEntry | undefined> {
    const key = await this.keys.get(hash);
    return key === undefined || key.revoked ? undefined : this.byId(key.account);
  }

  async isKeyRevoked(hash: string): Promise<boolean> {
    return (await this.keys.get(hash))?.revoked ?? false;
  }

  /** Durably registers or revokes an API key. A revoked key stays revoked, even if its registration arrives later. */
  putKey(key: { account: string; hash: string; revoked: boolean }): Promise<void> {
    return this.keys.put(key);
  }

  /**
   * Changes an account's e-mail address, public name or password.
   * @throws `directory/not-found`, `directory/email-taken`, `directory/username-taken`
   */
  async update(
    id: string,
    change: { email?: string; username?: string; passwordHash?: string },
    { endSessions = false } = {},
  ): Promise<AccountDirectoryEntry> {
    return this.locks.take([`account/${id}`, ...listNameLocks(change)], async () => {
      const before = await this.requireAccount(id);
      const after = this.revised(before, { ...before, ...defined(change), isFromLog: undefined });
      if (endSessions || (change.passwordHash !== undefined && change.passwordHash !== before.passwordHash)) {
        after.sessionsAfter = Math.max(this.deps.clock.now(), before.sessionsAfter + 1);
      }
      await this.write(after, [buildAccountDirectoryPutOp(after), ...(await this.names.renameOps(before, after))]);
      return after;
    });
  }

  /**
   * Moves the account to a new home under a higher epoch, unless a concurrent request has already moved it away from
   * `from`. The change is durable before listeners are notified. With `onward`, `to` is that node's interim home.
   * @returns The current account.
   */
  async rehome(id: string, from: string, to: string, onward?: string): Promise<AccountDirectoryEntry> {
    return this.locks.take(`account/${id}`, async () => {
      const before = await this.requireAccount(id);
      if (before.home !== from || from === to) return before;
      const { number: epoch, op } = this.deps.counters.nextEpoch();
      const after: AccountDirectoryEntry = {
        ...before,
        home: to,
        epoch,
        onward: onward ? { to: onward, epoch } : undefined,
      };
      await this.write(
        after,
        [
          op,
          buildAccountDirectoryPutOp(after),
          buildAccountsByHomeIndexDeleteOp(before),
          buildAccountsByHomeIndexPutOp(after),
        ],
        'new lease',
      );
      this.notifyMoved(after);
      return after;
    });
  }

  /**
   * Sets the account's preferred node, to which it fails back when that node is healthy. The next lease includes it.
   */
  async prefer(id: string, preferred: string): Promise<AccountDirectoryEntry> {
    return this.locks.take(`account/${id}`, async () => {
      const before = await this.requireAccount(id);
      if (getPreferredHome(before) === preferred) return before;
      const after: AccountDirectoryEntry = { ...before, preferred, onward: undefined };
      if (before.home === preferred) {
        // The account is already on its preferred node, so no move will issue a new lease. Renew the lease now.
        const renewed = await this.grantNewLease(after);
        this.listeners.tell({ account: id, from: preferred, to: preferred, epoch: renewed.epoch });
        return renewed;
      }
      await this.write(after, [buildAccountDirectoryPutOp(after)]);
      return after;
    });
  }

  /**
   * Merges a home node's version of an account into a directory that may have been restored from a backup, and returns
   * the result.
   * @throws `directory/email-taken`, `directory/username-taken`
   */
  async restore(reported: Omit<AccountDirectoryEntry, 'createdAt' | 'sessionsAfter'>): Promise<AccountDirectoryEntry> {
    const { account: id, home, epoch } = reported;
    return this.locks.take([...listNameLocks(reported), `account/${id}`], async () => {
      const before = await this.byId(id);
      if (reported.isFromLog && before !== undefined && !before.isFromLog) return before;
      // The higher epoch is newer. Two homes with the same epoch mean that it was issued twice, so issue a new one.
      if (before !== undefined && before.epoch > epoch) return before;
      if (before !== undefined && before.epoch === epoch && before.home !== home) return this.grantNewLease(before);
      const isSame = before?.passwordHash === reported.passwordHash;
      const now = this.deps.clock.now();
      const after: AccountDirectoryEntry = {
        ...before,
        ...reported,
        isFromLog: reported.isFromLog,
        createdAt: before?.createdAt ?? now,
        sessionsAfter: before !== undefined && !isSame ? now : (before?.sessionsAfter ?? 0),
      };
      if (before !== undefined && JSON.stringify(after) === JSON.stringify(before)) return before;
      const ops: KeyValueWriteOp[] = [
        buildAccountDirectoryPutOp(this.revised(before, after)),
        ...(await this.names.renameOps(before, after)),
      ];
      if (before !== undefined && before.home !== home) ops.push(buildAccountsByHomeIndexDeleteOp(before));
      await this.write(after, [...ops, buildAccountsByHomeIndexPutOp(after)], 'new lease');
      if (this.home.has(id)) this.notifyMoved(after);
      else this.setHome(id, home);
      // Notify the home node named in the account log: it too may have been restored from a backup and not know the
      // account.
      if (before === undefined && reported.isFromLog) this.listeners.tell({ account: id, from: home, to: home, epoch });
      return after;
    });
  }

  /**
   * Merges a version of an account that the coordinator's other machine wrote. If two accounts claim one name, the
   * later term wins and the other account gets a placeholder. `isInUse` means that the home node already has the lease.
   */
  async merge(other: AccountDirectoryEntry, isInUse = false): Promise<void> {
    const { account: id } = other;
    if (this.deps.isErased(id)) return;
    const locked = new Set([id]);
    for (const field of ACCOUNT_NAME_FIELDS) locked.add((await this.names.findHolder(field, other[field])) ?? id);
    await this.locks.take([...listNameLocks(other), ...[...locked].map((one) => `account/${one}`)], async () => {
      const before = await this.byId(id);
      const after = before === undefined ? { ...other } : mergeDirectoryAccountVersions(before, other);
      for (const field of ACCOUNT_NAME_FIELDS) {
        const holderId = await this.names.findHolder(field, after[field]);
        if (holderId === undefined || holderId === id) continue;
        const holder = locked.has(holderId) ? await this.byId(holderId) : undefined;
        if (holder !== undefined && isLaterNameClaim(after, holder, field)) {
          const renamed = { ...holder, [field]: getPlaceholderForAccountNameClash(holderId, field) };
          await this.write(renamed, [
            buildAccountDirectoryPutOp(renamed),
            ...(await this.names.renameOps(holder, renamed)),
          ]);
        } else after[field] = before?.[field] ?? getPlaceholderForAccountNameClash(id, field);
      }
      if (JSON.stringify(after) === JSON.stringify(before)) return;
      const left = before !== undefined && before.home !== after.home ? [buildAccountsByHomeIndexDeleteOp(before)] : [];
      await this.write(
        after,
        [
          buildAccountDirectoryPutOp(after),
          ...(await this.names.renameOps(before, after)),
          ...left,
          buildAccountsByHomeIndexPutOp(after),
        ],
        'new lease',
      );
      if (before !== undefined) return this.notifyMoved(after);
      this.setHome(id, after.home);
      // Notify the home node, which may have registered without receiving the lease.
      if (!isInUse) this.listeners.tell({ account: id, from: after.home, to: after.home, epoch: after.epoch });
    });
  }

  private revised(before: AccountDirectoryEntry | undefined, after: AccountDirectoryEntry): AccountDirectoryEntry {
    const { isSeated, term } = this.deps.counters;
    return isSeated && before !== undefined ? bumpAccountRevisions(before, after, term) : after;
  }

  /** Records a move reported by the account's former home, which a directory restored from a backup has lost. */
  async wentOn(id: string, from: string, to: { epoch: number; home: string }): Promise<void> {
    await this.locks.take(`account/${id}`, async () => {
      const before = await this.byId(id);
      if (before?.home !== from || before.epoch >= to.epoch || to.home === from) return;
      const after: AccountDirectoryEntry = { ...before, ...to };
      await this.write(
        after,
        [
          buildAccountDirectoryPutOp(after),
          buildAccountsByHomeIndexDeleteOp(before),
          buildAccountsByHomeIndexPutOp(after),
        ],
        'new lease',
      );
      this.notifyMoved(after);
    });
  }

  /**
   * Issues new leases for all accounts of a node that was restored from a backup, so that the node fetches the log
   * entries it has lost from their holders.
   */
  async renewHomes(home: string): Promise<void> {
    let batch: Promise<void>[] = [];
    for await (const id of this.homedAt(home)) {
      batch.push(this.renew(id, home));
      if (batch.length < RENEW_CONCURRENCY) continue;
      await Promise.all(batch);
      batch = [];
    }
    await Promise.all(batch);
  }

  private renew(id: string, home: string): Promise<void> {
    return this.locks.take(`account/${id}`, async () => {
      const before = await this.requireAccount(id);
      if (before.home === home) await this.grantNewLease(before);
    });
  }

  /** Deletes the rows of an erased account, which frees its address and name. */
  erase(id: string): Promise<void> {
    const { store } = this.deps;
    return this.locks.take(`account/${id}`, async () => {
      await this.keys.erase(id);
      const account = parseAccountDirectoryEntry(await store.get(COORDINATOR_STORE_NAMESPACES.accounts, id));
      if (account !== undefined) {
        await store.commit([
          { ns: COORDINATOR_STORE_NAMESPACES.accounts, key: id, delete: true },
          ...this.names.deleteOps(account),
          buildAccountsByHomeIndexDeleteOp(account),
        ]);
      }
      const home = this.home.get(id);
      if (home !== undefined) this.counts.set(home, (this.counts.get(home) ?? 0) - 1);
      this.home.delete(id);
      this.uncertain.delete(id);
    });
  }

  /** Issues a new lease with a higher epoch to the account's current home. */
  private async grantNewLease(before: AccountDirectoryEntry): Promise<AccountDirectoryEntry> {
    const { number: epoch, op } = this.deps.counters.nextEpoch();
    const after: AccountDirectoryEntry = { ...before, epoch };
    await this.write(after, [op, buildAccountDirectoryPutOp(after), buildAccountsByHomeIndexPutOp(after)], 'new lease');
    return after;
  }

  /** Signs a lease for the account's current home. A lease may be signed many times; only its epoch matters. */
  lease(account: AccountDirectoryEntry): string {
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

  /** Iterates over the accounts whose home is `peer`, in id order, starting after the id `after`. */
  async *homedAt(peer: string, after = ''): AsyncIterable<string> {
    const range = { gt: `${peer}/${after}`, lt: `${peer}0` };
    for await (const [key] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.homes, range))
      yield key.slice(peer.length + 1);
  }

  /** Iterates over all accounts in id order, starting after the id `after`. */
  async *accounts(after = ''): AsyncIterable<AccountDirectoryEntry> {
    for await (const [id, bytes] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.accounts, { gt: after })) {
      const account = this.deps.isErased(id) ? undefined : parseAccountDirectoryEntry(bytes);
      if (account !== undefined) yield account;
    }
  }

  homeOf(account: string): string | undefined {
    return this.home.get(account);
  }

  /** Whether the node is the account's home under exactly this epoch. */
  holds(node: string, { account, epoch }: { account: string; epoch: number }): boolean {
    const held = this.deps.store.getSync(COORDINATOR_STORE_NAMESPACES.homes, `${node}/${account}`);
    return held !== undefined && Number(Buffer.from(held).toString('utf8')) === epoch;
  }

  /** Returns the number of accounts whose home is `peer`, including those whose last write has an unknown outcome. */
  homes(peer: string): number {
    let unsure = 0;
    for (const [account, home] of this.uncertain) if (home === peer && this.home.get(account) !== peer) unsure += 1;
    return (this.counts.get(peer) ?? 0) + unsure;
  }

  onRehomed(listener: (change: AccountHomeChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private async write(
    account: AccountDirectoryEntry,
    ops: readonly KeyValueWriteOp[],
    what?: 'new lease',
  ): Promise<void> {
    if (this.deps.isErased(account.account)) throw accountErasureErrors('erased', { account: account.account });
    // Limit the number of uncertain accounts, which would otherwise grow with every claim while the disk is full.
    const [oldest] = this.uncertain.keys();
    if (this.uncertain.size >= UNCERTAIN_MAX && oldest !== undefined) await this.resolveUncertain(oldest);
    try {
      const also = what && this.deps.withNewLease(account.account);
      // Other writes may have saved higher counters during the wait above.
      const current = ops.map((op) => (isSerialNumberCounterWrite(op) ? this.deps.counters.sameTerm() : op));
      await this.deps.store.commit([...current, ...(also ?? [])]);
    } catch (error) {
      this.uncertain.set(account.account, account.home);
      // Find out whether the failed write reached the disk. While the disk is full this check fails too, and is retried
      // when the account is next read.
      await this.resolveUncertain(account.account).catch(() => {});
      throw error;
    }
  }

  /**
   * Reloads an account after a failed write, so that memory matches the disk. Throws while the store is not writable.
   */
  private async resolveUncertain(id: string): Promise<void> {
    // Write barrier: once this commit succeeds, any earlier write that reached the disk is visible.
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: 'sure', value: '' }]);
    const account = await this.read(id);
    if (!this.uncertain.delete(id) || account === undefined) return;
    if (this.home.has(id)) this.notifyMoved(account);
    else this.setHome(id, account.home);
  }

  private notifyMoved({ account, home: to, epoch }: AccountDirectoryEntry): void {
    const from = this.home.get(account);
    if (from === undefined || from === to) return;
    this.setHome(account, to);
    this.listeners.tell({ account, from, to, epoch });
  }

  private async read(account: string): Promise<AccountDirectoryEntry | undefined> {
    if (this.deps.isErased(account)) return undefined;
    return parseAccountDirectoryEntry(
      await readDirectoryRow(this.deps.store, COORDINATOR_STORE_NAMESPACES.accounts, account),
    );
  }

  private async requireAccount(id: string): Promise<AccountDirectoryEntry> {
    const account = await this.byId(id);
    if (account === undefined) throw accountDirectoryErrors('not-found');
    return account;
  }

  private setHome(account: string, home: string): void {
    const before = this.home.get(account);
    if (before !== undefined) this.counts.set(before, (this.counts.get(before) ?? 0) - 1);
    this.home.set(account, home);
    this.counts.set(home, (this.counts.get(home) ?? 0) + 1);
  }
}

/** Returns the account's preferred node, or else the node that created it, if that is known. */
export function getPreferredHome({ preferred, origin }: AccountDirectoryEntry): string | undefined {
  return preferred ?? origin;
}

/** Returns the preferred node if it is not the current home, so that the home can fail the account back later. */
export function getFailbackTarget(account: AccountDirectoryEntry): { preferred?: string } {
  const preferred = getPreferredHome(account);
  return preferred === undefined || preferred === account.home ? {} : { preferred };
}

function defined<T extends object>(change: T): T {
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined)) as T;
}
