/** Synchronises this node's tombstones with the coordinator, and reports the local progress of each erasure. */
import type { z } from 'zod';
import {
  ACCOUNT_TOMBSTONES_PAGE_MAX,
  accountErasureErrors,
  type BackupsSurvivingErasure,
  coordinatorAccountErasureCalls,
  type ErasureKeptFiles,
  type HolderAccountErasureStatus,
} from '../../protocol/calls/erasure.js';
import type { AccountErasureSyncDigest } from '../../protocol/calls/register.js';
import type { ErasedAccountBlobList } from '../../protocol/erasure/erased-files.js';
import { ERASURE_RETRY_BACKOFF } from '../../protocol/erasure/eraser.js';
import type { AccountErasureState, AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, throwIfUnexpected } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import { signErasureOrder, verifyAccountTombstone } from '../../protocol/trust/erasure.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { callPeer, type RpcMethodDefinition } from '../../protocol/wire/rpc.js';
import type { AccountErasureAuthority } from '../network/erasure/authority.js';

export interface AccountErasureSyncClientDeps {
  host: Pick<P2pHost, 'openStream' | 'isConnected'>;
  coordinator: string;
  signer: Signer;
  tombstones: AccountTombstoneStore;
  files: Pick<ErasedAccountBlobList, 'pages'>;
  /** Returns the repository's store id, if the repository has everything that this node wrote up to `time`. */
  storeWithLogUntil: (time: number) => Promise<string | undefined>;
  /**
   * Whether erasure confirmations are paused. A draining node sends files to others, so their erasures must not finish
   * before it has left.
   */
  isPaused: () => boolean;
  untouched: () => BackupsSurvivingErasure;
  /** Called when an erasure has progressed at some holder. */
  onProgress: () => void;
  clock: Clock;
  log: Logger;
}

