/**
 * This folder provides the node's status report, health summary and metrics. This file assembles the report for the
 * /node page, the API and the command line: the node, its network and peers, replication, a user's datasets and any
 * drain. It only reads other services' state, and reports sizes and ages rather than internal queues.
 */

import type { DatasetContentFile } from '../../protocol/account/content.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getHistoryItemNumber,
} from '../../protocol/account/records.js';
import type { BlobScrubStatus } from '../../protocol/blobs/scrub.js';
import type { StorageStatus } from '../../protocol/blobs/storage-status.js';
import type { BlobGarbageCollectionStatus } from '../../protocol/deletion/deletion.js';
import type { AccountRebuildStatus } from '../../protocol/log/rebuild-monitor.js';
import type { RiskAssessment } from '../../protocol/risk/assessment.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { FailingTask, TaskMonitor } from '../../protocol/runtime/logging/task-monitor.js';
import type { CircuitRelayCounters } from '../../protocol/runtime/p2p/host.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import type { HistoryContentsQuery } from '../data/datasets/contents.js';
import { type LiveJobStates, NO_LIVE_JOB_STATES } from '../data/datasets/item-info.js';
import { listHistoryItems } from '../data/datasets/listing.js';
import { refreshHistoryIndexes } from '../data/histories/account-indexes.js';
import type { SlotlessJobCounts } from '../jobs/dispatch/tracker.js';
import type { DrainStatus } from '../network/drain/report.js';
import type { PeerNetworkStatusSnapshot, ReplicaRepairStatus } from '../network/network-snapshot.js';
import type { OwnNodeState } from '../network/own-state.js';
import type { DatasetDurability, ReplicationStatus } from '../network/replication/replication.js';
import { buildNodeStatusPeerEntries, type NodeStatusPeerEntry } from './peer-entries.js';
import type { AccountRisk, DatasetWhereabouts, NodeRiskReporter, WaitingData } from './risk.js';
import { sumVolunteers, type VolunteerSource, type VolunteerTotals } from './volunteers.js';

export interface NodeStatusReporterDeps {
  clock: Clock;
  identity: { name: string; peerId: string };
  version: string;
  /** Where browsers reach this node. */
  url: () => string;
  jobs: {
    counts(): { queued: number; running: number; slots: number };
    countSlotless(): SlotlessJobCounts;
    readonly bounds?: string;
  };
  blobs: {
    usage(): { blobs: number; bytes: number; freeBytes: number };
    readonly folders?: { statusOfSeveral(): StorageStatus | undefined };
  };
  /** Job activity tracker. Without it, listing the latest datasets scans their whole history. */
  activity?: LiveJobStates;
  deletion?: { status(): BlobGarbageCollectionStatus };
  volunteers?: VolunteerSource;
  ldap?: { readonly problems: readonly string[] };
  scrub?: { status(): BlobScrubStatus };
  rebuilds: { status(): AccountRebuildStatus | undefined } | undefined;
  tasks?: Pick<TaskMonitor, 'listFailing'> | undefined;
  replication: {
    status(): ReplicationStatus;
    durability(view: AccountView, dataset: DatasetRecord): Promise<DatasetDurability>;
  };
  risk: Pick<NodeRiskReporter, 'assess' | 'ofAccount' | 'ofFiles'>;
  secondHolder?: { isAvailable(account?: string): boolean };
  /** Returns the network's state, or undefined on a standalone node. */
  network: () => PeerNetworkStatusSnapshot | undefined;
  getState: () => OwnNodeState;
  /** Returns the drain's status, or undefined if the node cannot drain yet. */
  drain?: () => DrainStatus | undefined;
}

