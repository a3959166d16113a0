/**
 * Delays a response until a second holder has the log entries that its request wrote
 * (docs/design/decisions/074-second-holder.md). A request waits once, at its end, for all entries that this node wrote
 * while it ran. These may include entries of other requests, which are sent in the same push. Waiting in `append`
 * instead would cost a round trip per append and slow down job dispatch.
 * A small upload also waits for its job and its files, because its record is useless without them.
 */
import { getReferencedBlobs } from '../../../protocol/account/entries.js';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { ReplicationLedger } from './ledger.js';

/** Maximum time that an unconfirmed write stays in the pending list, which limits the list's size. */
const PENDING_MS_MAX = 60_000;
/** Maximum size of an upload whose response waits for a copy of its files. Larger ones would often time out. */
const UPLOAD_BYTES_MAX = 8 * 2 ** 20;

export interface AccountLogReplicaPeer {
  peer: string;
  /** Whether the partner belongs to this node's institution. */
  isSibling: boolean;
  isResponding: boolean;
  positionOf(writer: string): number;
}

export interface LogReplicationProgressSource {
  /** Returns the log partners with their confirmed positions. Empty while replication is paused or stopped. */
  progress(): AccountLogReplicaPeer[];
  /**
   * Returns the holders of one account's log: `partners`, unless placement rules make the account replicate separately.
   */
  progressOf(account: string, partners: readonly AccountLogReplicaPeer[]): readonly AccountLogReplicaPeer[];
  onProgress(listener: () => void): () => void;
  /** Sends the starts of jobs that were held back for the next push, because a response waits for them. */
  releaseStarts?(): void;
}

interface Write {
  serial: number;
  account: string;
  writer: string;
  position: number;
  atMs: number;
  upload?: PendingUpload;
}

interface PendingUpload {
  job: string;
  /** The files of the job's outcome that no holder has confirmed. */
  uncopied: Set<BlobId>;
  /** Whether an HTTP response timed out waiting for a second holder to copy this upload. */
  isLate: boolean;
}

export interface RequestReplicationWaitScope {
  account?: string | undefined;
  /**
   * Whether the request is a read. A read can write too, such as a user's first history, but only to the caller's
   * account.
   */
  isRead?: boolean;
}

/**
 * Returns whether a second holder has confirmed a write. Nodes of the same institution count only if no other holder
 * responds.
 */
export function getWriteConfirmationState(
  { writer, position }: Pick<Write, 'writer' | 'position'>,
  partners: readonly AccountLogReplicaPeer[],
): 'confirmed' | 'pending' | 'no-holder' {
  const hasOutsider = partners.some(({ isSibling, isResponding }) => isResponding && !isSibling);
  const counted = partners.filter(({ isSibling }) => !(isSibling && hasOutsider));
  if (counted.some((partner) => partner.positionOf(writer) >= position)) return 'confirmed';
  return counted.some(({ isResponding }) => isResponding) ? 'pending' : 'no-holder';
}

