/**
 * Finds out why a file cannot be fetched, and tracks the lost and unavailable files of this node's accounts. The state
 * is in memory: such a file has no confirmation that counts, so after a restart the census finds it again.
 * No verdict is final,
 * because a restored node or an upload of the same content brings the file back.
 */
import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import { explainFetchFailure, fetchFailureErrors } from '../../../protocol/blobs/fetch-failure.js';
import { toBlobSuffix } from '../../../protocol/log/blob-size-total.js';
import type { DataPlace } from '../../../protocol/risk/holding.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, getErrorMessage } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { type FileSearchDeps, type FileWhereabouts, type PossibleFileHolders, searchForFiles } from './file-search.js';
import type { BlobTrackedForReplication, ReplicationLedger } from './ledger.js';
import { type MissingFile, type MissingFileGroup, MissingFileTally, type MissingFileUse } from './missing-tally.js';

export const FILE_SEARCH_BATCH_SIZE = 4096;
/** Maximum number of files in each of the tracker's collections. `doctor` counts lost files beyond it. */
const TRACKED_MAX = 200_000;
/** How long the result of a search answers further failures to fetch the same file. */
const FRESH_MS = 5000;
/** How long a failed fetch waits for the search, before it fails with its own error. */
const VERDICT_WAIT_MS = 4000;
const SWEEP_MS = 30_000;
/** How often the holders are compared while files are unavailable, because a return or a revocation decides them. */
const HOLDER_POLL_MS = 2000;
const SEARCH_AGAIN_MS = 10 * 60_000;
/** Delay of `recheckSoon`, by which this node's entries have reached the repository and no holder erases any more. */
const RECHECK_DELAY_MS = 15_000;
const NAMED_MAX = 3;
const NOWHERE: DataPlace = { is: 'nowhere' };

export interface MissingFileTrackerDeps {
  blobs: Pick<BlobStore, 'has' | 'damaged' | 'listDamaged' | 'onAdded' | 'checkFiles'>;
  ledger: FileSearchDeps['ledger'] & Pick<ReplicationLedger, 'onChange'>;
  holders: () => PossibleFileHolders;
  /** Whether an account that this node serves needs the blob. */
  isNeeded(blob: BlobId): Promise<boolean>;
  /** Lists those accounts. */
  listUses(blob: BlobId): Promise<MissingFileUse[]>;
  /** Lists the PeerIds of the nodes that have written the account's log. */
  listWriters(account: string): Promise<readonly string[]>;
  /** Returns another node's name as it stands in a sentence. */
  describeNode(name: string): string;
  clock: Clock;
  logger: Logger;
}

