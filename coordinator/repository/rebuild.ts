/**
 * A repository that has lost what it had, all of it or files, gets it back from the members. It begins as another store, so that what
 * it had confirmed lapses everywhere, and homes bring their accounts again by themselves. What no home brings is fetched here:
 *
 * - logs of accounts whose home does not serve: each member is asked whose logs it has until it has answered, however late it comes;
 * - accounts that the directory does not know either, from those logs (reminders.ts);
 * - bytes that only such accounts need, and files that were here: every chunk is verified before it is written.
 *
 * At rest this is one comparison every few seconds. Homes come first: nobody waits for what is fetched here, so it is paced.
 */
import { z } from 'zod';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { fetchMany } from '../../protocol/blobs/fetch-many.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { readJson, type Store } from '../../protocol/runtime/store/store.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import type { Directory } from '../directory/directory.js';
import type { Terms } from '../directory/terms.js';
import type { Peer } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import { NAMESPACES } from '../namespaces.js';
import { Losses, type LossesDeps } from './losses.js';
import type { Reminders } from './reminders.js';

/** Members, as those who have what the repository lacks. */
export interface Sources {
  /** Whose logs it has. */
  accounts(peer: string, signal: AbortSignal): AsyncIterable<string>;
  /** Brings what it has of an account's log and the repository lacks; resolves with the number of entries. */
  pull(peer: string, account: string, signal: AbortSignal): Promise<number>;
  held(peer: string, blobs: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>>;
  /** Resolves with its size when it is here. */
  fetch(blob: string, peers: readonly string[], signal: AbortSignal): Promise<number>;
}

export interface RebuildDeps extends Pick<LossesDeps, 'onRenewed'> {
  store: Pick<Store, 'get' | 'iterate' | 'commit'>;
  repository: { blobs: Pick<BlobStore, 'has' | 'damaged' | 'comparison'>; accounts: Pick<AccountLog, 'needs'> };
  terms: Pick<Terms, 'storeId' | 'renewStore'> & Partial<Pick<Terms, 'notice'>>;
  directory: Pick<Directory, 'homeOf'>;
  registry: Pick<Registry, 'list' | 'get' | 'startedAtMs'>;
  reminders: Pick<Reminders, 'fromLog'>;
  sources: Sources;
  clock: Clock;
  log: Logger;
}

export interface RebuildOptions {
  /** After its start the coordinator waits so long for homes to come back. */
  startGraceMs: number;
  bytesPerSecond: number;
}

/** For operators: what was brought back since `since`, and how many files are still to be fetched. */
export interface RebuildStatus {
  since: number;
  logs: number;
  files: number;
  bytes: number;
  filesLeft: number;
  /** Of these, such as no member that is there has. */
  filesNowhere: number;
  /** The cause is a recent takeover, so nothing need have been lost. */
  isTakeover?: true;
}

const KEY = 'rebuild';
const LOOK_MS = 2000;
/** What failed is tried again. */
const AGAIN_MS = 60_000;
const ASKED_AT_ONCE = 4096;
const MEMBERS_ASKED_AT_ONCE = 32;

const stored = z.object({
  storeId: z.string(),
  since: z.number(),
  /** Members that have given their logs. A rebuild is not over without one, so over with none means that nothing was ever lost. */
  asked: z.array(z.string()),
  /** Files that were missing or bad at the start. Older versions go by it; see losses.ts. */
  damaged: z.number().int(),
  isOver: z.boolean(),
});
type Stored = z.output<typeof stored>;

/** What the last search for files came to. */
interface Search {
  /** Members that were not there, and may have what nobody else had. */
  absent: string[];
  /** When it is repeated because something failed; undefined: nothing did. */
  againAtMs: number | undefined;
}

export class Rebuild implements Part {
  private readonly losses: Losses;
  private search: Search | undefined;
  /** Member → when it is asked again after a failure. */
  private readonly failed = new Map<string, number>();
  private readonly background: Background;
  private state: Stored | undefined;
  private readonly brought = { logs: 0, files: 0, bytes: 0 };
  private left = 0;
  private nowhere = 0;
  /** The fetches that run side by side share one rate. */
  private pacedUntilMs = 0;

  constructor(
    private readonly deps: RebuildDeps,
    private readonly options: RebuildOptions,
  ) {
    this.background = new Background({ log: deps.log });
    this.losses = new Losses(deps);
  }

