/**
 * This folder is the main repository, with its rebuild, deletion and erasure.
 * This file is the repository itself: a blob store and account log that receive every account's data from the home
 * nodes. It serves no users, and is a preferred but optional holder in its own failure domain.
 */

import type { PeerBlobTransferPolicy } from '../../protocol/blobs/access.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { BlobStoreOptions, openBlobStore } from '../../protocol/blobs/blob-store.js';
import type { ObjectStorageClient } from '../../protocol/blobs/bucket-storage.js';
import type { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import { serveBlobs } from '../../protocol/blobs/serve.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type AccountLogExchangePermissions, serveAccountLogProtocol } from '../../protocol/log/exchange-server.js';
import {
  ACCOUNT_CACHE_BYTES_DEFAULT,
  bytesToCachedRecordCount,
  fitAccountCacheToHeap,
} from '../../protocol/log/memory-bound.js';
import { parseSegmentKey } from '../../protocol/log/namespaces.js';
import { findSelfSignedLeaseProblem } from '../../protocol/log/origin.js';
import type { AccountRebuildStatus } from '../../protocol/log/rebuild-monitor.js';
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { type AccountLogOptions, openAccountLog } from '../../protocol/log/store-account-log.js';
import type { UsageRowsReader } from '../../protocol/ops/usage/collector.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { isRoleGroupQuotaLogId, isStandaloneRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { HomeNodeLease } from '../../protocol/trust/lease.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { verifyLogSegmentLease } from '../../protocol/trust/temporary-home-lease.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { AccountLogToHomeForwarder } from './forwarding.js';
import type { NodeAccountLogPositionTracker } from './heads.js';
import { ThreadedAccountLog, type ThreadedAccountLogDeps } from './threaded-log.js';

export interface CoordinatorDataRepositoryDeps {
  store: KeyValueStore;
  clock: Clock;
  random: Random;
  log: Logger;
  signer: Signer;
  host: Pick<P2pHost, 'handle' | 'roundTripMs'>;
  fastLane?: Pick<FastTransferChannel, 'serve'>;
  openBlobs: typeof openBlobStore;
  /** The S3 bucket for files. If undefined, they are stored in the local folder. */
  bucket?: ObjectStorageClient | undefined;
  members: Pick<NodeMembershipList, 'admits'>;
  directory: Pick<CoordinatorAccountDirectory, 'homeOf' | 'byId' | 'holds'>;
  forwarding: Pick<AccountLogToHomeForwarder, 'mark'> | undefined;
  heads: Pick<NodeAccountLogPositionTracker, 'isToldBy'> | undefined;
  registry: Pick<MemberNodeRegistry, 'get'>;
  blobRules: BlobPlacementRules;
  isStandby(peer: string): boolean;
  isErased: (account: string) => boolean;
}

export interface CoordinatorDataRepositoryOptions extends Pick<BlobStoreOptions, 'comparesInBackground'> {
  /** The folder of the blob store. */
  folder: string;
  /** Size of the local file cache when a bucket is used. */
  cacheBytes: number;
  storeFolder: string;
  /** Memory budget for cached accounts. */
  memoryBytes?: number;
  /** Returns the current store id, which changes after a restore. */
  storeId: () => string;
  capacityBytes: number | null;
  minFreeBytes: number;
}

export class CoordinatorDataRepository implements LifecycleService {
  private opened: { blobs: BlobStore; accounts: AccountLog } | undefined;

  constructor(
    private readonly deps: CoordinatorDataRepositoryDeps,
    private readonly options: CoordinatorDataRepositoryOptions,
  ) {}

  get blobs(): BlobStore {
    return this.parts.blobs;
  }

  get accounts(): AccountLog {
    return this.parts.accounts;
  }

  get threadedUsageReader(): UsageRowsReader | undefined {
    return this.accounts instanceof ThreadedAccountLog ? this.accounts.readUsageRows : undefined;
  }

  async start(): Promise<void> {
    const { store, clock, random, log, signer, host, openBlobs, bucket, directory, forwarding, heads } = this.deps;
    const { storeFolder, memoryBytes = ACCOUNT_CACHE_BYTES_DEFAULT } = this.options;
    const blobs = await openBlobs({ store, clock, random, log, bucket }, this.options);
    // With a store that other threads can read, entries are applied on a worker thread, so that users do not wait.
    const openLog: (deps: ThreadedAccountLogDeps, options: AccountLogOptions) => Promise<AccountLog> = store.share
      ? ThreadedAccountLog.open
      : openAccountLog;
    const accounts = await openLog(
      {
        store,
        clock,
        random,
        log,
        // The repository holds no leases, because it never writes entries itself.
        leases: { current: () => undefined },
        secrets: undefined,
        releaseGate: undefined,
        // Also drop standalone logs: no other node needs one.
        isErased: (account) => isStandaloneRoleGroupQuotaLogId(account) || this.deps.isErased(account),
        trust: createLogSegmentAuthenticator({ signer, coordinator: () => signer.peerId, origin: undefined }),
        withReceived: (key, node) => {
          // A clone of the home's data folder writes under the same lease, so check that the registered process wrote
          // the segment.
          const isAtHome = directory.holds(node, key) && (heads?.isToldBy(node, key) ?? true);
          return isAtHome ? [] : (forwarding?.mark(key.account, 'entries') ?? []);
        },
      },
      { folder: storeFolder, viewRecordsMax: bytesToCachedRecordCount(fitAccountCacheToHeap(memoryBytes, log)) },
    );
    await blobs.start?.();
    await accounts.start?.();
    this.opened = { blobs, accounts };
    const { options } = this;
    // Use a getter, so that each response carries the current store id.
    const named = {
      get storeId(): string {
        return options.storeId();
      },
    };
    await serveAccountLogProtocol({
      host,
      log: accounts,
      store,
      clock,
      logger: log,
      policy: this.logPolicy(),
      get storeId(): string {
        return named.storeId;
      },
    });
    await serveBlobs({ host, fastLane: this.deps.fastLane, blobs, access: this.blobAccess(), clock, log }, named);
  }

  /** Undefined unless accounts are being rebuilt after a change of version. */
  accountRebuilds(): AccountRebuildStatus | undefined {
    return this.opened?.accounts.rebuilds?.status();
  }

  interrupt(): void {
    this.opened?.accounts.interrupt?.();
  }

  async stop(): Promise<void> {
    await this.opened?.accounts.stop?.();
    await this.opened?.blobs.stop?.();
    this.opened = undefined;
  }

  /** Returns the storage usage. `problem` is the reason why new data is not accepted, or null. */
  usage(): { blobs: number; bytes: number; freeBytes: number; problem: string | null; ownerProblem?: string } {
    const usage = this.opened?.blobs.usage() ?? { blobs: 0, bytes: 0, freeBytes: 0 };
    const ownerProblem = this.opened?.blobs.ownerProblem?.();
    return { ...usage, problem: this.opened?.blobs.problem?.() ?? null, ...(ownerProblem && { ownerProblem }) };
  }

  /** Returns the newest coordinator-issued lease in the repository's copy of the account log. */
  async newestLease(account: string): Promise<HomeNodeLease | undefined> {
    const [newest] = Object.keys(await this.accounts.vector(account))
      .sort()
      .reverse();
    const key = newest === undefined ? undefined : parseSegmentKey(newest);
    if (key === undefined || key.epoch === 0) return undefined;
    const run = await this.accounts.read(key, 1, 1);
    return run && verifyLogSegmentLease(run.lease, { coordinator: this.deps.signer.peerId }).lease;
  }

  /**
   * Returns the reason, if any, to reject entries that `node` wrote before joining (epoch 0) and another member
   * relayed. If the directory lacks the account, its creator is read from the log's leases.
   */
  async whyNotStored({ account, node }: { account: string; node: string }): Promise<string | undefined> {
    const known = (await this.deps.directory.byId(account)) ?? (await this.newestLease(account));
    return findSelfSignedLeaseProblem({ node, pusher: '' }, known);
  }

  /**
   * The access policy for logs: mainly the home node and its log partners may read. Any member may push, since entries
   * are signed.
   */
  private logPolicy(): AccountLogExchangePermissions {
    const { directory, registry } = this.deps;
    return {
      requirePlace: async (peer, account) => this.deps.blobRules.policy.require(account, peer),
      mayList: (peer) => (this.deps.isStandby(peer) ? undefined : 'only the standby may list accounts'),
      mayRead: (peer, account) => {
        if (this.deps.isStandby(peer)) return undefined;
        // Every member may read an institution's log, since it may host that institution's users or read their data.
        if (isRoleGroupQuotaLogId(account)) return this.getRejection(peer);
        // Any node of a local-only account's institution may have to fetch the account's log before the repository
        // erases its copy.
        const { policy } = this.deps.blobRules;
        if (policy.isLocalOnly(account) && policy.mayPlace(account, peer)) return undefined;
        const home = directory.homeOf(account);
        if (home === peer) return undefined;
        // Members normally read shared items from the account's home node. While that node is down, any member may read
        // the log from the repository instead.
        if (home !== undefined && registry.get(home)?.routable === false) return this.getRejection(peer);
        const partners = home === undefined ? [] : (registry.get(home)?.logPartners ?? []);
        return partners.includes(peer)
          ? undefined
          : "it is neither the account's home node nor a log partner of that node";
      },
      // A draining node compares version vectors in order to push its logs. This reveals no entries.
      mayCompare: (peer) =>
        registry.get(peer)?.record.state === 'draining' ? this.getRejection(peer) : 'it is not leaving the network',
      isUnlisted: undefined,
      mayPush: (peer) => this.getRejection(peer),
      // Skip the origin check for an erased account, whose entries the log drops anyway.
      mayStore: async (peer, { account, node }) =>
        this.deps.isErased(account)
          ? undefined
          : findSelfSignedLeaseProblem({ node, pusher: peer }, await directory.byId(account)),
    };
  }

  /** The access policy for blobs: a member may fetch any blob whose id it knows, unless placement rules forbid it. */
  private blobAccess(): PeerBlobTransferPolicy {
    const decide = (peer: string) => {
      const reason = this.getRejection(peer);
      return reason === undefined ? ({ allowed: true } as const) : ({ allowed: false, reason } as const);
    };
    return {
      mayServe: decide,
      mayHold: decide,
      whyNotGiven: async (peer, id) => this.deps.blobRules.whyNotGiven(id, peer),
    };
  }

  private getRejection(peer: string): string | undefined {
    if (this.deps.isStandby(peer)) return undefined;
    return this.deps.members.admits(peer, this.deps.clock.now()) ? undefined : 'it is not a member';
  }

  private get parts(): { blobs: BlobStore; accounts: AccountLog } {
    if (this.opened === undefined) throw new Error('the repository has not been started');
    return this.opened;
  }
}