export class MissingFileTracker implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly searched = new Listeners();
  private readonly suspects = new Set<BlobId>();
  /** The blobs of `recheckSoon`, with the time at which each becomes a suspect. */
  private readonly doubted = new Map<BlobId, number>();
  private readonly verdicts = new Map<BlobId, { found: FileWhereabouts; at: number }>();
  /** The lost and the unavailable files that this node's accounts need. */
  private readonly missing = new MissingFileTally();
  /** The holders and their reachability when they were last compared. */
  private holderState = '';
  private suffixes: ReadonlySet<string> | undefined;
  private sweptAt = Number.NEGATIVE_INFINITY;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: MissingFileTrackerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { blobs, ledger, clock } = this.deps;
    this.releases.push(
      blobs.onAdded(({ blob }) => this.forget(blob)),
      ledger.onChange((change) => {
        for (const blob of change.blobs) if (this.missing.get(blob)) this.queue(blob);
      }),
    );
    this.background.repeat('search for missing files', {
      clock,
      wakeup: this.wakeup,
      pass: (signal) => this.searchDue(signal),
    });
    this.background.repeat('list all damaged files', {
      clock,
      firstDelayMs: SEARCH_AGAIN_MS,
      pass: (signal) => this.queueAllDamaged(signal).then(() => SEARCH_AGAIN_MS),
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  isLost(blob: BlobId): boolean {
    return this.placeOf(blob)?.is === 'nowhere';
  }

  /** Returns where a file is that no responding holder has, or undefined for any other file. */
  placeOf(blob: BlobId): DataPlace | undefined {
    return this.missing.get(blob)?.place;
  }

  /** Lists the missing files of one account or of all, by place. */
  listMissing(account?: string): MissingFileGroup[] {
    return this.missing.list(account);
  }

  *listFiles(): Generator<{ blob: BlobId; isLost: boolean; uses: readonly MissingFileUse[] }> {
    for (const [blob, { place, uses }] of this.missing.entries()) yield { blob, isLost: place.is === 'nowhere', uses };
  }

  get isSearching(): boolean {
    return this.suspects.size > 0;
  }

  /** Returns the id suffixes of the lost files. The set is the same object until they change. */
  lostSuffixes(): ReadonlySet<string> {
    this.suffixes ??= new Set(this.listBlobs(true).map(toBlobSuffix));
    return this.suffixes;
  }

  countLost(): { objects: number; bytes: number } {
    const lost = this.missing.list().find(({ place }) => place.is === 'nowhere');
    return { objects: lost?.files.size ?? 0, bytes: lost?.bytes ?? 0 };
  }

  /** Schedules a search for a blob that could not be fetched, unless one has just ended. */
  suspect(blob: BlobId): void {
    const at = this.verdicts.get(blob)?.at ?? Number.NEGATIVE_INFINITY;
    if (this.deps.clock.monotonic() - at >= FRESH_MS) this.queue(blob);
  }

  /** Schedules a check of the blobs' confirmed copies, some of which may be deleted about now. */
  recheckSoon(blobs: readonly BlobId[]): void {
    const at = this.deps.clock.monotonic() + RECHECK_DELAY_MS;
    for (const blob of blobs) if (this.doubted.size < TRACKED_MAX) this.doubted.set(blob, at);
  }

  /**
   * Runs `fetch` for a user or a job. If it fails, searches all holders, and runs it again `from` one that has the blob.
   * @throws `fetch/lost`, `fetch/not-sent`, or the error of `fetch` if that names the cause or the search takes too long
   */
  async bring(blob: BlobId, signal: AbortSignal, fetch: (from?: string) => Promise<void>): Promise<void> {
    try {
      await fetch();
    } catch (cause) {
      this.throwIfLocal(blob, signal, cause);
      const found = await this.locate(blob, signal);
      if (this.deps.blobs.has(blob)) return;
      if (found === undefined) throw cause;
      if (found.is === 'lost') throw fetchFailureErrors('lost', { blob }, { cause });
      if (found.is === 'unknown') {
        const reason = `no node that responds has a copy, and there is no response from ${formatNames(found.silent)}`;
        throw fetchFailureErrors('not-sent', { blob, reason }, { cause });
      }
      await fetch(found.by[0]?.peer).catch((again: unknown) => {
        this.throwIfLocal(blob, signal, again);
        const names = formatNames(found.by.map(({ name }) => name));
        const reason = getErrorMessage(again).includes('blobs/not-allowed')
          ? `placement rules keep ${names} from sending the file to this node`
          : `the transfer of the file from ${names} failed`;
        throw fetchFailureErrors('not-sent', { blob, reason }, { cause: again });
      });
    }
  }

  /** Returns those of the blobs that a responding holder has. Each query has its own deadline. */
  async findHeld(blobs: readonly BlobId[]): Promise<Set<BlobId>> {
    const held = new Set<BlobId>();
    for (let first = 0; first < blobs.length; first += FILE_SEARCH_BATCH_SIZE) {
      const found = await this.search(blobs.slice(first, first + FILE_SEARCH_BATCH_SIZE), this.background.signal);
      for (const [blob, { is }] of found) if (is === 'held') held.add(blob);
    }
    return held;
  }

  /** Searches for up to `FILE_SEARCH_BATCH_SIZE` blobs now, and records the results. */
  async search(some: readonly BlobId[], signal: AbortSignal): Promise<Map<BlobId, FileWhereabouts>> {
    const { blobs, ledger, holders, isNeeded, listUses, clock, logger } = this.deps;
    await blobs.checkFiles?.(some);
    const possible = holders();
    const results = await searchForFiles({ holders: possible, ledger, clock }, some, signal);
    const tracked = await ledger.find(some.filter((blob) => results.get(blob)?.is !== 'held'));
    const before = this.countLost().objects;
    const findPlace = this.createPlaceFinder(possible);
    for (const [blob, found] of results) {
      // A lost file stays lost while a holder is silent, or its state would follow every restart in the network.
      const verdict: FileWhereabouts = found.is === 'unknown' && this.isLost(blob) ? { is: 'lost' } : found;
      let file: MissingFile | undefined;
      if (verdict.is !== 'held' && (await isNeeded(blob))) {
        const uses = await listUses(blob);
        const place = verdict.is === 'lost' ? NOWHERE : await findPlace(verdict.silent, tracked.get(blob), uses);
        file = { size: tracked.get(blob)?.size ?? 0, place, uses };
      }
      this.verdicts.delete(blob);
      const isTracked = !blobs.has(blob) && this.verdicts.size < TRACKED_MAX;
      if (isTracked) this.verdicts.set(blob, { found: verdict, at: clock.monotonic() });
      this.setMissing(blob, isTracked ? file : undefined);
      if (blobs.has(blob)) results.delete(blob);
      else results.set(blob, verdict);
    }
    const files = this.countLost().objects;
    if (files > before) logger.error({ files }, 'files are lost; `galaxy-node doctor` lists their datasets');
    return results;
  }

  /**
   * Returns a function that decides which unreachable holder has a missing file: one that has confirmed the file, or
   * else the only unreachable former home of its accounts. If neither exists, the result names all unreachable holders.
   */
  private createPlaceFinder(holders: PossibleFileHolders) {
    const { listWriters, describeNode } = this.deps;
    const names = new Map(holders.list().map(({ peer, name }) => [peer, name]));
    const writers = new Map<string, readonly string[]>();
    return async (
      silent: readonly string[],
      tracked: BlobTrackedForReplication | undefined,
      uses: readonly MissingFileUse[],
    ): Promise<DataPlace> => {
      const listSilent = (peers: readonly string[]) =>
        silent.filter((name) => peers.some((one) => names.get(one) === name));
      for (const { account } of uses) if (!writers.has(account)) writers.set(account, await listWriters(account));
      const confirmed = listSilent((tracked?.confirmations ?? []).map(({ peer }) => peer));
      const likely =
        confirmed.length > 0 ? confirmed : listSilent(uses.flatMap(({ account }) => writers.get(account) ?? []));
      const [node] = likely;
      if (node !== undefined && (confirmed.length > 0 || likely.length === 1))
        return { is: 'down', node: describeNode(node) };
      return { is: 'unfound', node: formatNames(silent.map(describeNode)) };
    };
  }

  /** Rethrows the error of a fetch if the holders are not its cause. */
  private throwIfLocal(blob: BlobId, signal: AbortSignal, error: unknown): void {
    const failure = explainFetchFailure(error);
    if (failure?.is === 'no-space')
      this.deps.logger.warn({ blob, reason: describeError(error) }, 'no space for a file that a user needs');
    if (signal.aborted || failure !== undefined) throw error;
  }

  private async locate(blob: BlobId, signal: AbortSignal): Promise<FileWhereabouts | undefined> {
    this.suspect(blob);
    const isSearched = async (limit: AbortSignal) => {
      while (this.suspects.has(blob)) await this.searched.next(limit);
    };
    await runWithTimeout(this.deps.clock, VERDICT_WAIT_MS, signal, isSearched).catch(() => signal.throwIfAborted());
    return this.verdicts.get(blob)?.found;
  }

  private queue(blob: BlobId): void {
    if (this.suspects.size < TRACKED_MAX) this.suspects.add(blob);
    this.wakeup.wake();
  }

  private forget(blob: BlobId): void {
    this.setMissing(blob, undefined);
    this.verdicts.delete(blob);
  }

  private setMissing(blob: BlobId, file: MissingFile | undefined): void {
    if (this.isLost(blob) !== (file?.place.is === 'nowhere')) this.suffixes = undefined;
    this.missing.set(blob, file);
  }

  private listBlobs(areLost: boolean): BlobId[] {
    return [...this.missing.entries()].flatMap(([blob]) => (this.isLost(blob) === areLost ? blob : []));
  }

  /** Queues the unavailable files again if the holders have changed. Returns whether there are any. */
  private watchHolders(): boolean {
    if (this.missing.list().every(({ place }) => place.is === 'nowhere')) {
      this.holderState = '';
      return false;
    }
    const state = JSON.stringify(this.deps.holders().list());
    if (state !== this.holderState) for (const blob of this.listBlobs(false)) this.queue(blob);
    this.holderState = state;
    return true;
  }

  private async searchDue(signal: AbortSignal): Promise<NextPass> {
    if (this.deps.clock.monotonic() - this.sweptAt >= SWEEP_MS) await this.sweep();
    const hasUnavailable = this.watchHolders();
    const batch: BlobId[] = [];
    for (const blob of this.suspects) if (batch.push(blob) === FILE_SEARCH_BATCH_SIZE) break;
    if (batch.length === 0) return hasUnavailable ? HOLDER_POLL_MS : SWEEP_MS;
    await this.search(batch, signal);
    for (const blob of batch) this.suspects.delete(blob);
    this.searched.tell();
    return 'again';
  }

  /** A sweep sees only the first files of a large loss. Listing them all reads the whole index, so that is rarer. */
  private async queueAllDamaged(signal: AbortSignal): Promise<void> {
    const { blobs, isNeeded } = this.deps;
    for await (const { id } of blobs.listDamaged(undefined, signal)) {
      if (signal.aborted || this.verdicts.size + this.suspects.size >= TRACKED_MAX) return;
      if (!this.verdicts.has(id) && (await isNeeded(id))) this.queue(id);
    }
  }

  /** Forgets the files that were purged or whose account has left, and queues the searches that are due. */
  private async sweep(): Promise<void> {
    const { blobs, isNeeded, listUses, clock } = this.deps;
    const now = clock.monotonic();
    for (const [blob, { at }] of [...this.verdicts]) {
      const isOld = now - at >= SEARCH_AGAIN_MS;
      const file = this.missing.get(blob);
      if (file === undefined ? isOld : blobs.has(blob) || !(await isNeeded(blob))) this.forget(blob);
      else if (isOld) this.queue(blob);
      else if (file !== undefined) {
        const uses = await listUses(blob);
        if (this.missing.get(blob) === file) this.setMissing(blob, { ...file, uses });
      }
    }
    for (const { id } of blobs.damaged()) if (!this.verdicts.has(id) && (await isNeeded(id))) this.queue(id);
    for (const [blob, at] of this.doubted) if (at <= now && this.doubted.delete(blob)) this.queue(blob);
    this.sweptAt = now;
  }
}

function formatNames(names: readonly string[]): string {
  const unique = [...new Set(names)];
  const more = unique.length > NAMED_MAX ? ` and ${unique.length - NAMED_MAX} more` : '';
  return `${unique.slice(0, NAMED_MAX).join(', ')}${more}`;
}
