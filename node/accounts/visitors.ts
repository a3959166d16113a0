/**
 * People who work here without having signed up. Each has an account like everybody's, only without address, name and
 * password, and is known by her cookie alone. Signing up gives it these, so what she made is hers already; when she signs in
 * to an account that she has, her things are written into its log under new ids (taking-along.ts): by its home, which may be
 * another node.
 *
 * New ones come only while the node stands alone: a network's directory knows no account without a name. Those that were
 * here when it joined go on, and may sign up or in.
 *
 * Namespace `visitor`: account → JSON. The rows bound how many there are, and say since when one has not been back.
 */
import { z } from 'zod';
import type { Draft } from '../../protocol/account/entry.js';
import { type AccountView, isVisitor } from '../../protocol/account/records.js';
import type { AccountLog, LeaseSource } from '../../protocol/log/account-log.js';
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { Slices } from '../../protocol/runtime/slices.js';
import { readJson, type Store } from '../../protocol/runtime/store/store.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { isRevoked, type Session, VISITOR_LIFE_MS } from './auth/session.js';
import { accountErrors } from './errors.js';
import { hasUploadUnderWay, takingAlong } from './taking-along.js';

const NS = 'visitor';
const VISITORS_MAX = 1000;
const HOUR_MS = 3_600_000;
/** Who signs in while her files are still being read, or her home does not answer, waits this long; then they follow. */
const MOVE_WAIT_MS = 5000;
const LOOK_MS = 100;
const MOVING = 'moving what a visitor made';

const row = z.object({
  seenAt: z.number(),
  /** The account that she signed in to, until everything is there. */
  goesTo: z.string().optional(),
});
type Row = z.output<typeof row>;

export interface VisitorsDeps {
  store: Store;
  accountLog: AccountLog;
  leases: LeaseSource;
  ids: { next(): string };
  clock: Clock;
  /** Decides what has expired; see CautiousClock. It may lag, so times of use come from `clock`. */
  expiryClock?: Pick<Clock, 'now'>;
  log: Logger;
  /** Whether somebody new may come now, and whether those who are here may stay. */
  mayCome: () => boolean;
  mayStay: () => boolean;
  /** Told of each new account, before anything is written to it. */
  onCome: (account: string) => void;
  elsewhere: () => VisitorsElsewhere;
}

/** Other nodes: each writes for the accounts that are at home there. */
export interface VisitorsElsewhere {
  /** What `visitor` made here is in the log of `account`. */
  takeVisitor(account: string, visitor: string): Promise<void>;
}

/** Those that an earlier start knew. */
export async function* visitorsIn(store: Pick<Store, 'iterate'>): AsyncIterable<string> {
  for await (const [account] of store.iterate(NS)) yield account;
}

/** What the options say of a node that stands alone. */
export function admitsVisitors({
  requireLogin,
  listen,
  publicUrl,
  trustedProxies,
}: {
  requireLogin: boolean | null;
  listen: string;
  publicUrl: string | null;
  trustedProxies: readonly string[];
}): boolean {
  if (requireLogin !== null) return !requireLogin;
  const isPublic = publicUrl !== null && publicUrl !== 'listen' && !isLoopbackHost(new URL(publicUrl).hostname);
  return isLoopbackHost(splitHostPort(listen).host) && !isPublic && trustedProxies.length === 0;
}

export class Visitors implements Part {
  private readonly rows = new Map<string, Row>();
  private readonly moving = new Map<string, Promise<boolean>>();
  private readonly background: Background;
  private readonly listeners = new Listeners<string>();
  private readonly undo: (() => void)[] = [];

  constructor(private readonly deps: VisitorsDeps) {
    this.background = new Background({ log: deps.log });
  }

