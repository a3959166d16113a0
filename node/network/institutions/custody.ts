/**
 * Decides which institutions' logs this node is responsible for replicating, as a home is for an account. Each node
 * replicates its own entries. When a node is lost, the other nodes of its institution take over its segments and the
 * files that the log needs. When an institution has no node left, the homes of its users do.
 */
import type { BlobReferencedByLogEntry } from '../../../protocol/account/kind.js';
import { listNeededBlobs } from '../../../protocol/account/records.js';
import type {
  AccountLog,
  AccountLogWriteLease,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { InstitutionRoleGroupQuotaLogs } from '../../accounts/institution/institutions.js';
import type { ReplicaHolderList } from '../replication/holders.js';

/**
 * Delay before recomputing which institution logs this node replicates, so that a burst of member and lease changes is
 * handled at once.
 */
const REVIEW_DELAY_MS = 5000;

export interface InstitutionLogReplicationTrackerDeps {
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'idOf'>;
  /** Lists the accounts whose home is this node. */
  homed: () => Iterable<string>;
  leases: Pick<HeldAccountLeases, 'current' | 'onChange'>;
  log: Pick<AccountLog, 'view' | 'onApplied'>;
  holders: Pick<ReplicaHolderList, 'onChange'>;
  nodesOf: (id: string) => readonly string[];
  isGone: (peer: string) => boolean;
  fetch: (id: string) => Promise<void>;
  answerFor: (id: string, blobs: Iterable<BlobReferencedByLogEntry>) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

/**
 * Tracks the institution logs that this node must replicate. It acts as the log replicator's lease source, so that they
 * are replicated like this node's accounts.
 */
export class InstitutionLogReplicationTracker implements AccountLogWriteLeaseSource, LifecycleService {
  private readonly inCustody = new Set<string>();
  /** The institution logs replicated by this node that have new entries whose files the ledger does not track yet. */
  private readonly grown = new Set<string>();
  /** The log ids of the institutions whose users this node has hosted since startup. */
  private readonly hosted = new Set<string>();
  /** Accounts whose institution has not been looked up yet. */
  private readonly arrived = new Set<string>();
  private readonly listeners = new Listeners<string>();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: InstitutionLogReplicationTrackerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { leases, holders, log, homed, institutions, clock } = this.deps;
    for (const account of homed()) this.arrived.add(account);
    this.releases.push(
      leases.onChange((account) => {
        this.listeners.tell(account);
        this.arrived.add(account);
        this.wakeup.wake();
      }),
      holders.onChange(() => this.wakeup.wake()),
      log.onApplied(({ account, own }) => {
        if (own || !this.inCustody.has(account)) return;
        this.grown.add(account);
        this.wakeup.wake();
      }),
    );
    this.background.repeat('replicate institution logs', {
      clock,
      wakeup: this.wakeup,
      retryMs: () => REVIEW_DELAY_MS,
      failureMessage: "failed to take over replication of an institution's log; will retry",
      pass: async (signal, { failures }) => {
        if (failures === 0) await sleep(clock, REVIEW_DELAY_MS, signal);
        this.noteArrivals();
        for (const id of new Set([institutions.id, ...this.hosted])) await this.review(id);
        return 'idle' as const;
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /**
   * Returns an account's lease, or a placeholder without a token for an institution log that this node only replicates.
   */
  current(account: string): AccountLogWriteLease | undefined {
    return this.inCustody.has(account) ? { account, epoch: 0, token: '' } : this.deps.leases.current(account);
  }

  onChange(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }

  private noteArrivals(): void {
    const { institutions, leases } = this.deps;
    for (const account of this.arrived) {
      const id = leases.current(account) && institutions.idOf(account);
      if (id !== undefined) this.hosted.add(id);
    }
    this.arrived.clear();
  }

  private async review(id: string): Promise<void> {
    const { institutions, nodesOf, isGone, fetch, answerFor, log } = this.deps;
    const nodes = nodesOf(id);
    const isDue = id === institutions.id ? nodes.some(isGone) : nodes.every(isGone);
    if (!isDue) {
      this.inCustody.delete(id);
      return;
    }
    if (!this.inCustody.has(id)) {
      await fetch(id);
      this.inCustody.add(id);
      this.grown.add(id);
      this.listeners.tell(id);
    }
    if (!this.grown.delete(id)) return;
    try {
      await answerFor(id, listNeededBlobs(await log.view(id)));
    } catch (error) {
      this.grown.add(id);
      throw error;
    }
  }
}
