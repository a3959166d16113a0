/**
 * The standby's main loop: connects to the active coordinator, replicates the directory and repository, and confirms
 * erasures.
 */

import type { UntouchedCopies } from '../../protocol/calls/erasure.js';
import { confirmedStage, erasureCalls, TOMBSTONES_PAGE_MAX } from '../../protocol/calls/erasure.js';
import { followCalls, standbyErrors } from '../../protocol/calls/standby.js';
import type { Erasure, Tombstones } from '../../protocol/erasure/tombstones.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import { sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { Background } from '../../protocol/runtime/lifecycle.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import type { PauseBounds } from '../../protocol/runtime/waiting/backoff.js';
import { pauseAfter } from '../../protocol/runtime/waiting/backoff.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { rosterAddresses } from '../../protocol/trust/roster.js';
import { call } from '../../protocol/wire/rpc.js';
import type { DirectoryCopy } from './directory-copy.js';
import type { RepositoryCopy } from './repository-copy.js';
import type { SurveyDeps } from './survey.js';
import { exchangeRosters, storedVoters, surveyRosters } from './survey.js';

const RETRY = { firstMs: 250, mostMs: 5000 };
const REPOSITORY_RETRY = { firstMs: 500, mostMs: 60_000 };
const ATTACH_MS = 10_000;
/** The standby asks the members for the coordinator's address after every this many consecutive failures. */
const SURVEY_EVERY = 4;

export interface FollowerDeps extends SurveyDeps {
  host: Host;
  store: Store;
  directory: DirectoryCopy;
  repository: RepositoryCopy;
  tombstones: Tombstones;
  /** Returns the lobby addresses that this machine would have after promotion. */
  lobby(): string[];
  untouched(): UntouchedCopies;
}

export class Follower implements Part {
  private readonly background: Background;
  private readonly problems: { directory?: string; repository?: string } = {};
  private readonly caughtUp = new Listeners();
  private isAttached = false;
  private reported = new WeakSet<Erasure>();
  private hasErasureUpdates = true;
  private release: Cancel | undefined;

  constructor(private readonly deps: FollowerDeps) {
    this.background = new Background(deps);
  }

  get problem(): string | null {
    return this.problems.directory ?? this.problems.repository ?? null;
  }

  async start(): Promise<void> {
    this.release = this.deps.tombstones.onChange(() => {
      this.hasErasureUpdates = true;
    });
    this.repeat('directory', RETRY, (signal, failures) => this.followDirectory(signal, failures));
    this.repeat('repository', REPOSITORY_RETRY, async (signal) => {
      // Tombstones and placement rules must be current before any data moves.
      if (!this.isAttached) await this.caughtUp.next(signal);
      await this.deps.repository.advance(signal);
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  private repeat(
    copy: 'directory' | 'repository',
    retry: PauseBounds,
    step: (signal: AbortSignal, failures: number) => Promise<void>,
  ): void {
    const { clock, log } = this.deps;
    this.background.run(`follow the ${copy}`, async (signal) => {
      for (let failures = 0; !signal.aborted; ) {
        try {
          await step(signal, failures);
          failures = 0;
          this.problems[copy] = undefined;
        } catch (error) {
          if (signal.aborted) return;
          const reason = describeError(error);
          if (reason !== this.problems[copy]) log.warn({ copy, reason }, 'standby replication failed');
          this.problems[copy] = reason;
          await sleep(clock, pauseAfter(failures++, retry), signal);
        }
      }
    });
  }

  private async followDirectory(signal: AbortSignal, failures: number): Promise<void> {
    const { host, key, store, directory, clock } = this.deps;
    if (failures > 0 && failures % SURVEY_EVERY === 0)
      await surveyRosters(this.deps, await storedVoters(store), signal);
    try {
      if (!this.isAttached) await within(clock, ATTACH_MS, signal, (limit) => this.attach(limit));
      await directory.advance(signal);
      this.isAttached = true;
      this.caughtUp.tell();
      if (this.hasErasureUpdates) await this.reportErasures(signal);
    } catch (error) {
      this.isAttached = false;
      // Disconnect explicitly, because a cut connection looks open for a long time.
      await host.disconnect(key.peerId);
      throw error;
    }
  }

  private async attach(signal: AbortSignal): Promise<void> {
    const { host, key, seat } = this.deps;
    if (seat.own === undefined) throw standbyErrors('not-enrolled');
    await host.connect(key.peerId, seat.partner?.addresses ?? [], signal);
    await exchangeRosters(host, key.peerId, seat, signal);
    const where = { addresses: rosterAddresses(host.addresses()), lobby: rosterAddresses(this.deps.lobby()) };
    await call(host, key.peerId, followCalls.attach, { machine: seat.machine, ...where }, signal);
    this.reported = new WeakSet();
    this.hasErasureUpdates = true;
  }

  private async reportErasures(signal: AbortSignal): Promise<void> {
    const { host, key, tombstones, untouched } = this.deps;
    this.hasErasureUpdates = false;
    for (const stage of confirmedStage.options) {
      const due = tombstones.at(stage).filter((erasure) => !this.reported.has(erasure));
      while (due.length > 0) {
        const page = due.splice(0, TOMBSTONES_PAGE_MAX);
        const accounts = page.map(({ account, round }) => ({ account, round, stage, hadFiles: false }));
        await call(
          host,
          key.peerId,
          erasureCalls.confirm,
          { accounts, repositoryStore: '', untouched: untouched() },
          signal,
        );
        for (const erasure of page) this.reported.add(erasure);
      }
    }
  }
}