export interface NodeStatusReport {
  node: {
    name: string;
    peerId: string;
    version: string;
    url: string;
    uptimeSeconds: number;
    state: OwnNodeState;
  };
  network: {
    name: string;
    url: string;
    registered: boolean;
    /** Milliseconds since the last contact with the coordinator, or null if there was none since startup. */
    heardAgoMs: number | null;
    problem: string | null;
    reachable: { ok: boolean; reason: string } | null;
    /** Number of failed-over accounts that this node serves as a temporary home. Absent if there are none. */
    guests?: number;
    /** What this node relays for other members. Absent unless `network.relay` is set. */
    relay?: CircuitRelayCounters;
    /**
     * The coordinator's version. `isBehind` is true if this node's is older. Both are absent until the node has
     * registered.
     */
    coordinatorVersion?: string;
    isBehind?: boolean;
  } | null;
  peers: NodeStatusPeerEntry[];
  /**
   * Job counts. `queued` and `running` exclude paused jobs and transfers. `bounds` names the mechanism that enforces
   * memory, core and process limits.
   */
  jobs: SlotlessJobCounts & { queued: number; running: number; slots: number; bounds?: string };
  copies: {
    /** Number of other holders that must confirm a copy before data counts as safe. */
    wanted: number;
    paused: boolean;
    accepted: { objects: number; bytes: number };
    safe: { objects: number; bytes: number };
    atRisk: { objects: number; bytes: number; oldestAgeMs: number };
    /** The files of this node's users that no holder has. `atRisk` includes them. */
    lost?: { objects: number; bytes: number };
    /** Local-only data that has fewer copies than wanted, and all that it can get. Neither safe nor in `atRisk`. */
    localOnly?: { objects: number; bytes: number; accounts: number; reason: string };
    /** How many more institutions must join before any data can become safe. Absent if the network has enough. */
    institutionsNeeded?: number;
    /** Number of account changes (names, jobs, tags) with fewer than `wanted` copies on other holders. */
    logEntriesAtRisk: number;
    /**
     * Whether another holder is responding. If not, changes are stored only on this node. Absent on a standalone node.
     */
    hasSecondHolder?: boolean;
  };
  /** What is at risk or lost of the data that this node answers for, and where it is. */
  risk: RiskAssessment;
  /** What the caller's account is missing. Absent without an account. */
  accountRisk?: AccountRisk;
  disk: { objects: number; bytes: number; freeBytes: number };
  /** Included only for administrators, and only if the node has several storage folders. */
  storage?: StorageStatus;
  /** The amount of unreferenced data awaiting deletion, and the members that delay it. */
  deletion: BlobGarbageCollectionStatus | null;
  /** Damaged files found by the scrub, and the age of its last complete pass. */
  scrub: BlobScrubStatus | null;
  /** Progress of replacing lost or possibly lost copies. Null on a standalone node. */
  repair: ReplicaRepairStatus | null;
  drain: Omit<DrainStatus, 'receipt'> | null;
  waitingElsewhere: WaitingData[];
  /** Changes to restricted accounts that cannot be fetched from their holders. Included only for administrators. */
  unfetched?: PeerNetworkStatusSnapshot['unfetched'];
  /** What keeps the LDAP directory's rules from applying. Included only for administrators, and only if anything does. */
  ldapProblems?: readonly string[];
  /** The accounts whose records are being rebuilt after a change of version. Included only for administrators. */
  accountRebuilds?: AccountRebuildStatus;
  /** The background tasks that keep failing. Included only for administrators. */
  failingTasks?: FailingTask[];
  /** Included only for administrators, and only if a volunteer is enrolled. */
  volunteers?: VolunteerTotals;
}

export interface DatasetReplicationInfo extends DatasetWhereabouts {
  id: string;
  hid: number;
  name: string;
  extension: string;
  bytes: number;
  state: DatasetDurability['state'];
  /** The other holders that have all of the dataset's files, with their confirmation times in ms since 1970. */
  holders: { name: string; confirmedAt: number }[];
  /** Number of copies on other holders that the dataset needs to be safe. */
  copies: number;
  /** For a linked file, which is never replicated, the name of the only node that has it. */
  staysAt?: string;
}

const LEAVING_STATES = new Set<NodeStatusPeerEntry['state']>(['draining', 'drained', 'revoked']);
export const NODE_STATUS_LISTED_DATASETS_MAX = 50;

