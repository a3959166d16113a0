/**
 * A repository that has lost what it had, all of it or files, gets it back from the members. It begins as another store, so that what
 * it had confirmed lapses everywhere, and homes bring their accounts again by themselves. What no home brings is fetched here:
 *
 * - logs of accounts whose home does not serve: each member is asked once whose logs it has;
 * - accounts that the directory does not know either, from those logs (reminders.ts);
 * - bytes that only such accounts need, and files that were here: every chunk is verified before it is written.
 *
 * At rest this is one comparison every few seconds. Homes come first: nobody waits for what is fetched here, so it is paced.
 */
import { z } from 'zod';
import type { BlobStore } from '../protocol/blobs/blob.js';
import type { AccountLog } from '../protocol/log/account-log.js';
import { type Clock, sleep } from '../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../protocol/runtime/errors.js';
import { Background, type Part } from '../protocol/runtime/lifecycle.js';
import type { Logger } from '../protocol/runtime/logger.js';
import { readJson, type Store } from '../protocol/runtime/store.js';
import type { Directory } from './directory.js';
import { NAMESPACES } from './namespaces.js';
import type { Registry } from './registry.js';
import type { Reminders } from './reminders.js';
import type { Terms } from './terms.js';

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

export interface RebuildDeps {
  store: Pick<Store, 'get' | 'commit'>;
  repository: { blobs: Pick<BlobStore, 'has' | 'damaged'>; accounts: Pick<AccountLog, 'needs'> };
  terms: Pick<Terms, 'storeId' | 'renewStore'>;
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
}

const KEY = 'rebuild';
const LOOK_MS = 2000;
/** What nobody had is asked for again. */
const AGAIN_MS = 60_000;
const ASKED_AT_ONCE = 4096;

const stored = z.object({
  storeId: z.string(),
  since: z.number(),
  /** Members that were asked for logs. */
  asked: z.array(z.string()),
  /** Files that were missing or bad when it was last looked. */
  damaged: z.number().int(),
  isOver: z.boolean(),
});
type Stored = z.output<typeof stored>;

export class Rebuild implements Part {
  private readonly background: Background;
  private state: Stored | undefined;
  private readonly brought = { logs: 0, files: 0, bytes: 0 };
  private left = 0;
  private nowhere = 0;

  constructor(
    private readonly deps: RebuildDeps,
    private readonly options: RebuildOptions,
  ) {
    this.background = new Background({ log: deps.log });
  }

  /** Before the first member comes: it is told of the store that this one is from now on. */
  async start(): Promise<void> {
    const { store, repository, terms, clock, log } = this.deps;
    const before = stored.optional().parse(readJson(await store.get(NAMESPACES.meta, KEY)));
    const damaged = repository.blobs.damaged().length;
    if (damaged > (before?.damaged ?? 0)) {
      log.warn({ files: damaged }, 'files of the repository are missing or damaged; they are fetched from the nodes');
      await terms.renewStore();
    }
    // A folder without this note is new, or of a version that did not write it: then nothing was lost until now.
    const state = before ?? { storeId: terms.storeId, since: clock.now(), asked: [], damaged, isOver: damaged === 0 };
    await this.save({ ...state, damaged });
    this.background.run('rebuild the repository', (signal) => this.run(signal));
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Null: there is nothing to bring back. */
  status(): RebuildStatus | null {
    if (this.state === undefined || this.state.isOver) return null;
    return { since: this.state.since, ...this.brought, filesLeft: this.left, filesNowhere: this.nowhere };
  }

  /** One file, found damaged while everything else is here. */
  async bring(blob: string, signal: AbortSignal): Promise<void> {
    const holders = await this.holdersOf([blob], signal);
    await this.deps.sources.fetch(blob, holders.get(blob) ?? [], signal);
  }

  /** Whether a member says now that it has the blob. */
  async isElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    return (await this.holdersOf([blob], signal)).has(blob);
  }

