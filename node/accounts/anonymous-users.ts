/**
 * Anonymous users. Each has an ordinary account without an address, name or password, identified only by a cookie.
 * Signing up adds these to the same account. Signing in to an existing account makes that account's home node copy the
 * data under new ids (anonymous-data-copy.ts).
 * Only a standalone node creates anonymous accounts, because the network's directory requires a name. Those created
 * before the node joined keep working, and their users may sign up or sign in.
 * Namespace `visitor`: account → JSON. The rows limit the number of accounts and record when each was last used.
 */

import { z } from 'zod';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { type AccountView, isAnonymousAccount, listUnpurged } from '../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { hasUploadInProgress, prepareAnonymousDataCopy } from './anonymous-data-copy.js';
import {
  ANONYMOUS_SESSION_LIFETIME_MS,
  isSessionRevoked,
  type SessionIdentity,
  type SessionTokenClaims,
} from './auth/session.js';
import { accountErrors } from './errors.js';
import type { UrlSecrets } from './url-secrets/url-secrets.js';

const NS = 'visitor';
const ANONYMOUS_USERS_MAX = 1000;
const HOUR_MS = 3_600_000;
/** How long a sign-in waits for the anonymous data to be moved. After that, the move continues in the background. */
const MOVE_WAIT_MS = 5000;
const POLL_MS = 100;
const MOVE_TASK = "moving an anonymous user's data";

const row = z.object({
  seenAt: z.number(),
  /** The account that the anonymous user signed in to. Set until all data has been moved there. */
  goesTo: z.string().optional(),
});
type Row = z.output<typeof row>;

export interface AnonymousUsersDeps {
  store: KeyValueStore;
  accountLog: AccountLog;
  secrets: Pick<UrlSecrets, 'buildTransferDrafts'> | undefined;
  leases: AccountLogWriteLeaseSource;
  ids: { next(): string };
  clock: Clock;
  /** Clock for expiry decisions; see `JumpResistantClock`. It may lag, so last-use times come from `clock`. */
  expiryClock: Pick<Clock, 'now'>;
  log: Logger;
  /** Whether new anonymous accounts may be created. `mayStay` says whether existing ones may still be used. */
  mayCome: () => boolean;
  mayStay: () => boolean;
  /** Called for each new anonymous account before anything is written to it. */
  onCome: (account: string) => void;
  elsewhere: () => RemoteAnonymousDataImporter;
}

/** Client that asks an account's home node to import an anonymous user's data. */
export interface RemoteAnonymousDataImporter {
  /** Copies the data of the anonymous account `visitor` into `account`, on that account's home node. */
  takeVisitor(account: string, visitor: string): Promise<void>;
}

/** Yields the ids of the stored anonymous accounts. */
export async function* listAnonymousAccounts(store: Pick<KeyValueStore, 'iterate'>): AsyncIterable<string> {
  for await (const [account] of store.iterate(NS)) yield account;
}

export class AnonymousUsers implements LifecycleService {
  private readonly rows = new Map<string, Row>();
  private readonly rowLocks = new KeyedMutex();
  private readonly moving = new Map<string, Promise<boolean>>();
  private readonly background: BackgroundTasks;
  private readonly listeners = new Listeners<string>();
  private readonly undo: (() => void)[] = [];

  constructor(private readonly deps: AnonymousUsersDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { store, clock, accountLog } = this.deps;
    for await (const [account, bytes] of store.iterate(NS)) this.rows.set(account, row.parse(parseStoredJson(bytes)));
    this.undo.push(
      accountLog.onApplied(({ account, entries }) => {
        const isDue =
          this.rows.get(account)?.goesTo !== undefined && entries.some(({ type }) => type === 'job.outcome');
        if (isDue) this.moveInBackground(account);
      }),
    );
    this.moveAll();
    this.background.repeat('expiring anonymous accounts', {
      clock,
      pass: async (signal, { failures }) => {
        if (failures === 0) await sleep(clock, HOUR_MS, signal);
        await this.forgetOld();
        return 'again' as const;
      },
    });
  }

  async stop(): Promise<void> {
    for (const undo of this.undo.splice(0)) undo();
    await this.background.stop();
  }

  /** Subscribes to accounts receiving an anonymous user's data, which may include unfinished jobs. */
  onMoved(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }

  get mayCome(): boolean {
    return this.deps.mayCome() && this.rows.size < ANONYMOUS_USERS_MAX;
  }

  /** Allocates an id for a new anonymous account. Nothing is stored until the account is used. */
  newAccount(): string {
    return this.deps.ids.next();
  }