  async start(): Promise<void> {
    const { store, clock, accountLog } = this.deps;
    for await (const [account, bytes] of store.iterate(NS)) this.rows.set(account, row.parse(readJson(bytes)));
    this.undo.push(
      clock.every(HOUR_MS, () => this.background.run('forgetting visitors', () => this.forgetOld())),
      accountLog.onApplied(({ account, entries }) => {
        const isDue =
          this.rows.get(account)?.goesTo !== undefined && entries.some(({ type }) => type === 'job.outcome');
        if (isDue) this.moveBehind(account);
      }),
    );
    this.moveAll();
  }

  async stop(): Promise<void> {
    for (const undo of this.undo.splice(0)) undo();
    await this.background.stop();
  }

  /** Told of each account that was given a visitor's things: there may be jobs among them that have not ended. */
  onMoved(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }

  get mayCome(): boolean {
    return this.deps.mayCome() && this.rows.size < VISITORS_MAX;
  }

  /** For somebody new. Nothing is written before she does something. */
  newAccount(): string {
    return this.deps.ids.next();
  }

  /** Her things, as long as she has not signed up; undefined when the session does not count. */
  async viewOf(session: Session): Promise<AccountView | undefined> {
    const { account } = session;
    if (!this.deps.mayStay() || this.deps.leases.current(account) === undefined) return undefined;
    const goesTo = this.rows.get(account)?.goesTo;
    // Another node may have taken her things in, and its answer was lost: what she made here now would not follow them.
    if (goesTo !== undefined && this.deps.leases.current(goesTo) === undefined) return undefined;
    const view = await this.deps.accountLog.view(account);
    const record = view.get('account', account);
    if (record === undefined) return view;
    if (!isVisitor(record) || record.deleted || isRevoked(session, view)) return undefined;
    await this.seen(account);
    return view;
  }

