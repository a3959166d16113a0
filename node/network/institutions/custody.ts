/**
 * Decides for which institutions' logs this node keeps enough copies, as a home does for an account.
 *
 * Each node replicates what it wrote itself. Once a node is gone, its siblings take over its segments and the files that the log
 * needs. When the institution has no node left, the hosts of its users do.
 */
import type { NamedBlob } from '../../../protocol/account/kind.js';
import { blobsNeededBy } from '../../../protocol/account/records.js';
import type { AccountLog, LeaseSource, WriteLease } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { Institutions } from '../../accounts/institution/institutions.js';
import type { Holders } from '../replication/holders.js';

/** Members and leases change in bursts, which are reviewed together. */
const REVIEW_DELAY_MS = 5000;

export interface CustodyDeps {
  institutions: Pick<Institutions, 'id' | 'idOf'>;
  /** The accounts that are at home here. */
  homed: () => Iterable<string>;
  leases: Pick<HeldLeases, 'current' | 'onChange'>;
  log: Pick<AccountLog, 'view' | 'onApplied'>;
  holders: Pick<Holders, 'onChange'>;
  nodesOf: (id: string) => readonly string[];
  isGone: (peer: string) => boolean;
  /** An older peer accepts a segment of an institution's log only from its writer. */
  isUpgraded: () => boolean;
  fetch: (id: string) => Promise<void>;
  answerFor: (id: string, blobs: Iterable<NamedBlob>) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

/** The log replicator uses this in place of the leases, and so treats a log in custody as an account that is at home here. */
export class Custody implements LeaseSource, Part {
  private readonly kept = new Set<string>();
  /** Logs in custody that received entries whose files are not tracked yet. */
  private readonly grown = new Set<string>();
  /** The logs of the institutions whose users have been at home here since the start. */
  private readonly hosted = new Set<string>();
  /** Accounts whose institution has not been looked up yet. */
  private readonly arrived = new Set<string>();
  private readonly listeners = new Listeners<string>();
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: CustodyDeps) {
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    const { leases, holders, log, homed } = this.deps;
    for (const account of homed()) this.arrived.add(account);
    this.releases.push(
      leases.onChange((account) => {
        this.listeners.tell(account);
        this.arrived.add(account);
        this.wakeup.wake();
      }),
      holders.onChange(() => this.wakeup.wake()),
      log.onApplied(({ account, own }) => {
        if (own || !this.kept.has(account)) return;
        this.grown.add(account);
        this.wakeup.wake();
      }),
    );
    this.background.run("keep institutions' logs", (signal) => this.run(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** The lease of a log in custody has no token, because nothing is written under it. */
  current(account: string): WriteLease | undefined {
    return this.kept.has(account) ? { account, epoch: 0, token: '' } : this.deps.leases.current(account);
  }

  onChange(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }

  private async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, institutions } = this.deps;
    while (!signal.aborted) {
      await sleep(clock, REVIEW_DELAY_MS, signal);
      try {
        this.noteArrivals();
        for (const id of new Set([institutions.id, ...this.hosted])) await this.review(id);
        await this.wakeup.wait(signal);
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ reason: describeError(error) }, "an institution's log could not be taken over; retrying");
      }
    }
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
    const { institutions, nodesOf, isGone, isUpgraded, fetch, answerFor, log } = this.deps;
    const nodes = nodesOf(id);
    const isDue = isUpgraded() && (id === institutions.id ? nodes.some(isGone) : nodes.every(isGone));
    if (!isDue) {
      this.kept.delete(id);
      return;
    }
    if (!this.kept.has(id)) {
      await fetch(id);
      this.kept.add(id);
      this.grown.add(id);
      this.listeners.tell(id);
    }
    if (!this.grown.delete(id)) return;
    try {
      await answerFor(id, blobsNeededBy(await log.view(id)));
    } catch (error) {
      this.grown.add(id);
      throw error;
    }
  }
}
