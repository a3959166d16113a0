/**
 * Erases the copies outside the institution when an account becomes local-only. The node that signed the rule contacts
 * every outside member and the repository, because any of them may have cached a shared item. It first fetches any data
 * that it lacks itself. A holder counts as clean only when a second pass finds nothing, since a transfer may have been
 * in progress.
 */
import { z } from 'zod';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import { DATA_PLACEMENT_BLOBS_PAGE_MAX } from '../../../protocol/calls/placement.js';
import { listBlobIdsInAccountLog } from '../../../protocol/erasure/log-rows.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { AccountLogTransport } from '../homes/log-collector.js';
import {
  type BlobTransferChannel,
  findHolder,
  isHolderReachable,
  type ReplicaHolderList,
} from '../replication/holders.js';

const NS = 'placement.outside';
const RETRY = { firstMs: 2000, mostMs: 60_000 };
const CONCURRENT_HOLDERS_MAX = 4;
/** Timeout for erasing an account's copies at one holder. Long, because all its files may have to be fetched first. */
const VISIT_MS = 24 * 3_600_000;

/** The stored erasure progress for one account at one peer that was a member when the account became local-only. */
const row = z.object({
  isClean: z.boolean(),
  storeId: z.string().optional(),
  sharedFiles: z.number(),
  /** The number of holders that had left without erasing their copies when this holder was last checked. */
  departures: z.number().optional(),
});
type Row = z.output<typeof row> & { problem?: string; wasVisited?: boolean };

export interface OutsideInstitutionErasureStatus {
  peerId: string;
  name: string;
  state: 'erased' | 'pending' | 'unreachable' | 'left';
  /** Number of files that the holder retains because another account has the same content. */
  sharedFiles: number;
  problem: string | null;
}

export interface OutsideInstitutionCopyEraserDeps {
  policy: DataPlacementPolicy;
  store: KeyValueStore;
  log: Pick<AccountLog, 'vector'> & {
    needs: { of(blob: string): Promise<{ neededBy: { has(account: string): boolean } }> };
  };
  holders: ReplicaHolderList;
  /** Returns the PeerIds of all current and former members, and of the repository. */
  everybody(): string[];
  describe(peer: string): { name: string; hasLeft: boolean; storeId: string | undefined };
  lane: Pick<BlobTransferChannel, 'have'> & Pick<AccountLogTransport, 'pull'>;
  fetchFrom(peer: string, blob: string, signal: AbortSignal): Promise<void>;
  evictFiles(peer: string, account: string, blobs: string[], signal: AbortSignal): Promise<{ shared: number }>;
  evictLog(peer: string, account: string, vector: Record<string, number>, signal: AbortSignal): Promise<unknown>;
  clock: Clock;
  logger: Logger;
}