  /** Returns the anonymous account's view, or undefined if the session is no longer valid, such as after sign-up. */
  async viewOf(session: SessionIdentity): Promise<AccountView | undefined> {
    const { account } = session;
    if (!this.deps.mayStay() || this.deps.leases.current(account) === undefined) return undefined;
    const goesTo = this.rows.get(account)?.goesTo;
    // Reject the anonymous session while its data is moving to an account on another node. That node may already have
    // copied the data, with only its response lost, so data added now would never be moved.
    if (goesTo !== undefined && this.deps.leases.current(goesTo) === undefined) return undefined;
    const view = await this.deps.accountLog.view(account);
    const record = view.get('account', account);
    if (record === undefined) return view;
    if (!isAnonymousAccount(record) || record.deleted || isSessionRevoked(session, view)) return undefined;
    await this.seen(account);
    return view;
  }

  /**
   * Creates the anonymous account when it first needs a history, and returns its view.
   * @throws `accounts/too-many-visitors`
   */
  async open(account: string): Promise<AccountView> {
    const { accountLog, clock } = this.deps;
    const known = await accountLog.view(account);
    if (known.get('account', account)) return known;
    if (!this.rows.has(account) && !this.mayCome)
      throw accountErrors('too-many-visitors', { max: ANONYMOUS_USERS_MAX });
    const seen: Row = { seenAt: clock.now() };
    this.rows.set(account, seen);
    this.deps.onCome(account);
    try {
      const { view } = await accountLog.append(account, (now) => {
        if (now.get('account', account)) return [];
        const payload = { id: account, email: '', username: '', passwordHash: '', createdAt: clock.now() };
        return { drafts: [{ type: 'account.created', payload }], also: [put(account, seen)] };
      });
      return view;
    } catch (error) {
      this.rows.delete(account);
      throw error;
    }
  }

  /** Stops tracking the account as anonymous, because its user has signed up. */
  async signedUp(account: string): Promise<void> {
    if (this.rows.has(account)) await this.forget(account);
  }

  /** Moves the anonymous session's data to the account `to`. A slow move continues in the background. */
  async signedIn(session: SessionTokenClaims, to: string): Promise<void> {
    const { account } = session;
    if (!session.visitor || account === to) return;
    const view = await this.viewOf(session);
    if (view === undefined || !this.rows.has(account) || !hasDatasets(view)) return;
    await this.changeRow(account, (known) => known && { ...known, goesTo: to });
    const { clock } = this.deps;
    const until = clock.monotonic() + MOVE_WAIT_MS;
    const moved = new Promise<void>((resolve) => {
      this.background.run(MOVE_TASK, async () => {
        try {
          while (!(await this.moveOrDefer(account)) && clock.monotonic() < until) await sleep(clock, POLL_MS);
        } finally {
          resolve();
        }
      });
    });
    await waitAtMost(clock, MOVE_WAIT_MS, moved);
  }

  /**
   * Imports another node's anonymous account, from a local copy of its log, into an account of this node.
   * @throws `accounts/not-found`
   */
  async takeIn(visitor: string, to: string): Promise<void> {
    const record = (await this.deps.accountLog.view(visitor)).get('account', visitor);
    if (record === undefined || !isAnonymousAccount(record)) throw accountErrors('not-found', { id: visitor });
    await this.write(visitor, to);
    this.notifyMoved(to);
  }

  /** Drops anonymous accounts without datasets after an idle hour, and purges the others when their cookies expire. */
  async forgetOld(): Promise<void> {
    this.moveAll();
    const now = this.deps.expiryClock.now();
    for (const [account, { seenAt, goesTo }] of [...this.rows]) {
      if (goesTo !== undefined || now - seenAt < HOUR_MS) continue;
      const hasMade = await this.ownsDatasets(account);
      if (hasMade && now - seenAt < ANONYMOUS_SESSION_LIFETIME_MS) continue;
      // The user was active again during the check.
      if (this.rows.get(account)?.seenAt !== seenAt) continue;
      if (hasMade) await this.close(account);
      await this.forget(account);
    }
  }

  private async ownsDatasets(account: string): Promise<boolean> {
    const { accountLog } = this.deps;
    const { tally } = await accountLog.census.of(account);
    if (tally !== undefined) return tally.datasets > 0;
    return hasDatasets(await accountLog.view(account, { inPassing: true }));
  }

  /** Starts all pending moves of anonymous data, including those that a home node failed to accept earlier. */
  private moveAll(): void {
    for (const [account, { goesTo }] of this.rows) if (goesTo !== undefined) this.moveInBackground(account);
  }