  /** Before the first member comes: it is told of the store that this one is from now on. */
  async start(): Promise<void> {
    const { store, repository, terms, clock } = this.deps;
    const before = stored.optional().parse(readJson(await store.get(NAMESPACES.meta, KEY)));
    const damaged = repository.blobs.damaged().length;
    // A folder without this note is new, or of a version that did not write it: then nothing was lost until now.
    const state = before ?? { storeId: terms.storeId, since: clock.now(), asked: [], damaged, isOver: true };
    await this.save({ ...state, damaged });
    await this.losses.start();
    await this.noticeNewStore();
    this.background.run('rebuild the repository', (signal) => this.again(signal, () => this.step(signal)));
    this.background.run('look for lost files', (signal) => this.again(signal, () => this.losses.look()));
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Whether the member may have logs that the repository lost and has not got back. */
  awaitsLogsOf(peer: string): boolean {
    const { state } = this;
    if (state?.storeId !== this.deps.terms.storeId) return true;
    return (!state.isOver || state.asked.length > 0) && !state.asked.includes(peer);
  }

  /** Not while it only waits for members that are away. */
  get isBusy(): boolean {
    return this.state?.isOver === false && (this.search === undefined || this.search.againAtMs !== undefined);
  }

  /** Null: there is nothing to bring back. */
  status(): RebuildStatus | null {
    if (this.state === undefined || this.state.isOver) return null;
    const cause = this.deps.terms.notice?.()?.isTakeover ? ({ isTakeover: true } as const) : {};
    return { since: this.state.since, ...cause, ...this.brought, filesLeft: this.left, filesNowhere: this.nowhere };
  }

  /** One file, found damaged while everything else is here. */
  async bring(blob: string, signal: AbortSignal): Promise<void> {
    const { holders } = await this.holdersOf([blob], signal);
    await this.deps.sources.fetch(blob, holders.get(blob) ?? [], signal);
  }

  /** Whether a member says now that it has the blob. */
  async isElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    return (await this.holdersOf([blob], signal)).holders.has(blob);
  }

  private async again(signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    const { clock, log } = this.deps;
    while (!signal.aborted) {
      let pauseMs = LOOK_MS;
      try {
        await work();
      } catch (error) {
        if (signal.aborted) return;
        log.warn({ reason: describeError(error) }, 'the repository could not be brought forward; tried again');
        pauseMs = AGAIN_MS;
      }
      await sleep(clock, pauseMs, signal).catch(() => {});
    }
  }

  private async step(signal: AbortSignal): Promise<void> {
    const { clock, registry, log } = this.deps;
    await this.noticeNewStore();
    if (this.state?.isOver && this.state.asked.length === 0) return;
    if (clock.monotonic() - registry.startedAtMs < this.options.startGraceMs) return;
    await this.askMembers(signal);
    const { state } = this;
    if (state === undefined || state.isOver) return;
    if (this.search === undefined || this.isOutdated(this.search)) {
      this.search = undefined;
      this.search = await this.bringFiles(signal);
    }
    const { absent, againAtMs } = this.search;
    const isAsked = state.asked.length > 0 && !this.members().some((peer) => this.awaitsLogsOf(peer));
    if (!isAsked || (this.left > 0 && (againAtMs !== undefined || absent.length > 0))) return;
    await this.save({ ...state, damaged: this.deps.repository.blobs.damaged().length, isOver: true });
    if (this.left > 0) log.error({ files: this.left }, 'no member has these files of the repository');
    log.info(this.brought, 'the repository has everything again that its members could give');
  }

  /** A search walks through all that is needed, so it is repeated only when it can end otherwise. */
  private isOutdated({ absent, againAtMs }: Search): boolean {
    if (againAtMs !== undefined && this.deps.clock.monotonic() >= againAtMs) return true;
    const stillAbsent = new Set(this.absent());
    return this.left > 0 && absent.some((peer) => !stillAbsent.has(peer));
  }

  /** The coordinator began a new term, or files were lost: its repository is not what it was. */
  private async noticeNewStore(): Promise<void> {
    const { terms, clock } = this.deps;
    const { storeId } = terms;
    if (this.state === undefined || this.state.storeId === storeId) return;
    await this.save({ ...this.state, storeId, since: clock.now(), asked: [], isOver: false });
    this.search = undefined;
  }

  private async save(state: Stored): Promise<void> {
    await this.deps.store.commit([{ ns: NAMESPACES.meta, key: KEY, value: JSON.stringify(state) }]);
    this.state = state;
  }

  /** One that fails keeps nobody else waiting. */
  private async askMembers(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    const asked = new Set(this.state?.asked);
    for (const peer of this.members()) {
      if (asked.has(peer) || clock.monotonic() < (this.failed.get(peer) ?? 0)) continue;
      try {
        await this.bringLogs(peer, signal);
      } catch (error) {
        signal.throwIfAborted();
        log.warn({ peer, reason: describeError(error) }, 'a member does not give the logs that it has');
        // An older version does not know the question, and another may not want to answer it: neither is asked again.
        if (!isDomainError(error, 'wire/unknown-method') && !isDomainError(error, 'exchange/not-allowed')) {
          this.failed.set(peer, clock.monotonic() + AGAIN_MS);
          continue;
        }
      }
      this.failed.delete(peer);
      if (this.state !== undefined) await this.save({ ...this.state, asked: [...this.state.asked, peer] });
      this.search = undefined;
    }
  }

