/**
 * Knows the repository's gaps: the files that its logs reference and its store lacks. It scans all references at the
 * start, after a loss and daily, and follows new references and arriving files in between.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { BlobUseReader } from '../../protocol/log/blob-uses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';

export interface RepositoryGap {
  readonly blob: string;
  /** The monotonic time of its latest reference, or of the scan that found it. */
  noticedAt: number;
  /** The accounts that need the file. Empty until its latest reference has been read. */
  accounts: readonly string[];
  size: number | undefined;
}

export interface RepositoryGapIndexDeps {
  repository: {
    blobs: Pick<BlobStore, 'has' | 'onAdded' | 'damaged' | 'comparison'>;
    accounts: Pick<AccountLog, 'needs'>;
  };
  uses: Pick<BlobUseReader, 'of' | 'listFiles'>;
  /** Whether the account's files belong in the repository: it is neither local-only nor erased. */
  isStored: (account: string) => boolean;
  /** Changes when any file may have become a gap without notice. */
  generation: () => string;
  clock: Clock;
  log: Logger;
}

const POLL_MS = 2000;
/** A reference is announced before it is saved. After this time, its write is assumed to have failed. */
const SAVE_MS_MAX = 60_000;
/** Number of known gaps whose references are read again in each pass, to notice purges. */
const RECHECKS_PER_PASS = 200;
/** While not all gaps fit in memory, scans pause for this multiple of their duration. */
const SCAN_PAUSE_FACTOR = 20;