export class AccountErasureSyncClient implements AccountErasureAuthority, LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  /**
   * The coordinator's latest erasure summary. Undefined before the first registration, or if the coordinator is too
   * old.
   */
  private news: AccountErasureSyncDigest | undefined;
  /**
   * By account, the erasure stage reported to the coordinator since this node last registered. A restored coordinator
   * may have lost earlier reports.
   */
  private confirmed = new Map<string, Pick<AccountErasureState, 'round' | 'stage'>>();
  private changedAt = 0;
  private rounds = 0;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: AccountErasureSyncClientDeps) {
    this.background = new BackgroundTasks(deps);
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { tombstones, clock, log } = this.deps;
    this.unsubscribe = tombstones.onChange(() => {
      this.changedAt = clock.now();
      this.wake();
    });
    this.background.repeat('confirm erasures', {
      clock,
      wakeup: this.wakeup,
      pass: async () => {
        try {
          await this.exchangeTombstones();
          if (await this.confirm()) return 'idle';
        } catch (error) {
          throwIfUnexpected([error]);
          log.info({ reason: describeError(error) }, 'failed to synchronise erasures with the coordinator; will retry');
        }
        return getExponentialDelayMs(this.rounds++, ERASURE_RETRY_BACKOFF);
      },
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  /**
   * Exchanges tombstones after a registration. Must finish before accounts are reconciled with the directory, so that
   * no erased account is revived.
   */
  async onWelcome(news: AccountErasureSyncDigest | undefined): Promise<void> {
    this.news = news;
    this.confirmed = new Map();
    await this.exchangeTombstones();
    this.wake();
  }

  onNews(news: AccountErasureSyncDigest): void {
    if (news.digest === this.news?.digest && news.progress === this.news.progress) return;
    this.news = news;
    this.wake();
    this.deps.onProgress();
  }

  check(account: string): Promise<{ libraries: number; entries: number }> {
    return this.callCoordinator(coordinatorAccountErasureCalls.check, { account });
  }

  async order(account: string): Promise<void> {
    const { signer, tombstones, coordinator } = this.deps;
    const { tombstone } = await this.callCoordinator(coordinatorAccountErasureCalls.order, {
      order: signErasureOrder(signer, account),
    });
    await tombstones.add([verifyAccountTombstone(tombstone, coordinator)]);
  }

  async unsharedFiles(account: string, after: string | undefined): Promise<string[] | null> {
    // Until this node has reported its erasure progress, the coordinator's list of the erased account's files may lack
    // those that only this node knew of.
    if (!this.confirmed.has(account)) return null;
    return (await this.callCoordinator(coordinatorAccountErasureCalls.files, { account, after })).blobs;
  }

  async holders(account: string): Promise<HolderAccountErasureStatus[]> {
    const all: HolderAccountErasureStatus[] = [];
    for (;;) {
      const { holders } = await this.callCoordinator(coordinatorAccountErasureCalls.holders, {
        account,
        offset: all.length,
      });
      if (holders.length === 0) return all;
      all.push(...holders);
    }
  }

  countKeptFiles(account: string): Promise<ErasureKeptFiles> {
    return this.callCoordinator(coordinatorAccountErasureCalls.keptFiles, { account });
  }

  private wake(): void {
    this.rounds = 0;
    this.wakeup.wake();
  }

  private async exchangeTombstones(): Promise<void> {
    const { tombstones, coordinator } = this.deps;
    if (this.news === undefined || this.news.digest === tombstones.digest) return;
    const localOnly = new Map(tombstones.countersigned().map((one) => [one.token, one]));
    let after: string | undefined;
    do {
      const { tombstones: tokens } = await this.callCoordinator(coordinatorAccountErasureCalls.list, { after });
      const page = tokens.map((token) => localOnly.get(token) ?? verifyAccountTombstone(token, coordinator));
      await tombstones.add(page);
      for (const token of tokens) localOnly.delete(token);
      after = page.at(-1)?.account;
    } while (after !== undefined);
    const lost = [...localOnly.keys()];
    while (lost.length > 0)
      await this.callCoordinator(coordinatorAccountErasureCalls.restore, {
        tombstones: lost.splice(0, ACCOUNT_TOMBSTONES_PAGE_MAX),
      });
  }

  /** Reports the pending erasure progress to the coordinator. Returns false if it must be retried. */
  private async confirm(): Promise<boolean> {
    const { tombstones, files, storeWithLogUntil, isPaused, untouched, onProgress } = this.deps;
    const { confirmed } = this;
    const due = tombstones.countersigned().flatMap(({ account, round, stage }) => {
      const last = confirmed.get(account);
      const isKnown = last?.round === round && last.stage === stage;
      return stage === 'ordered' || isKnown ? [] : [{ account, round, stage, hadFiles: false }];
    });
    if (this.news === undefined || due.length === 0) return true;
    const repositoryStore = await storeWithLogUntil(this.changedAt);
    if (repositoryStore === undefined || isPaused()) return false;
    while (due.length > 0) {
      const accounts = due.splice(0, ACCOUNT_TOMBSTONES_PAGE_MAX);
      for (const one of accounts) {
        for await (const blobs of files.pages(one.account)) {
          await this.callCoordinator(coordinatorAccountErasureCalls.addFiles, { account: one.account, blobs });
          one.hadFiles = true;
        }
      }
      await this.callCoordinator(coordinatorAccountErasureCalls.confirm, {
        accounts,
        repositoryStore,
        untouched: untouched(),
      });
      for (const one of accounts) confirmed.set(one.account, one);
    }
    onProgress();
    return true;
  }

  private async callCoordinator<Req extends z.ZodType, Res extends z.ZodType>(
    def: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
  ) {
    const { host, coordinator } = this.deps;
    if (!host.isConnected(coordinator))
      throw accountErasureErrors('no-coordinator', { reason: 'it cannot be reached' });
    if (this.news === undefined) {
      throw accountErasureErrors('no-coordinator', { reason: 'it has not admitted this node yet' });
    }
    return callPeer(host, coordinator, def, request, this.background.signal);
  }
}
