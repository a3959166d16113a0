/**
 * What the node says of itself, put together for its page, its API and its command line: this node, its network and
 * peers, copies (safe, at risk), one's own datasets with their holders, a drain under way. Only reads; nothing is counted
 * here. In words a user can do something with: bytes and ages, not queues.
 */

import { type AccountView, contentOf, type DatasetRecord, hidOf } from '../../protocol/account/records.js';
import type { ScrubStatus } from '../../protocol/blobs/scrub.js';
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { DeletionStatus } from '../../protocol/deletion/deletion.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import type { ContentsQuery } from '../data/datasets/contents.js';
import { type JobActivity, NO_ACTIVITY } from '../data/datasets/facts.js';
import { listItems } from '../data/datasets/listing.js';
import { catchUp } from '../data/histories/tallies.js';
import type { DrainStatus } from '../network/drain/report.js';
import type { NetworkFacts, RepairStatus, WaitingElsewhere } from '../network/network-facts.js';
import type { DatasetDurability, ReplicationStatus } from '../network/replication/replication.js';

export interface NodeStatusDeps {
  clock: Clock;
  identity: { name: string; peerId: string };
  version: string;
  /** Where browsers reach this node. */
  url: () => string;
  jobs: { counts(): { queued: number; running: number; slots: number }; readonly bounds?: string };
  blobs: { usage(): { blobs: number; bytes: number; freeBytes: number } };
  /** Without it, the latest datasets take a walk over their whole history. */
  activity?: JobActivity;
  deletion?: { status(): DeletionStatus };
  scrub?: { status(): ScrubStatus };
  replication: {
    status(): ReplicationStatus;
    durability(view: AccountView, dataset: DatasetRecord): Promise<DatasetDurability>;
  };
  secondHolder?: { isAvailable(account?: string): boolean };
  /** Undefined on a node that is alone. */
  network: () => NetworkFacts | undefined;
  /** Whether it is on its way out for a while. */
  isGoingAway?: () => boolean;
  /** Undefined: this node cannot drain (yet). */
  drain?: () => DrainStatus | undefined;
}

export interface PeerReport {
  name: string;
  kind: 'node' | 'repository';
  state: PeerStatus['state'] | 'unknown';
  connected: boolean;
  /** Whether it is there, by the coordinator's word or, while it is away, by that of the members; null: nobody has said. */
  liveness: Liveness | null;
  /** Not connected, and would be when something is to be sent there. */
  onDemand: boolean;
  /** It is away for a while, and expected back by then, ms since 1970. */
  awayUntil?: number;
  /** For administrators. */
  details?: {
    peerId: string;
    publicUrl: string | null;
    capacityBytes: number;
    freeBytes: number;
    slots: number;
    queued: number;
    running: number;
  };
}

export interface NodeReport {
  node: {
    name: string;
    peerId: string;
    version: string;
    url: string;
    uptimeSeconds: number;
    /** `away`: it stops for a while, and is expected back. */
    state: DrainStatus['state'] | 'away';
  };
  network: {
    name: string;
    url: string;
    registered: boolean;
    /** Ms since the coordinator was heard; null: not since the start. */
    heardAgoMs: number | null;
    problem: string | null;
    reachable: { ok: boolean; reason: string } | null;
    /** Accounts for whose home this node stands in; absent when there are none. */
    guests?: number;
    /** Both are absent until the coordinator has welcomed this start. `isBehind`: this node's version is the older. */
    coordinatorVersion?: string;
    isBehind?: boolean;
  } | null;
  peers: PeerReport[];
  /** `bounds`: what holds them to their memory, cores and processes. */
  jobs: { queued: number; running: number; slots: number; bounds?: string };
  copies: {
    /** Confirmed holders besides this node that make data safe. */
    wanted: number;
    paused: boolean;
    accepted: { objects: number; bytes: number };
    safe: { objects: number; bytes: number };
    atRisk: { objects: number; bytes: number; oldestAgeMs: number };
    /** Changes (names, jobs, tags) that fewer than `wanted` others have. */
    logEntriesAtRisk: number;
    /** False while no holder responds, so that changes are accepted at this node alone. Absent on a standalone node. */
    hasSecondHolder?: boolean;
  };
  disk: { objects: number; bytes: number; freeBytes: number };
  /** What nothing refers to any more: how much is still here, and who holds its deletion up. */
  deletion: DeletionStatus | null;
  /** Files whose bytes the disk has lost, and how long ago all were last checked. */
  scrub: ScrubStatus | null;
  /** Copies that were lost, or may be; null on a node that is alone. */
  repair: RepairStatus | null;
  drain: Omit<DrainStatus, 'receipt'> | null;
  waitingElsewhere: WaitingElsewhere[];
}

export interface DatasetCopies {
  id: string;
  hid: number;
  name: string;
  extension: string;
  bytes: number;
  state: DatasetDurability['state'];
  /** Names of other holders of every file, and when they confirmed it, ms since 1970. */
  holders: { name: string; confirmedAt: number }[];
  /** How many are wanted. */
  copies: number;
  /** The only node that has its file, which was linked and is never copied. */
  staysAt?: string;
}

const PEERS_MAX = 1000;
export const DATASETS_MAX = 50;

export class NodeStatus {
  private readonly startedAt: number;

  constructor(private readonly deps: NodeStatusDeps) {
    this.startedAt = deps.clock.monotonic();
  }