  /** She needs a history: from now on there is something of her. Errors: `accounts/too-many-visitors`. */
  async open(account: string): Promise<AccountView> {
    const { accountLog, clock } = this.deps;
    const known = await accountLog.view(account);
    if (known.get('account', account)) return known;
    if (!this.rows.has(account) && !this.mayCome) throw accountErrors('too-many-visitors', { max: VISITORS_MAX });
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

  /** She has an address now. */
  async signedUp(account: string): Promise<void> {
    if (this.rows.has(account)) await this.forget(account);
  }

  /** She signed in to an account that she has: what she made goes there. What takes longer follows. */
  async signedIn(session: Session, to: string): Promise<void> {
    const { account } = session;
    if (!session.visitor || account === to) return;
    const view = await this.viewOf(session);
    const before = this.rows.get(account);
    if (view === undefined || before === undefined || !hasDatasets(view)) return;
    const after: Row = { ...before, goesTo: to };
    await this.deps.store.commit([put(account, after)]);
    this.rows.set(account, after);
    const { clock } = this.deps;
    const until = clock.monotonic() + MOVE_WAIT_MS;
    const moved = new Promise<void>((resolve) => {
      this.background.run(MOVING, async () => {
        try {
          while (!(await this.moveOrLater(account)) && clock.monotonic() < until) await sleep(clock, LOOK_MS);
        } finally {
          resolve();
        }
      });
    });
    await waitAtMost(clock, MOVE_WAIT_MS, moved);
  }

  /**
   * What somebody made as a visitor of another node, whose log of it is here, is written into an account at home here.
   * Errors: `accounts/not-found`.
   */
  async takeIn(visitor: string, to: string): Promise<void> {
    const record = (await this.deps.accountLog.view(visitor)).get('account', visitor);
    if (record === undefined || !isVisitor(record)) throw accountErrors('not-found', { id: visitor });
    await this.write(visitor, to);
    this.tell(to);
  }

  /** Who has made nothing is forgotten after an hour; what others made is purged when their cookie has ended. */
  async forgetOld(): Promise<void> {
    this.moveAll();
    const now = (this.deps.expiryClock ?? this.deps.clock).now();
    for (const [account, { seenAt, goesTo }] of [...this.rows]) {
      if (goesTo !== undefined || now - seenAt < HOUR_MS) continue;
      const hasMade = await this.hasMade(account);
      if (hasMade && now - seenAt < VISITOR_LIFE_MS) continue;
      // She is back.
      if (this.rows.get(account)?.seenAt !== seenAt) continue;
      if (hasMade) await this.close(account);
      await this.forget(account);
    }
  }

  private async hasMade(account: string): Promise<boolean> {
    const { accountLog } = this.deps;
    const { tally } = await accountLog.census.of(account);
    if (tally !== undefined) return tally.datasets > 0;
    return hasDatasets(await accountLog.view(account, { inPassing: true }));
  }

  /** Also what a home did not take in when it was asked. */
  private moveAll(): void {
    for (const [account, { goesTo }] of this.rows) if (goesTo !== undefined) this.moveBehind(account);
  }

  private moveBehind(account: string): void {
    this.background.run(MOVING, async () => void (await this.moveOrLater(account)));
  }

  /** As `move`. What cannot be written at the moment is tried again, and nothing waits for it. */
  private async moveOrLater(account: string): Promise<boolean> {
    try {
      return await this.move(account);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      this.deps.log.warn({ account, reason: error.message }, 'what a visitor made is not in her account yet');
      return true;
    }
  }

  /** One at a time. False when uploads are still under way. */
  private move(account: string): Promise<boolean> {
    const under = this.moving.get(account);
    if (under !== undefined) return under;
    const moving = this.moveNow(account).finally(() => this.moving.delete(account));
    this.moving.set(account, moving);
    return moving;
  }

  private async moveNow(account: string): Promise<boolean> {
    const { accountLog } = this.deps;
    const to = this.rows.get(account)?.goesTo;
    if (to === undefined) return true;
    if (hasUploadUnderWay(await accountLog.view(account))) return false;
    const isHere = this.deps.leases.current(to) !== undefined;
    if (isHere) await this.write(account, to);
    else await this.deps.elsewhere().takeVisitor(to, account);
    await this.close(account);
    await this.forget(account);
    if (isHere) this.tell(to);
    return true;
  }

  private async write(visitor: string, to: string): Promise<void> {
    const { accountLog } = this.deps;
    await accountLog.append(to, await takingAlong(accountLog, visitor, to));
  }

  private tell(account: string): void {
    this.listeners.tell(account);
  }

  /** Nothing of hers is needed here any more, and none of her jobs. */
  private async close(account: string): Promise<void> {
    const { accountLog } = this.deps;
    const write = (drafts: (now: AccountView) => Draft[]) =>
      accountLog.append(account, (now) => {
        const record = now.get('account', account);
        // She has signed up, and a crash or a full disk kept her row here.
        return record === undefined || !isVisitor(record) ? [] : drafts(now);
      });
    const purges = (now: AccountView, kind: 'dataset' | 'history') =>
      [...now.list(kind)].filter(({ purged }) => !purged).map(({ id }) => entry(`${kind}.purged`, id));
    const deletion = { type: 'account.updated', payload: { id: account, deleted: true } };
    // She may have copied a large history. Her cookie ends with the first slice. Her row stays, so after a crash this goes on.
    let slice: Draft[] = [deletion];
    const slices = new Slices('purging what a visitor made');
    for (const { id, purged } of (await accountLog.view(account)).list('dataset')) {
      if (!purged) slice.push(entry('dataset.purged', id));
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
    // Back after she was forgotten: she had made nothing.
    const seen: Row = { ...known, seenAt: now };
    this.rows.set(account, seen);
    await this.deps.store.commit([put(account, seen)]);
  }

  private async forget(account: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS, key: account, delete: true }]);
    this.rows.delete(account);
  }
}

function put(account: string, value: Row) {
  return { ns: NS, key: account, value: JSON.stringify(value) };
}

function hasDatasets(view: AccountView): boolean {
  return view.list('dataset')[Symbol.iterator]().next().done !== true;
}

function entry(type: string, id: string): Draft {
  return { type, payload: { id } };
}
