/**
 * Replicates a directory change to a second machine before it is acknowledged. That is the standby or, while it is
 * down, the members, which store an encrypted copy (a deposit) until the standby has the change.
 */

import type { EncryptedAccountDirectoryChange } from '../../protocol/calls/standby.js';
import {
  coordinatorDirectoryRowsSchema,
  offlineStandbyChangeBufferCalls,
  standbyErrors,
} from '../../protocol/calls/standby.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError, isExpectedFailure } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { parseStoredJson } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { getNodeCredentialDbKey } from '../../protocol/trust/members.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { decryptWithSignerDerivedKey, encryptWithSignerDerivedKey } from '../directory/sealing.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { type CoordinatorWriteQuorumGuard, countsTowardCoordinatorQuorum, getMajoritySize } from './authority.js';
import type { StandbyChangeFeeds } from './feed.js';
import type { CoordinatorDbRowMergeDeps, StoreRowKey } from './rows.js';
import { mergeOtherCoordinatorRows, toStandbyReplicatedRow } from './rows.js';

/**
 * How long to wait for the standby to confirm a change. Together with the fallback of storing it on members
 * (`DEPOSIT_MS`), this must fit within a directory call's deadline.
 */
const STANDBY_MS = 1500;
const DEPOSIT_MS = 4000;
const RELEASE_MS = 10_000;
const MERGED_MAX = 500_000;

export interface AccountDirectoryChangeReplicatorDeps extends CoordinatorDbRowMergeDeps {
  seat: CoordinatorRoleAndListTracker;
  authority: CoordinatorWriteQuorumGuard;
  feeds: StandbyChangeFeeds;
  host: Pick<P2pHost, 'openStream' | 'isConnected'>;
  key: Signer;
  clock: Clock;
  log: Logger;
}

export class AccountDirectoryChangeReplicator implements LifecycleService {
  /**
   * Members that have saved the current term, and have returned all directory changes that they stored for an offline
   * standby.
   */
  private readonly collected = new Set<string>();
  /**
   * Member → number of the latest directory change that it stores for the offline standby. All changes up to that
   * number are merged.
   */
  private readonly holders = new Map<string, number>();
  /** Numbers of the directory changes already fetched from members and merged. Most members store the same ones. */
  private readonly merged = new LruCache<number, true>(MERGED_MAX);
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private unsubscribe: Cancel | undefined;