  /** Rejects when another try may bring more, after the logs that could be brought. */
  private async bringLogs(peer: string, signal: AbortSignal): Promise<void> {
    const { sources, registry, log } = this.deps;
    let failure: unknown;
    for await (const account of sources.accounts(peer, signal)) {
      if (this.hasHome(account)) continue;
      // A latecomer's logs may need files. Noted first, so that a crash does not lose the search for them.
      if (this.state?.isOver) await this.save({ ...this.state, isOver: false });
      try {
        await this.bringLog(peer, account, signal);
      } catch (error) {
        signal.throwIfAborted();
        if (registry.get(peer)?.presence !== 'alive') throw error;
        if (mayPass(error)) failure ??= error;
        log.warn(
          { peer, account, reason: describeError(error) },
          'the log of an account could not be brought back whole',
        );
      }
    }
    if (failure !== undefined) throw failure;
  }

  private async bringLog(peer: string, account: string, signal: AbortSignal): Promise<void> {
    const { sources, reminders } = this.deps;
    try {
      if ((await sources.pull(peer, account, signal)) > 0) {
        this.brought.logs += 1;
        this.search = undefined;
      }
    } catch (error) {
      // A segment that is refused for good does not keep the others from counting.
      if (!mayPass(error)) await reminders.fromLog(account);
      throw error;
    }
    await reminders.fromLog(account);
  }

  private async bringFiles(signal: AbortSignal): Promise<Search> {
    const absent = this.absent();
    const wanted = await this.wanted();
    let isAnswered = true;
    this.left = wanted.length;
    this.nowhere = 0;
    for (let at = 0; at < wanted.length; at += ASKED_AT_ONCE) {
      const some = wanted.slice(at, at + ASKED_AT_ONCE);
      const there = this.members();
      const { holders, answers } = await this.holdersOf(some, signal);
      isAnswered &&= answers === there.length;
      const files = some.map((blob) => ({ blob }));
      await fetchMany(files, signal, async ({ blob }, stop) => {
        const peers = holders.get(blob);
        if (peers === undefined) this.nowhere += 1;
        else if (await this.bringFile(blob, peers, stop)) this.left -= 1;
      });
    }
    const hasFailed = !isAnswered || this.left > this.nowhere;
    return {
      absent: [...new Set([...absent, ...this.absent()])],
      againAtMs: hasFailed ? this.deps.clock.monotonic() + AGAIN_MS : undefined,
    };
  }

  /** What was here, and what no home brings. */
  private async wanted(): Promise<string[]> {
    const { blobs, accounts } = this.deps.repository;
    const wanted = new Set(blobs.damaged().map(({ id }) => id));
    for await (const { blob, neededBy } of accounts.needs.all()) {
      if (!blobs.has(blob) && ![...neededBy].some((account) => this.hasHome(account))) wanted.add(blob);
    }
    return [...wanted];
  }

  private async holdersOf(
    blobs: readonly string[],
    signal: AbortSignal,
  ): Promise<{ holders: Map<string, string[]>; answers: number }> {
    const holders = new Map<string, string[]>();
    let answers = 0;
    const places = new Limit(MEMBERS_ASKED_AT_ONCE);
    const ask = async (peer: string) => {
      if (signal.aborted) return;
      try {
        for (const blob of await this.deps.sources.held(peer, blobs, signal)) {
          holders.set(blob, [...(holders.get(blob) ?? []), peer]);
        }
        answers += 1;
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.warn({ peer, reason: describeError(error) }, 'a member does not say which files it has');
      }
    };
    // Together, so that the waits for slow members do not add up, and the quickest stands first among a file's sources.
    await Promise.all(this.members().map((peer) => places.run(() => ask(peer))));
    signal.throwIfAborted();
    return { holders, answers };
  }

  private async bringFile(blob: string, peers: readonly string[], signal: AbortSignal): Promise<boolean> {
    const { repository, sources, clock, log } = this.deps;
    // Its home was faster.
    if (repository.blobs.has(blob)) return true;
    const begun = clock.monotonic();
    try {
      const bytes = await sources.fetch(blob, peers, signal);
      this.brought.files += 1;
      this.brought.bytes += bytes;
      this.pacedUntilMs = Math.max(this.pacedUntilMs, begun) + (bytes * 1000) / this.options.bytesPerSecond;
      const pauseMs = this.pacedUntilMs - clock.monotonic();
      if (pauseMs > 0) await sleep(clock, pauseMs, signal);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      log.warn({ blob, reason: describeError(error) }, 'a file could not be brought back; tried again');
      return false;
    }
  }

  private hasHome(account: string): boolean {
    const home = this.deps.directory.homeOf(account);
    return home !== undefined && this.deps.registry.get(home)?.presence === 'alive';
  }

  private members(): string[] {
    return this.deps.registry
      .list()
      .filter(isThere)
      .map(({ record }) => record.peerId);
  }

  private absent(): string[] {
    return this.deps.registry
      .list()
      .filter((peer) => !isThere(peer) && peer.record.state !== 'revoked' && peer.record.state !== 'drained')
      .map(({ record }) => record.peerId);
  }
}

function isThere({ presence, record }: Peer): boolean {
  return presence === 'alive' && (record.state === 'serving' || record.state === 'draining');
}

/** Whether the failure is one of the line or of the moment, and not of the log. */
function mayPass(error: unknown): boolean {
  if (!isDomainError(error) || error.code.startsWith('host/')) return true;
  return ['unavailable', 'timeout', 'too-many', 'internal'].includes(error.kind);
}
