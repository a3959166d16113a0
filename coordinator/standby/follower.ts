/**
 * The standby's main loop: connects to the active coordinator, replicates the directory and repository, and confirms
 * erasures.
 */

import type { BackupsSurvivingErasure } from '../../protocol/calls/erasure.js';
import {
  ACCOUNT_TOMBSTONES_PAGE_MAX,
  confirmedErasureStageSchema,
  coordinatorAccountErasureCalls,
} from '../../protocol/calls/erasure.js';
import { standbyErrors, standbyReplicationCalls } from '../../protocol/calls/standby.js';
import type { AccountErasureState, AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import { describeError, isExpectedFailure } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { BackoffLimits } from '../../protocol/runtime/waiting/backoff.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import type { SupervisedLoop } from '../../protocol/runtime/waiting/supervised-loop.js';
import { stripPeerIdsFromAddresses } from '../../protocol/trust/coordinator-list.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { StandbyAccountDirectoryReplica } from './directory-copy.js';
import type { StandbyAccountLogAndBlobSync } from './repository-copy.js';
import type { CoordinatorListPollDeps } from './survey.js';
import { exchangeCoordinatorLists, pollCoordinatorLists, readVotingMembers } from './survey.js';

const RETRY = { firstMs: 250, mostMs: 5000 };
const REPOSITORY_RETRY = { firstMs: 500, mostMs: 60_000 };
const ATTACH_MS = 10_000;
/** Number of consecutive connection failures between the standby's queries to members for the coordinator's address. */
const SURVEY_EVERY = 4;

export interface StandbyReplicationClientDeps extends CoordinatorListPollDeps {
  host: P2pHost;
  store: KeyValueStore;
  directory: StandbyAccountDirectoryReplica;
  repository: StandbyAccountLogAndBlobSync;
  tombstones: AccountTombstoneStore;
  /** Returns the addresses on which this machine would accept joining nodes after promotion. */
  lobby(): string[];
  untouched(): BackupsSurvivingErasure;
}

export class StandbyReplicationClient implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly problems: { directory?: string; repository?: string } = {};
  private readonly caughtUp = new Listeners();
  private isAttached = false;
  private reported = new WeakSet<AccountErasureState>();
  private hasErasureUpdates = true;
  private release: Cancel | undefined;

  constructor(private readonly deps: StandbyReplicationClientDeps) {
    this.background = new BackgroundTasks(deps);
  }

  get problem(): string | null {
    return this.problems.directory ?? this.problems.repository ?? null;
  }

  async start(): Promise<void> {
    this.release = this.deps.tombstones.onChange(() => {
      this.hasErasureUpdates = true;
    });
    this.background.repeat(
      'follow the directory',
      this.createLoop('directory', RETRY, (signal, failures) => this.followDirectory(signal, failures)),
    );
    this.background.repeat(
      'follow the repository',
      this.createLoop('repository', REPOSITORY_RETRY, async (signal) => {
        // Tombstones and placement rules must be current before any data moves.
        if (!this.isAttached) await this.caughtUp.next(signal);
        await this.deps.repository.advance(signal);
      }),
    );
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  /** An unreachable active coordinator is expected, and is reported as the standby's `problem` instead. */
  private createLoop(
    copy: 'directory' | 'repository',
    retry: BackoffLimits,
    step: (signal: AbortSignal, failures: number) => Promise<void>,
  ): SupervisedLoop {
    const { clock, log } = this.deps;
    let failures = 0;
    return {
      clock,
      retryMs: (count) => getExponentialDelayMs(count - 1, retry),
      pass: async (signal) => {
        try {
          await step(signal, failures);
          failures = 0;
          this.problems[copy] = undefined;
          return 'again';
        } catch (error) {
          signal.throwIfAborted();
          const reason = describeError(error);
          const isNew = reason !== this.problems[copy];
          this.problems[copy] = reason;
          const delayMs = getExponentialDelayMs(failures++, retry);
          if (!isExpectedFailure(error)) throw error;
          if (isNew) log.warn({ copy, reason }, 'standby replication failed');
          return delayMs;
        }
      },
    };
  }

  private async followDirectory(signal: AbortSignal, failures: number): Promise<void> {
    const { host, key, store, directory, clock } = this.deps;
    if (failures > 0 && failures % SURVEY_EVERY === 0)
      await pollCoordinatorLists(this.deps, await readVotingMembers(store), signal);
    try {
      if (!this.isAttached) await runWithTimeout(clock, ATTACH_MS, signal, (limit) => this.attach(limit));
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
    await exchangeCoordinatorLists(host, key.peerId, seat, signal);
    const where = {
      addresses: stripPeerIdsFromAddresses(host.addresses()),
      lobby: stripPeerIdsFromAddresses(this.deps.lobby()),
    };
    await callPeer(host, key.peerId, standbyReplicationCalls.attach, { machine: seat.machine, ...where }, signal);
    this.reported = new WeakSet();
    this.hasErasureUpdates = true;
  }

  private async reportErasures(signal: AbortSignal): Promise<void> {
    const { host, key, tombstones, untouched } = this.deps;
    this.hasErasureUpdates = false;
    for (const stage of confirmedErasureStageSchema.options) {
      const due = tombstones.at(stage).filter((erasure) => !this.reported.has(erasure));
      while (due.length > 0) {
        const page = due.splice(0, ACCOUNT_TOMBSTONES_PAGE_MAX);
        const accounts = page.map(({ account, round }) => ({ account, round, stage, hadFiles: false }));
        await callPeer(
          host,
          key.peerId,
          coordinatorAccountErasureCalls.confirm,
          { accounts, repositoryStore: '', untouched: untouched() },
          signal,
        );
        for (const erasure of page) this.reported.add(erasure);
      }
    }
  }
}