export class RepositoryGapIndex implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly releases: (() => void)[] = [];
  /** The least recently checked comes first. */
  private readonly gaps = new Map<string, RepositoryGap>();
  private bytes = 0;
  /** Number of further gaps, which did not fit in memory. */
  private unlisted = 0;
  /** The next scan lists the gaps after this id, so that those which cannot be filled do not hide the others. */
  private listedUntil = '';
  private scanned: { generation: string; endedAt: number; tookMs: number } | undefined;
  private damaged: ReadonlySet<string> = new Set();

  constructor(
    private readonly deps: RepositoryGapIndexDeps,
    private readonly options = { listedMax: 100_000 },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { repository, clock } = this.deps;
    this.releases.push(
      repository.blobs.onAdded(({ blob }) => this.remove(blob)),
      repository.accounts.needs.onNeeded((blobs) => {
        for (const blob of blobs) this.notice(blob);
      }),
    );
    this.background.repeat("count the repository's missing files", {
      clock,
      pass: (signal) => this.update(signal).then(() => POLL_MS),
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** Whether `count` includes every gap. Until the store has compared its records, a lost file seems to be present. */
  get isCounted(): boolean {
    const { generation, repository } = this.deps;
    return this.scanned?.generation === generation() && !repository.blobs.comparison?.().isUnderWay;
  }

  /** The bytes of unlisted gaps are estimated from the listed ones, which are a random sample. */
  count(): { files: number; bytes: number } {
    const files = this.gaps.size + this.unlisted;
    return { files, bytes: Math.round(this.bytes * (files / Math.max(1, this.gaps.size))) };
  }

  list(): Iterable<RepositoryGap> {
    return this.gaps.values();
  }

  /** Whether the file belongs in the repository, according to the logs as they are now. */
  async isWanted(blob: string): Promise<boolean> {
    return [...(await this.deps.repository.accounts.needs.of(blob)).neededBy].some(this.deps.isStored);
  }

  private async update(signal: AbortSignal): Promise<void> {
    const damaged = new Set(this.deps.repository.blobs.damaged().map(({ id }) => id));
    for (const blob of damaged) {
      signal.throwIfAborted();
      if (!this.damaged.has(blob) && (await this.isWanted(blob))) this.notice(blob);
    }
    this.damaged = damaged;
    if (this.isScanDue()) await this.scan(signal);
    else await this.checkDue(signal);
  }

  private isScanDue(): boolean {
    const { scanned } = this;
    if (scanned?.generation !== this.deps.generation()) return true;
    const pauseMs = this.unlisted > 0 ? Math.max(SAVE_MS_MAX, scanned.tookMs * SCAN_PAUSE_FACTOR) : DAY_MS;
    return this.deps.clock.monotonic() - scanned.endedAt >= pauseMs;
  }

  private async scan(signal: AbortSignal): Promise<void> {
    const { repository, isStored, clock } = this.deps;
    const [generation, begunAt, unlistedBefore] = [this.deps.generation(), clock.monotonic(), this.unlisted];
    const slices = new EventLoopYielder('counting missing files');
    const found = new Set<string>();
    let skipped = 0;
    for await (const { blob, neededBy } of repository.accounts.needs.all()) {
      signal.throwIfAborted();
      if (slices.isDue()) await slices.pause();
      if (repository.blobs.has(blob) || ![...neededBy].some(isStored)) continue;
      if (blob > this.listedUntil && found.size < this.options.listedMax) found.add(blob);
      else skipped += 1;
    }
    for (const { blob, noticedAt, accounts } of this.gaps.values()) {
      if (!found.has(blob) && accounts.length > 0 && noticedAt < begunAt) this.remove(blob);
    }
    this.unlisted += skipped - unlistedBefore;
    for (const blob of found) if (!this.gaps.has(blob)) this.add(blob);
    this.listedUntil = skipped > 0 && found.size === this.options.listedMax ? ([...found].at(-1) ?? '') : '';
    await this.checkDue(signal);
    this.scanned = { generation, endedAt: clock.monotonic(), tookMs: clock.monotonic() - begunAt };
  }

  private async checkDue(signal: AbortSignal): Promise<void> {
    const due = [...this.gaps.values()].filter(({ accounts }, at) => at < RECHECKS_PER_PASS || accounts.length === 0);
    for (const gap of due) {
      signal.throwIfAborted();
      if (this.gaps.has(gap.blob)) await this.check(gap);
    }
  }

  private async check(gap: RepositoryGap): Promise<void> {
    const { repository, isStored, clock } = this.deps;
    const { blob } = gap;
    const { neededBy } = await repository.accounts.needs.of(blob);
    const accounts = [...neededBy].filter(isStored);
    const mayBeUnsaved = gap.accounts.length === 0 && clock.monotonic() - gap.noticedAt < SAVE_MS_MAX;
    if (repository.blobs.has(blob) || (accounts.length === 0 && !mayBeUnsaved)) return this.remove(blob);
    gap.accounts = accounts;
    if (this.gaps.delete(blob)) this.gaps.set(blob, gap);
    if (gap.size === undefined) await this.readSizes(blob);
  }

  /** Reads one record, and notes the sizes of all its files, of which it may have thousands. */
  private async readSizes(blob: string): Promise<void> {
    const [use] = (await this.deps.uses.of(blob)).current;
    for (const file of use === undefined ? [] : this.deps.uses.listFiles(use)) {
      const gap = this.gaps.get(file.blob);
      if (gap === undefined || gap.size !== undefined) continue;
      gap.size = file.size ?? 0;
      this.bytes += gap.size;
    }
  }

  private notice(blob: string): void {
    const gap = this.gaps.get(blob);
    if (gap !== undefined) Object.assign(gap, { noticedAt: this.deps.clock.monotonic(), accounts: [] });
    else if (!this.deps.repository.blobs.has(blob)) this.add(blob);
  }

  private add(blob: string): void {
    if (this.gaps.size >= this.options.listedMax) this.unlisted += 1;
    else this.gaps.set(blob, { blob, noticedAt: this.deps.clock.monotonic(), accounts: [], size: undefined });
  }

  private remove(blob: string): void {
    this.bytes -= this.gaps.get(blob)?.size ?? 0;
    this.gaps.delete(blob);
  }
}