  private async run(signal: AbortSignal): Promise<void> {
    const { clock, registry, log } = this.deps;
    let lookAgainAt = 0;
    while (!signal.aborted) {
      try {
        await this.noticeNewStore();
        const now = clock.monotonic();
        const isDue = this.state?.isOver === false && now - registry.startedAtMs >= this.options.startGraceMs;
        if (isDue && ((await this.askNext(signal)) || now >= lookAgainAt)) {
          await this.bringFiles(signal);
          lookAgainAt = clock.monotonic() + AGAIN_MS;
        }
      } catch (error) {
        if (signal.aborted) return;
        log.warn({ reason: describeError(error) }, 'the repository could not be brought forward; tried again');
        lookAgainAt = clock.monotonic() + AGAIN_MS;
      }
      await sleep(clock, LOOK_MS, signal).catch(() => {});
    }
  }

  /** The coordinator began a new term: its repository is not what it was. */
  private async noticeNewStore(): Promise<void> {
    const { terms, clock } = this.deps;
    const { storeId } = terms;
    if (this.state === undefined || this.state.storeId === storeId) return;
    await this.save({ ...this.state, storeId, since: clock.now(), asked: [], isOver: false });
  }

  private async save(state: Stored): Promise<void> {
    await this.deps.store.commit([{ ns: NAMESPACES.meta, key: KEY, value: JSON.stringify(state) }]);
    this.state = state;
  }

  /** Whether a member was asked that had not been. */
  private async askNext(signal: AbortSignal): Promise<boolean> {
    let isNew = false;
    for (const peer of this.members()) {
      const { state } = this;
      if (state === undefined || state.asked.includes(peer)) continue;
      try {
        await this.bringLogs(peer, signal);
      } catch (error) {
        signal.throwIfAborted();
        // An older version does not know the question, and another may not want to answer it: neither is asked again.
        if (!isDomainError(error) || !/^(wire\/unknown-method|exchange\/not-allowed)$/.test(error.code)) throw error;
        this.deps.log.warn({ peer, reason: describeError(error) }, 'a member does not say whose logs it has');
      }
      await this.save({ ...state, asked: [...state.asked, peer] });
      isNew = true;
    }
    return isNew;
  }

  private async bringLogs(peer: string, signal: AbortSignal): Promise<void> {
    const { sources, directory, reminders, log } = this.deps;
    for await (const account of sources.accounts(peer, signal)) {
      if (this.hasHome(account)) continue;
      try {
        if ((await sources.pull(peer, account, signal)) > 0) this.brought.logs += 1;
        if (directory.homeOf(account) === undefined) await reminders.fromLog(account);
      } catch (error) {
        signal.throwIfAborted();
        if (!isDomainError(error)) throw error;
        log.warn(
          { peer, account, reason: describeError(error) },
          'the log of an account could not be brought back whole',
        );
      }
    }
  }

  private async bringFiles(signal: AbortSignal): Promise<void> {
    const wanted = await this.wanted();
    this.left = wanted.length;
    this.nowhere = 0;
    for (let at = 0; at < wanted.length; at += ASKED_AT_ONCE) {
      const some = wanted.slice(at, at + ASKED_AT_ONCE);
      const holders = await this.holdersOf(some, signal);
      for (const blob of some) {
        const peers = holders.get(blob);
        if (peers === undefined) this.nowhere += 1;
        else if (await this.bringFile(blob, peers, signal)) this.left -= 1;
      }
    }
    const { state } = this;
    const isAsked = this.members().every((peer) => state?.asked.includes(peer));
    if (this.left > 0 || !isAsked || state === undefined) return;
    await this.save({ ...state, damaged: 0, isOver: true });
    this.deps.log.info(this.brought, 'the repository has everything again that its members could give');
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

  private async holdersOf(blobs: readonly string[], signal: AbortSignal): Promise<Map<string, string[]>> {
    const holders = new Map<string, string[]>();
    for (const peer of this.members()) {
      try {
        for (const blob of await this.deps.sources.held(peer, blobs, signal)) {
          holders.set(blob, [...(holders.get(blob) ?? []), peer]);
        }
      } catch (error) {
        signal.throwIfAborted();
        this.deps.log.warn({ peer, reason: describeError(error) }, 'a member does not say which files it has');
      }
    }
    return holders;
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
      const pauseMs = (bytes * 1000) / this.options.bytesPerSecond - (clock.monotonic() - begun);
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
    const isThere = (peer: ReturnType<Registry['list']>[number]) =>
      peer.presence === 'alive' && (peer.record.state === 'serving' || peer.record.state === 'draining');
    return this.deps.registry
      .list()
      .filter(isThere)
      .map(({ record }) => record.peerId);
  }
}