  constructor(private readonly deps: AccountDirectoryChangeReplicatorDeps) {
    this.background = new BackgroundTasks(deps);
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    this.unsubscribe = this.watchVoters();
    this.background.repeat('release deposits', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      pass: async (signal) => {
        await this.release(signal);
        return this.holders.size > 0 ? RELEASE_MS : 'idle';
      },
    });
  }

  stop(): Promise<void> {
    this.unsubscribe?.();
    return this.background.stop();
  }

  /**
   * Resolves when a second machine has the current value of these rows. An `exclusive` change needs the standby or a
   * majority of members, so that any successor learns of it.
   * @throws `standby/no-second-machine`, `standby/superseded`
   */
  async secure(names: readonly StoreRowKey[], kind: 'exclusive' | 'mergeable'): Promise<void> {
    const { seat, feeds, authority } = this.deps;
    if (seat.partner === undefined) return;
    const waitMs = STANDBY_MS - (feeds.directory.lag?.ms ?? STANDBY_MS);
    if (waitMs > 0 && (await feeds.directory.isConfirmedWithin(waitMs, this.background.signal))) return;
    seat.requireActive();
    const voters = authority.voters();
    const majority = Math.max(1, getMajoritySize(voters.length));
    const peers = voters.filter(({ presence }) => presence === 'alive').map(({ record }) => record.peerId);
    const holding = await this.deposit(await this.seal(names), peers, majority);
    if (holding < (kind === 'exclusive' ? majority : 1)) throw standbyErrors('no-second-machine');
  }

  /**
   * Sends the current term to a member, and merges the directory changes that it stored while the standby was offline.
   * Resumes after an interruption.
   */
  async collect(host: Pick<P2pHost, 'openStream'>, peer: string, signal: AbortSignal): Promise<void> {
    const { seat } = this.deps;
    for (let after = this.holders.get(peer) ?? 0; ;) {
      const { deposits } = await callPeer(
        host,
        peer,
        offlineStandbyChangeBufferCalls.collect,
        { roster: seat.activeToken(), after },
        signal,
      );
      const last = deposits.at(-1)?.number ?? 0;
      if (last <= after) break;
      for (const deposit of deposits) await this.merge(deposit, peer);
      after = last;
      this.noteHolder(peer, last);
    }
    this.collected.add(peer);
    await this.checkAcceptance();
  }

  /**
   * Replicates the record of each new voting member to a second machine. A successor unaware of that member would
   * miscalculate the majority and not dial it.
   */
  private watchVoters(): Cancel {
    const { registry, authority, seat } = this.deps;
    const voters = new Set(authority.voters().map(({ record }) => record.peerId));
    return registry.onChange(({ record, presence }) => {
      const { peerId } = record;
      if (countsTowardCoordinatorQuorum(record) === voters.has(peerId)) return;
      const hasLeft = voters.delete(peerId);
      if (!hasLeft) voters.add(peerId);
      // A new member that is not connected was copied from the other coordinator machine, so its record need not be
      // replicated there.
      if (seat.partner === undefined || (!hasLeft && presence !== 'alive')) return;
      const rows = [
        { ns: COORDINATOR_STORE_NAMESPACES.members, key: getNodeCredentialDbKey(peerId) },
        { ns: COORDINATOR_STORE_NAMESPACES.peers, key: peerId },
      ];
      this.background.retry('replicate a membership change', {
        clock: this.deps.clock,
        details: { peer: peerId },
        attempt: () =>
          hasLeft
            ? this.checkAcceptance()
            : this.secure(rows, 'mergeable').catch((error: unknown) => {
                if (!isExpectedFailure(error)) throw error;
                this.deps.log.warn(
                  { peer: peerId, reason: describeError(error) },
                  'failed to replicate a new member to a second machine',
                );
              }),
      });
    });
  }

  private async checkAcceptance(): Promise<void> {
    const { seat, authority } = this.deps;
    if (seat.isTermAccepted) return;
    const voters = authority.voters();
    const accepting = voters.filter(({ record }) => this.collected.has(record.peerId));
    if (2 * accepting.length >= voters.length) await seat.note({ acceptedTerm: this.deps.counters.term });
  }

  private async seal(names: readonly StoreRowKey[]): Promise<EncryptedAccountDirectoryChange> {
    const { store, counters, key: signer } = this.deps;
    const rows = await Promise.all(
      names.map(async ({ ns, key }) => toStandbyReplicatedRow(ns, key, await store.get(ns, key))),
    );
    // Take the directory change's number from the epoch counter, because epochs increase across restarts and takeovers.
    const { number, op } = counters.nextEpoch();
    await store.commit([op]);
    return {
      number,
      sealed: encryptWithSignerDerivedKey(signer, purposeOf(number), Buffer.from(JSON.stringify(rows))),
    };
  }

  private async merge({ number, sealed }: EncryptedAccountDirectoryChange, peer: string): Promise<void> {
    if (this.merged.get(number)) return;
    const plain = decryptWithSignerDerivedKey(this.deps.key, purposeOf(number), sealed);
    if (plain === undefined)
      return this.deps.log.warn(
        { peer, number },
        'member returned a corrupt directory change that it held for the standby',
      );
    await mergeOtherCoordinatorRows(this.deps, coordinatorDirectoryRowsSchema.parse(parseStoredJson(plain)));
    this.merged.set(number, true);
  }

  /**
   * Sends an encrypted directory change to the peers. Returns how many stored it, as soon as `enough` have or all calls
   * have finished.
   */
  private deposit(deposit: EncryptedAccountDirectoryChange, peers: readonly string[], enough: number): Promise<number> {
    const { host, seat, clock, log } = this.deps;
    const request = { ...deposit, roster: seat.activeToken() };
    let holding = 0;
    return new Promise((resolve) => {
      const sent = peers.map(async (peer) => {
        try {
          await runWithTimeout(clock, DEPOSIT_MS, this.background.signal, (limit) =>
            callPeer(host, peer, offlineStandbyChangeBufferCalls.put, request, limit),
          );
          if (++holding >= enough) resolve(holding);
        } catch (error) {
          log.warn(
            { peer, reason: describeError(error) },
            'failed to store a directory change on a member for the standby',
          );
        }
        // Record the member as storing the directory change even if the call failed, because the change may still have
        // arrived.
        this.noteHolder(peer, deposit.number);
      });
      void Promise.all(sent).then(() => resolve(holding));
    });
  }

  private noteHolder(peer: string, number: number): void {
    this.holders.set(peer, Math.max(number, this.holders.get(peer) ?? 0));
    this.wakeup.wake();
  }

  private async release(signal: AbortSignal): Promise<void> {
    const { host, seat, feeds, log } = this.deps;
    const holders = [...this.holders].filter(([peer]) => host.isConnected(peer));
    if (holders.length === 0) return;
    if (seat.partner !== undefined && !(await feeds.directory.isConfirmedWithin(RELEASE_MS, signal))) return;
    const releasing = holders.map(async ([peer, through]) => {
      try {
        await callPeer(
          host,
          peer,
          offlineStandbyChangeBufferCalls.release,
          { roster: seat.activeToken(), through },
          signal,
        );
        if (this.holders.get(peer) === through) this.holders.delete(peer);
      } catch (error) {
        log.debug(
          { peer, reason: describeError(error) },
          'failed to release the directory changes held by a member; will retry',
        );
      }
    });
    await Promise.all(releasing);
  }
}

function purposeOf(deposit: number): string {
  return `seals deposit ${deposit}`;
}