export class NodeStatusReporter {
  private readonly startedAt: number;

  constructor(private readonly deps: NodeStatusReporterDeps) {
    this.startedAt = deps.clock.monotonic();
  }

  getState(): OwnNodeState {
    return this.deps.getState();
  }

  report({
    admin,
    account,
    view,
  }: {
    admin: boolean;
    account?: string | undefined;
    view?: AccountView | undefined;
  }): NodeStatusReport {
    const { clock, identity, version, url, jobs, blobs, deletion, replication, secondHolder } = this.deps;
    const network = this.deps.network();
    const drain = this.deps.drain?.();
    const copies = replication.status();
    const own = account === undefined ? undefined : this.deps.risk.ofAccount(account, view);
    const disk = blobs.usage();
    const peers = network === undefined ? [] : buildNodeStatusPeerEntries(network, admin);
    // Until the node has registered, it may not know all members.
    const institutionsNeeded = network?.registered ? countInstitutionsNeeded(peers, identity.name, copies.copies) : 0;
    const storage = admin ? blobs.folders?.statusOfSeveral() : undefined;
    const volunteers = admin ? this.deps.volunteers && sumVolunteers(this.deps.volunteers) : undefined;
    const accountRebuilds = admin ? this.deps.rebuilds?.status() : undefined;
    return {
      node: {
        name: identity.name,
        peerId: identity.peerId,
        version,
        url: url(),
        uptimeSeconds: Math.floor((clock.monotonic() - this.startedAt) / 1000),
        state: this.getState(),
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
              ...(network.relay && { relay: network.relay }),
              ...versionsOf(version, network),
            },
      peers,
      jobs: {
        ...jobs.counts(),
        ...jobs.countSlotless(),
        ...(jobs.bounds === undefined ? {} : { bounds: jobs.bounds }),
      },
      copies: {
        wanted: copies.copies,
        paused: copies.paused,
        accepted: {
          objects: copies.safe.blobs + copies.atRisk.blobs + (copies.localOnly?.blobs ?? 0),
          bytes: copies.safe.bytes + copies.atRisk.bytes + (copies.localOnly?.bytes ?? 0),
        },
        safe: { objects: copies.safe.blobs, bytes: copies.safe.bytes },
        atRisk: {
          objects: copies.atRisk.blobs,
          bytes: copies.atRisk.bytes,
          oldestAgeMs: copies.atRisk.oldestAgeMs,
        },
        ...(copies.lost && { lost: copies.lost }),
        ...(institutionsNeeded > 0 && { institutionsNeeded }),
        logEntriesAtRisk: copies.logAtRisk,
        ...describeLocalOnly(copies),
        ...(network && secondHolder && { hasSecondHolder: secondHolder.isAvailable(account) }),
      },
      risk: this.deps.risk.assess(copies),
      ...(own && { accountRisk: own.risk }),
      disk: { objects: disk.blobs, bytes: disk.bytes, freeBytes: disk.freeBytes },
      ...(storage && { storage }),
      deletion: deletion?.status() ?? null,
      scrub: this.deps.scrub?.status() ?? null,
      repair: network?.repair ?? null,
      drain: drain === undefined || drain.state === 'serving' ? null : toShownDrainStatus(drain, admin),
      waitingElsewhere: own?.waiting ?? [],
      ...(admin && network?.unfetched?.length ? { unfetched: network.unfetched } : {}),
      ...(admin && { failingTasks: this.deps.tasks?.listFailing() ?? [] }),
      ...(admin && this.deps.ldap?.problems.length ? { ldapProblems: this.deps.ldap.problems } : {}),
      ...(volunteers && { volunteers }),
      ...(accountRebuilds && { accountRebuilds }),
    };
  }

  /** Returns a dataset's replication state, or undefined if the account has no such dataset. */
  async dataset(view: AccountView, id: string): Promise<DatasetReplicationInfo | undefined> {
    const dataset = view.get('dataset', id);
    return dataset && this.copiesOf(view, dataset);
  }