export class OutsideInstitutionCopyEraser implements LifecycleService {
  private readonly accounts = new Map<string, Map<string, Row>>();
  /** Keeps the result of an earlier erasure from replacing the rows that `begin` is saving. */
  private readonly saving = new KeyedMutex();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];
  private rounds = 0;
  private isIdle = false;

  constructor(private readonly deps: OutsideInstitutionCopyEraserDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { store, holders, policy } = this.deps;
    for await (const [key, bytes] of store.iterate(NS)) {
      const [account = '', peer = ''] = key.split('/');
      this.accounts.set(
        account,
        (this.accounts.get(account) ?? new Map()).set(peer, row.parse(parseStoredJson(bytes))),
      );
    }
    this.releases.push(
      holders.onChange(() => this.isIdle && this.wake()),
      policy.rules.onChange(() => this.wake()),
    );
    this.background.repeat('erase the outside copies of local-only accounts', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      pass: async (signal) => {
        this.isIdle = false;
        for (const account of this.accounts.keys()) await this.visitAll(account, signal);
        this.isIdle = [...this.accounts.keys()].every((account) => this.due(account).length === 0);
        return this.isIdle ? 'idle' : getExponentialDelayMs(this.rounds++, RETRY);
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /**
   * Records the peers outside the institution that may have copies of the account. Called before it becomes local-only,
   * so that a crash cannot skip their erasure.
   */
  async begin(account: string): Promise<void> {
    const { store, policy, holders, everybody } = this.deps;
    const isOutside = (peer: string) => policy.institutionOfPeer(peer) !== holders.domain;
    const rows = new Map(
      everybody()
        .filter(isOutside)
        .map((peer) => [peer, { isClean: false, sharedFiles: 0 }]),
    );
    await this.saving.take(account, async () => {
      await store.commit(
        [...rows].map(([peer, one]) => ({ ns: NS, key: `${account}/${peer}`, value: JSON.stringify(one) })),
      );
      this.accounts.set(account, rows);
    });
    this.wake();
  }

  list(account: string): OutsideInstitutionErasureStatus[] {
    const departures = this.departures(account);
    return Array.from(this.accounts.get(account) ?? [], ([peerId, one]) => ({
      peerId,
      name: this.deps.describe(peerId).name,
      state: this.stateOf(peerId, one, departures),
      sharedFiles: one.sharedFiles,
      problem: one.problem ?? null,
    }));
  }

  private wake(): void {
    this.rounds = 0;
    if (this.accounts.size > 0) this.wakeup.wake();
  }

  /**
   * Counts the holders that left without erasing the account. Their drains may have sent its files to holders that were
   * already clean.
   */
  private departures(account: string): number {
    const rows = [...(this.accounts.get(account) ?? [])];
    return rows.filter(([peer, { isClean }]) => !isClean && this.deps.describe(peer).hasLeft).length;
  }

  private stateOf(peer: string, known: Row, departures: number): OutsideInstitutionErasureStatus['state'] {
    const { hasLeft, storeId = known.storeId } = this.deps.describe(peer);
    // A holder that was restored from a backup has a new store id, and may have the erased copies again.
    if (known.isClean && storeId === known.storeId && (known.departures ?? 0) >= departures) return 'erased';
    if (hasLeft) return 'left';
    const holder = findHolder(this.deps.holders, peer);
    return holder !== undefined && isHolderReachable(holder) ? 'pending' : 'unreachable';
  }

  private due(account: string): [string, Row][] {
    if (!this.deps.policy.isLocalHere(account)) return [];
    const departures = this.departures(account);
    return [...(this.accounts.get(account) ?? [])].filter(
      ([peer, one]) => this.stateOf(peer, one, departures) === 'pending',
    );
  }

  private async visitAll(account: string, signal: AbortSignal): Promise<void> {
    const limit = new Semaphore(CONCURRENT_HOLDERS_MAX);
    const visit = async (peer: string, known: Row) => {
      try {
        await runWithTimeout(this.deps.clock, VISIT_MS, signal, (deadline) =>
          this.visit(account, peer, known, deadline),
        );
      } catch (error) {
        known.problem = describeError(error);
      }
    };
    await Promise.all(this.due(account).map(([peer, known]) => limit.run(() => visit(peer, known))));
  }

  /**
   * Fetches the files, including purged ones: an import that the repository does not know of may need them. Returns the
   * purged files that another owner's rules keep from this institution, which stay where they are.
   */
  private async fetchAll(account: string, peer: string, blobs: string[], signal: AbortSignal): Promise<Set<string>> {
    const { fetchFrom } = this.deps;
    const withheld = new Set<string>();
    const files = blobs.map((blob) => ({ blob }));
    await fetchBlobsConcurrently(files, signal, ({ blob }, stop) =>
      fetchFrom(peer, blob, stop).catch(async (error: unknown) => {
        const isRefused =
          isDomainError(error, 'placement/forbidden') || getErrorMessage(error).includes('blobs/not-allowed');
        if (!isRefused || (await this.deps.log.needs.of(blob)).neededBy.has(account)) throw error;
        withheld.add(blob);
      }),
    );
    return withheld;
  }

  private async visit(account: string, peer: string, known: Row, signal: AbortSignal): Promise<void> {
    const { store, log, lane, evictFiles, evictLog } = this.deps;
    const { storeId } = this.deps.describe(peer);
    const departures = this.departures(account);
    await lane.pull(peer, account, signal);
    const vector = Object.entries(await log.vector(account)).map(([name, { seq }]) => [name, seq] as const);
    const named = new Set<string>();
    for await (const blob of listBlobIdsInAccountLog(store, account)) named.add(blob);
    let [heldFiles, sharedFiles] = [0, 0];
    for (const files = [...named]; files.length > 0;) {
      const page = files.splice(0, DATA_PLACEMENT_BLOBS_PAGE_MAX);
      const { held } = await lane.have(peer, page, signal);
      const withheld = await this.fetchAll(account, peer, held, signal);
      const erasable = page.filter((blob) => !withheld.has(blob));
      heldFiles += held.length;
      sharedFiles += withheld.size + (await evictFiles(peer, account, erasable, signal)).shared;
    }
    await evictLog(peer, account, Object.fromEntries(vector), signal);
    await this.saving.take(account, async () => {
      if (this.accounts.get(account)?.get(peer) !== known) return;
      const next = {
        isClean: known.wasVisited === true && heldFiles === sharedFiles,
        storeId,
        sharedFiles,
        departures,
      };
      await store.commit([{ ns: NS, key: `${account}/${peer}`, value: JSON.stringify(next) }]);
      Object.assign(known, next, { wasVisited: true, problem: undefined });
    });
  }
}