  report({ admin, account }: { admin: boolean; account?: string | undefined }): NodeReport {
    const { clock, identity, version, url, jobs, blobs, deletion, replication, secondHolder } = this.deps;
    const network = this.deps.network();
    const drain = this.deps.drain?.();
    const copies = replication.status();
    const disk = blobs.usage();
    return {
      node: {
        name: identity.name,
        peerId: identity.peerId,
        version,
        url: url(),
        uptimeSeconds: Math.floor((clock.monotonic() - this.startedAt) / 1000),
        state: this.deps.isGoingAway?.() ? 'away' : (drain?.state ?? 'serving'),
      },
      network:
        network === undefined
          ? null
          : {
              name: network.name,
              url: network.url,
              registered: network.registered,
              heardAgoMs: network.heardAt === 0 ? null : Math.max(0, clock.now() - network.heardAt),
              problem: network.problem ?? null,
              reachable: network.reachable ?? null,
              ...(network.guests ? { guests: network.guests } : {}),
              ...versionsOf(version, network),
            },
      peers: network === undefined ? [] : peerReports(network, admin),
      jobs: { ...jobs.counts(), ...(jobs.bounds === undefined ? {} : { bounds: jobs.bounds }) },
      copies: {
        wanted: copies.copies,
        paused: copies.paused,
        accepted: {
          objects: copies.safe.blobs + copies.atRisk.blobs,
          bytes: copies.safe.bytes + copies.atRisk.bytes,
        },
        safe: { objects: copies.safe.blobs, bytes: copies.safe.bytes },
        atRisk: {
          objects: copies.atRisk.blobs,
          bytes: copies.atRisk.bytes,
          oldestAgeMs: copies.atRisk.oldestAgeMs,
        },
        logEntriesAtRisk: copies.logAtRisk,
        ...(network && secondHolder && { hasSecondHolder: secondHolder.isAvailable(account) }),
      },
      disk: { objects: disk.blobs, bytes: disk.bytes, freeBytes: disk.freeBytes },
      deletion: deletion?.status() ?? null,
      scrub: this.deps.scrub?.status() ?? null,
      repair: network?.repair ?? null,
      drain: drain === undefined || drain.state === 'serving' ? null : withoutReceipt(drain),
      waitingElsewhere: account === undefined ? [] : [...(network?.waitingFor?.(account) ?? [])],
    };
  }

  /** Undefined when the account has no such dataset. */
  async dataset(view: AccountView, id: string): Promise<DatasetCopies | undefined> {
    const dataset = view.get('dataset', id);
    return dataset && this.copiesOf(view, dataset);
  }

  /** The latest of a history, or of the current one: newest first, at most 50. */
  async datasets(
    view: AccountView,
    history?: string,
  ): Promise<{ history: string | null; name: string | null; items: DatasetCopies[] }> {
    const id = history ?? view.get('account', view.account)?.currentHistory ?? undefined;
    const record = id === undefined ? undefined : view.get('history', id);
    if (id === undefined || record === undefined) return { history: null, name: null, items: [] };
    const { activity = NO_ACTIVITY } = this.deps;
    await catchUp([{ view, record }], activity);
    const wanted: ContentsQuery = { types: ['dataset'], deleted: false, order: 'hid-dsc', limit: DATASETS_MAX };
    const found = listItems(view, [id], wanted, activity).items;
    const latest = found.flatMap((item) => (item.kind === 'dataset' ? item.record : []));
    const items = await Promise.all(latest.map((dataset) => this.copiesOf(view, dataset)));
    return { history: id, name: record.name, items };
  }

  private async copiesOf(view: AccountView, dataset: DatasetRecord): Promise<DatasetCopies> {
    const { state, holders, copies } = await this.deps.replication.durability(view, dataset);
    const content = contentOf(view, dataset);
    const { files = [], linked } = content ?? {};
    return {
      id: dataset.id,
      hid: hidOf(dataset),
      name: dataset.name,
      extension: content?.extension ?? dataset.extension,
      bytes: files.reduce((sum, { size }) => sum + size, linked?.size ?? 0),
      state,
      holders: holders.map(({ name, confirmedAt }) => ({ name, confirmedAt: confirmedAt })),
      copies,
      ...(linked ? { staysAt: linked.nodeName } : {}),
    };
  }
}

/** Members with the coordinator's word on them; the repository first, then by name. Pure. */
export function peerReports(
  { holders, statuses, livenessOf }: Pick<NetworkFacts, 'holders' | 'statuses' | 'livenessOf'>,
  admin: boolean,
): PeerReport[] {
  const byId = new Map(statuses.map((status) => [status.peerId, status]));
  return [...holders]
    .sort((a, b) => Number(b.kind === 'repository') - Number(a.kind === 'repository') || (a.domain < b.domain ? -1 : 1))
    .slice(0, PEERS_MAX)
    .map(({ peer, domain, kind, connected, reachable, capacityBytes, freeBytes }) => {
      const status = byId.get(peer);
      const details = {
        peerId: peer,
        publicUrl: status?.publicUrl ?? null,
        capacityBytes,
        freeBytes,
        slots: status?.slots ?? 0,
        queued: status?.queued ?? 0,
        running: status?.running ?? 0,
      };
      return {
        name: domain,
        kind,
        state: kind === 'repository' ? ('serving' as const) : (status?.state ?? ('unknown' as const)),
        connected,
        liveness: kind === 'repository' ? (connected ? 'alive' : null) : (livenessOf?.(peer) ?? null),
        onDemand: !connected && reachable === true,
        ...(status?.awayUntil === undefined ? {} : { awayUntil: status.awayUntil }),
        ...(admin && kind === 'node' ? { details } : {}),
      };
    });
}

function versionsOf(own: string, { coordinatorVersion }: NetworkFacts) {
  if (coordinatorVersion === undefined) return {};
  return { coordinatorVersion, isBehind: compareVersions(own, coordinatorVersion) < 0 };
}

/** The receipt is the operator's. */
function withoutReceipt({ receipt: _, ...status }: DrainStatus): Omit<DrainStatus, 'receipt'> {
  return status;
}