  /** Returns the replication state of the 50 newest datasets of a history (default: the current one), newest first. */
  async datasets(
    view: AccountView,
    history?: string,
  ): Promise<{ history: string | null; name: string | null; items: DatasetReplicationInfo[] }> {
    const id = history ?? view.get('account', view.account)?.currentHistory ?? undefined;
    const record = id === undefined ? undefined : view.get('history', id);
    if (id === undefined || record === undefined) return { history: null, name: null, items: [] };
    const { activity = NO_LIVE_JOB_STATES } = this.deps;
    await refreshHistoryIndexes([{ view, record }], activity);
    const wanted: HistoryContentsQuery = {
      types: ['dataset'],
      deleted: false,
      order: 'hid-dsc',
      limit: NODE_STATUS_LISTED_DATASETS_MAX,
    };
    const found = listHistoryItems(view, [id], wanted, activity).items;
    const latest = found.flatMap((item) => (item.kind === 'dataset' ? item.record : []));
    const items = await Promise.all(latest.map((dataset) => this.copiesOf(view, dataset)));
    return { history: id, name: record.name, items };
  }

  /** An intermediate that is not here is not missing. */
  private locate(files: readonly DatasetContentFile[], state: DatasetDurability['state']): DatasetWhereabouts {
    const { missing, ...place } = this.deps.risk.ofFiles(files);
    return missing && state !== 'recomputable' ? { ...place, missing } : place;
  }

  private async copiesOf(view: AccountView, dataset: DatasetRecord): Promise<DatasetReplicationInfo> {
    const { state, holders, copies } = await this.deps.replication.durability(view, dataset);
    const content = getDatasetContent(view, dataset);
    const { files = [], linked } = content ?? {};
    return {
      id: dataset.id,
      hid: getHistoryItemNumber(dataset),
      name: dataset.name,
      extension: content?.extension ?? dataset.extension,
      bytes: files.reduce((sum, { size }) => sum + size, linked?.size ?? 0),
      state,
      holders: holders.map(({ name, confirmedAt }) => ({ name, confirmedAt: confirmedAt })),
      copies,
      ...(dataset.purged ? {} : this.locate(files, state)),
      ...(linked ? { staysAt: linked.nodeName } : {}),
    };
  }
}

/**
 * Returns how many institutions the network lacks for `wanted` copies. The repository holds one copy, and each other
 * institution one. A node that is only offline still counts, because no further member is needed in its place.
 */
export function countInstitutionsNeeded(
  peers: readonly Pick<NodeStatusPeerEntry, 'name' | 'kind' | 'state'>[],
  ownInstitution: string,
  wanted: number,
): number {
  const staying = peers.filter(({ kind, state }) => kind === 'node' && !LEAVING_STATES.has(state));
  const others = new Set(staying.map(({ name }) => name).filter((name) => name !== ownInstitution));
  return Math.max(0, wanted - 1 - others.size);
}

function describeLocalOnly({ localOnly, copies }: ReplicationStatus): Pick<NodeStatusReport['copies'], 'localOnly'> {
  if (localOnly === undefined) return {};
  const { blobs, bytes, accounts, nodes } = localOnly;
  const reason =
    nodes > copies
      ? 'it must stay in this institution, whose nodes keep it in one shared folder, so only a backup protects it'
      : `it must stay in this institution, which has ${pluralise(nodes, 'node')} and needs ${copies + 1} to make it safe`;
  return { localOnly: { objects: blobs, bytes, accounts, reason } };
}

function versionsOf(own: string, { coordinatorVersion }: PeerNetworkStatusSnapshot) {
  if (coordinatorVersion === undefined) return {};
  return { coordinatorVersion, isBehind: compareVersions(own, coordinatorVersion) < 0 };
}

/** Removes the receipt from a drain's status, and shows the details, which name users, only to an administrator. */
function toShownDrainStatus({ receipt: _, ...status }: DrainStatus, isAdmin = false): Omit<DrainStatus, 'receipt'> {
  return isAdmin ? { ...status, text: [...status.text, ...status.details] } : { ...status, details: [] };
}
