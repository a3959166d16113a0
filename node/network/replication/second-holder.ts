/**
 * Delays a response until a second holder has the log entries behind it (docs/decisions/074-second-holder.md).
 *
 * A request waits once, at its end, for the entries that this node wrote while it ran. These may include entries of other
 * requests, which travel in the same push. Rejected: waiting in `append`, which would cost a round trip for each append and
 * slow down the dispatch of jobs.
 */
import type { AccountLog, Applied } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';

/** A write that a slow holder has not confirmed in this time is no longer waited for, which bounds the list. */
const PENDING_MS_MAX = 60_000;

export interface LogPartner {
  peer: string;
  /** Whether the partner belongs to this node's institution. */
  isSibling: boolean;
  isResponding: boolean;
  positionOf(writer: string): number;
}

export interface LogPartners {
  /** Empty while replication is paused or stopped. */
  progress(): LogPartner[];
  /** The holders of an account that does not simply follow the journal, given the journal's. */
  progressOf?(account: string, partners: readonly LogPartner[]): readonly LogPartner[];
  onProgress(listener: () => void): () => void;
}

interface Write {
  serial: number;
  account: string;
  writer: string;
  position: number;
  atMs: number;
}

export interface Requester {
  account?: string | undefined;
  /** A read may write too, such as a user's first history, but only to her own account. */
  isRead?: boolean;
}

/** Decides on a write, given the partners that may hold it. A sibling counts only if no other institution responds. */
export function confirmationOf(
  { writer, position }: Pick<Write, 'writer' | 'position'>,
  partners: readonly LogPartner[],
): 'confirmed' | 'pending' | 'no-holder' {
  const hasOutsider = partners.some(({ isSibling, isResponding }) => isResponding && !isSibling);
  const counted = partners.filter(({ isSibling }) => !(isSibling && hasOutsider));
  if (counted.some((partner) => partner.positionOf(writer) >= position)) return 'confirmed';
  return counted.some(({ isResponding }) => isResponding) ? 'pending' : 'no-holder';
}

export class SecondHolder implements Part {
  private readonly changes = new Listeners();
  private readonly releases: (() => void)[] = [];
  private partners: LogPartners | undefined;
  private pending: Write[] = [];
  private serial = 0;
  /** The serial of the latest write that was given up without a confirmation. */
  private lastUnconfirmed = 0;

  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'onApplied'>;
      mayPlace: (account: string, peer: string) => boolean;
      clock: Clock;
    },
    private readonly options: { waitMs: number },
  ) {}

  async start(): Promise<void> {
    this.releases.push(this.deps.log.onApplied((applied) => this.note(applied)));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    this.partners = undefined;
    this.review();
  }

  /** Called when the node becomes a member. A standalone node never waits. */
  use(partners: LogPartners): void {
    this.partners = partners;
    this.releases.push(partners.onProgress(() => this.review()));
  }

  /** Whether a holder responds that may take this account's entries, or any holder if no account is given. */
  isAvailable(account?: string): boolean {
    const all = this.partners?.progress() ?? [];
    return (account === undefined ? all : this.permitted(account, all)).some(({ isResponding }) => isResponding);
  }

  /** Marks the start of a request, for `wait`. */
  mark(): number {
    return this.serial;
  }

  /**
   * Waits for the writes since `mark`, and tells whether a second holder has them all. It never rejects. The result is not a
   * promise if nothing is pending, so that most reads are answered in the same turn.
   */
  wait(mark: number, { account, isRead = false }: Requester = {}): boolean | Promise<boolean> {
    const end = this.serial;
    const isAwaited = (write: Write) => {
      if (write.serial > end) return false;
      if (isRead) return write.serial > mark && (account === undefined || write.account === account);
      // A repeated request may find its change already made, so earlier writes of its account count too.
      return write.serial > mark || write.account === account;
    };
    const first = this.pending.find(isAwaited);
    if (first === undefined) return this.lastUnconfirmed <= mark;
    return new Promise((resolve) => {
      const finish = (isConfirmed: boolean) => {
        cancel();
        release();
        resolve(isConfirmed);
      };
      const cancel = this.deps.clock.after(this.options.waitMs, () => finish(false));
      const release = this.changes.add(() => {
        if (!this.pending.some(isAwaited)) finish(this.lastUnconfirmed <= Math.min(mark, first.serial - 1));
      });
    });
  }

  /** Returns a handler that resolves only after the wait for its writes. */
  wrap<A extends unknown[], R>(handler: (...args: A) => Promise<R>): (...args: A) => Promise<R> {
    return async (...args) => {
      const mark = this.mark();
      const result = await handler(...args);
      await this.wait(mark);
      return result;
    };
  }

  private note({ account, journal }: Applied): void {
    if (journal === undefined) return;
    const write = { ...journal, serial: ++this.serial, account, atMs: this.deps.clock.monotonic() };
    if (this.staysPending(write, this.partners?.progress() ?? [])) this.pending.push(write);
  }

  private review(): void {
    const before = this.pending.length;
    if (before === 0) return;
    const partners = this.partners?.progress() ?? [];
    this.pending = this.pending.filter((write) => this.staysPending(write, partners));
    if (this.pending.length < before) this.changes.tell();
  }

  private staysPending(write: Write, partners: readonly LogPartner[]): boolean {
    const state = confirmationOf(write, this.permitted(write.account, partners));
    if (state === 'confirmed') return false;
    const isRecent = this.deps.clock.monotonic() - write.atMs < PENDING_MS_MAX;
    if (state === 'pending' && isRecent && this.options.waitMs > 0) return true;
    this.lastUnconfirmed = Math.max(this.lastUnconfirmed, write.serial);
    return false;
  }

  private permitted(account: string, partners: readonly LogPartner[]): LogPartner[] {
    return (this.partners?.progressOf?.(account, partners) ?? partners).filter(({ peer }) =>
      this.deps.mayPlace(account, peer),
    );
  }
}