export class WriteReplicationWaiter implements LifecycleService {
  private readonly changes = new Listeners();
  private readonly releases: (() => void)[] = [];
  private partners: LogReplicationProgressSource | undefined;
  private pending: Write[] = [];
  private serial = 0;
  /** The serial number of the latest write that was dropped from the pending list without a confirmation. */
  private lastUnconfirmed = 0;

  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'onApplied'>;
      ledger: Pick<ReplicationLedger, 'onChange' | 'find'>;
      mayPlace: (account: string, peer: string) => boolean;
      clock: Clock;
    },
    private readonly options: { waitMs: number },
  ) {}

  async start(): Promise<void> {
    this.releases.push(
      this.deps.log.onApplied((applied) => this.onApplied(applied)),
      this.deps.ledger.onChange(({ blobs }) => this.checkCopies(blobs)),
    );
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    this.partners = undefined;
    // Writes still in progress are no longer tracked, and must not count as confirmed.
    this.lastUnconfirmed = Number.POSITIVE_INFINITY;
    this.review();
  }

  /** Sets the log partners when the node becomes a member. A standalone node never waits. */
  use(partners: LogReplicationProgressSource): void {
    this.partners = partners;
    this.releases.push(partners.onProgress(() => this.review()));
  }

  /** Whether any responding holder may store the account's entries. Without an account, whether any holder responds. */
  isAvailable(account?: string): boolean {
    const all = this.partners?.progress() ?? [];
    return (account === undefined ? all : this.permitted(account, all)).some(({ isResponding }) => isResponding);
  }

  /**
   * Returns the current write serial number at the start of a request, so that `wait` can identify the writes made
   * since.
   */
  mark(): number {
    return this.serial;
  }

  /** Makes the request that has just submitted this upload wait for a copy of its files, if it is small. */
  noteUpload(account: string, job: string, bytes: number): void {
    this.review();
    // A timed-out upload indicates a backlog, behind which further uploads would time out too.
    if (bytes > UPLOAD_BYTES_MAX || this.pending.some(({ upload }) => upload?.isLate)) return;
    // Use an infinite journal position, which no holder can confirm, until the upload job's outcome is written and
    // supplies the real one.
    const position = Number.POSITIVE_INFINITY;
    this.add({ account, writer: '', position, upload: { job, uncopied: new Set(), isLate: false } });
  }

  /**
   * Waits for the writes since `mark`, and returns whether a second holder has them all. Never rejects. Returns
   * synchronously if nothing is pending, so that most reads are not delayed.
   */
  wait(mark: number, { account, isRead = false }: RequestReplicationWaitScope = {}): boolean | Promise<boolean> {
    const end = this.serial;
    const isAwaited = (write: Write) => {
      if (write.serial > end) return false;
      if (write.upload) return !isRead && write.serial > mark && write.account === account;
      if (isRead) return write.serial > mark && (account === undefined || write.account === account);
      // A retried request may find its change already written, so also wait for the account's earlier unconfirmed
      // writes.
      return write.serial > mark || write.account === account;
    };
    const first = this.pending.find(isAwaited);
    if (first === undefined) return this.lastUnconfirmed <= mark;
    this.partners?.releaseStarts?.();
    return new Promise((resolve) => {
      const finish = (isConfirmed: boolean) => {
        cancel();
        release();
        resolve(isConfirmed);
      };
      const cancel = this.deps.clock.after(this.options.waitMs, () => {
        for (const { upload } of this.pending.filter(isAwaited)) if (upload) upload.isLate = true;
        finish(false);
      });
      const release = this.changes.add(() => {
        if (!this.pending.some(isAwaited)) finish(this.lastUnconfirmed <= Math.min(mark, first.serial - 1));
      });
    });
  }

  /** Wraps a handler so that it resolves only after waiting for a second holder to confirm its writes. */
  wrap<A extends unknown[], R>(handler: (...args: A) => Promise<R>): (...args: A) => Promise<R> {
    return async (...args) => {
      const mark = this.mark();
      const result = await handler(...args);
      await this.wait(mark);
      return result;
    };
  }

  private onApplied({ account, journal, entries }: AccountLogEntriesAppliedEvent): void {
    if (journal === undefined) return;
    this.add({ ...journal, account });
    const ended = new Set(entries.filter(({ type }) => type === 'job.outcome').map(({ payload }) => payload.id));
    if (ended.size === 0) return;
    for (const write of this.pending) {
      if (write.upload === undefined || !ended.has(write.upload.job)) continue;
      // Collect the blobs of all entries in the commit, because an uploaded collection's elements are in entries
      // separate from the job's outcome.
      const blobs = entries.flatMap(getReferencedBlobs).map(({ blob }) => blob);
      write.upload.uncopied = new Set(blobs);
      Object.assign(write, journal);
      this.checkCopies(blobs);
    }
  }

  private checkCopies(blobs: readonly BlobId[]): void {
    if (blobs.length === 0) return;
    const uploads = this.pending.flatMap(({ upload }) => upload ?? []);
    const awaited = blobs.filter((blob) => uploads.some(({ uncopied }) => uncopied.has(blob)));
    if (awaited.length === 0) return;
    this.deps.ledger.find(awaited).then(
      (tracked) => {
        for (const [blob, { confirmations }] of tracked) {
          if (confirmations.length > 0) for (const { uncopied } of uploads) uncopied.delete(blob);
        }
        this.review();
      },
      // Ignore ledger errors: the replicator logs them, and the response's wait has a timeout.
      () => {},
    );
  }

  private add(written: Omit<Write, 'serial' | 'atMs'>): void {
    const write = { ...written, serial: ++this.serial, atMs: this.deps.clock.monotonic() };
    if (this.staysPending(write, this.partners?.progress() ?? [])) this.pending.push(write);
  }

  private review(): void {
    const before = this.pending.length;
    if (before === 0) return;
    const partners = this.partners?.progress() ?? [];
    this.pending = this.pending.filter((write) => this.staysPending(write, partners));
    if (this.pending.length < before) this.changes.tell();
  }

  private staysPending(write: Write, partners: readonly AccountLogReplicaPeer[]): boolean {
    const position = write.upload?.uncopied.size ? Number.POSITIVE_INFINITY : write.position;
    const state = getWriteConfirmationState(
      { writer: write.writer, position },
      this.permitted(write.account, partners),
    );
    if (state === 'confirmed') return false;
    const isRecent = this.deps.clock.monotonic() - write.atMs < PENDING_MS_MAX;
    if (state === 'pending' && isRecent && this.options.waitMs > 0) return true;
    this.lastUnconfirmed = Math.max(this.lastUnconfirmed, write.serial);
    return false;
  }

  private permitted(account: string, partners: readonly AccountLogReplicaPeer[]): AccountLogReplicaPeer[] {
    return (this.partners?.progressOf(account, partners) ?? partners).filter(({ peer }) =>
      this.deps.mayPlace(account, peer),
    );
  }
}