  private moveInBackground(account: string): void {
    this.background.run(MOVE_TASK, async () => void (await this.moveOrDefer(account)));
  }

  /** Like `move`, but logs a domain error and returns true, so that callers stop waiting. The move is retried later. */
  private async moveOrDefer(account: string): Promise<boolean> {
    try {
      return await this.move(account);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      this.deps.log.warn(
        { account, reason: error.message },
        "failed to move an anonymous user's data to the signed-in account; will retry",
      );
      return true;
    }
  }

  /** Moves an anonymous account's data, joining any move in progress. Returns false while uploads are running. */
  private move(account: string): Promise<boolean> {
    const pending = this.moving.get(account);
    if (pending !== undefined) return pending;
    const moving = this.moveNow(account).finally(() => this.moving.delete(account));
    this.moving.set(account, moving);
    return moving;
  }

  private async moveNow(account: string): Promise<boolean> {
    const { accountLog } = this.deps;
    const to = this.rows.get(account)?.goesTo;
    if (to === undefined) return true;
    if (hasUploadInProgress(await accountLog.view(account))) return false;
    const isHere = this.deps.leases.current(to) !== undefined;
    if (isHere) await this.write(account, to);
    else await this.deps.elsewhere().takeVisitor(to, account);
    await this.close(account);
    await this.forget(account);
    if (isHere) this.notifyMoved(to);
    return true;
  }

  private async write(visitor: string, to: string): Promise<void> {
    const { accountLog } = this.deps;
    await accountLog.append(to, await prepareAnonymousDataCopy(accountLog, visitor, to, this.deps.secrets));
  }

  private notifyMoved(account: string): void {
    this.listeners.tell(account);
  }

  /** Purges an anonymous account with its datasets and histories, which also makes its jobs obsolete. */
  private async close(account: string): Promise<void> {
    const { accountLog } = this.deps;
    const write = (drafts: (now: AccountView) => DraftLogEntry[]) =>
      accountLog.append(account, (now) => {
        const record = now.get('account', account);
        // Do not purge a user who has signed up, but is still listed as anonymous because of a crash or a full disk.
        return record === undefined || !isAnonymousAccount(record) ? [] : drafts(now);
      });
    const purges = (now: AccountView, kind: 'dataset' | 'history') =>
      Array.from(listUnpurged(now, kind), ({ id }) => entry(`${kind}.purged`, id));
    const deletion = { type: 'account.updated', payload: { id: account, deleted: true } };
    // Purge in batches, as histories can be large. The first batch invalidates the cookie. The account's row remains,
    // so the purge resumes after a crash.
    let slice: DraftLogEntry[] = [deletion];
    const slices = new EventLoopYielder("purging an anonymous user's data");
    for (const { id } of listUnpurged(await accountLog.view(account), 'dataset')) {
      slice.push(entry('dataset.purged', id));
      if (!slices.isDue()) continue;
      await write(() => slice);
      slice = [];
      await slices.pause();
    }
    await write((now) => [
      ...purges(now, 'dataset'),
      ...purges(now, 'history'),
      deletion,
      entry('account.purged', account),
    ]);
  }

  private async seen(account: string): Promise<void> {
    const known = this.rows.get(account);
    const now = this.deps.clock.now();
    if (known !== undefined && Math.abs(now - known.seenAt) < HOUR_MS / 2) return;
    // Recreate the anonymous account's tracking row if needed: it is deleted when an account without datasets is idle.
    const renew = (current: Row | undefined): Row => ({ ...current, seenAt: now });
    // The expiry must see the activity before it is on disk.
    this.rows.set(account, renew(known));
    await this.changeRow(account, renew);
  }

  private forget(account: string): Promise<void> {
    return this.changeRow(account, () => undefined);
  }

  /** Changes or deletes an account's row, one change at a time, so that none is based on a row that is being replaced. */
  private changeRow(account: string, change: (known: Row | undefined) => Row | undefined): Promise<void> {
    return this.rowLocks.take(account, async () => {
      const next = change(this.rows.get(account));
      await this.deps.store.commit([next ? put(account, next) : { ns: NS, key: account, delete: true }]);
      if (next) this.rows.set(account, next);
      else this.rows.delete(account);
    });
  }
}

function put(account: string, value: Row) {
  return { ns: NS, key: account, value: JSON.stringify(value) };
}

function hasDatasets(view: AccountView): boolean {
  return view.list('dataset')[Symbol.iterator]().next().done !== true;
}

function entry(type: string, id: string): DraftLogEntry {
  return { type, payload: { id } };
}
