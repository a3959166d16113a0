/**
 * Counts the local-only data that lacks copies only because its institution has too few nodes, or keeps them in
 * one shared folder. The status shows it apart from the data at risk, where it would hide a real backlog.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { createInstitutionFailureDomainLookup, type ReplicaHolderList } from '../replication/holders.js';
import type { BlobTrackedForReplication } from '../replication/ledger.js';
import type { ReplicationStatus } from '../replication/replication.js';
import type { RestrictedAccountLogReplicator } from './separate-logs.js';

interface Group {
  peers: readonly string[];
  blobs: number;
  bytes: number;
}

export class LocalOnlyTally {
  private readonly files = new Map<string, { group: Group; size: number }>();
  /** The files, grouped by the holders that confirmed them, so that counting does not visit each file. */
  private readonly groups = new Map<string, Group>();
  /** When no other file was last at risk. */
  private clearAtMs: number;

  constructor(
    private readonly deps: {
      holders: ReplicaHolderList;
      separate: Pick<RestrictedAccountLogReplicator, 'countLocalOnly'>;
      sharesFolder: (peer: string) => boolean;
      clock: Pick<Clock, 'monotonic'>;
    },
  ) {
    this.clearAtMs = deps.clock.monotonic();
  }

  listFiles(): Iterable<string> {
    return this.files.keys();
  }

  /** Records a local-only file's ledger record, or with undefined that the file is not local-only or not tracked. */
  set(blob: string, tracked: BlobTrackedForReplication | undefined): void {
    const before = this.files.get(blob);
    if (before !== undefined) {
      before.group.blobs -= 1;
      before.group.bytes -= before.size;
      if (before.group.blobs === 0) this.groups.delete(before.group.peers.join());
      this.files.delete(blob);
    }
    if (tracked === undefined) return;
    const peers = [...new Set(tracked.confirmations.map(({ peer }) => peer))].sort();
    const group = this.groups.get(peers.join()) ?? { peers, blobs: 0, bytes: 0 };
    group.blobs += 1;
    group.bytes += tracked.size;
    this.groups.set(peers.join(), group);
    this.files.set(blob, { group, size: tracked.size });
  }

  /** Moves the data that every other node of the institution has from the status's `atRisk` to its `localOnly`. */
  separate(status: ReplicationStatus): ReplicationStatus {
    const { holders, separate, clock } = this.deps;
    const { copies, atRisk, logAtRisk, lost } = status;
    // A node that does not respond still counts here: what lacks its copy is at risk.
    const siblings = holders
      .list()
      .filter((one) => one.kind === 'node' && one.serving && one.domain === holders.domain);
    const domainOf = createInstitutionFailureDomainLookup(holders);
    const localOnly = { blobs: 0, bytes: 0, accounts: 0, nodes: siblings.length + 1 };
    if (siblings.length < copies) {
      for (const { peers, blobs, bytes } of this.groups.values()) {
        if (peers.filter(domainOf).length < siblings.length) continue;
        // This tally follows the ledger with a short delay. Lost files stay at risk.
        localOnly.blobs = Math.min(Math.max(0, atRisk.blobs - (lost?.objects ?? 0)), localOnly.blobs + blobs);
        localOnly.bytes = Math.min(Math.max(0, atRisk.bytes - (lost?.bytes ?? 0)), localOnly.bytes + bytes);
      }
      localOnly.accounts = separate.countLocalOnly(copies, siblings.length);
    }
    const blobs = atRisk.blobs - localOnly.blobs;
    if (blobs === 0) this.clearAtMs = clock.monotonic();
    if (localOnly.blobs + localOnly.accounts === 0) return this.separateLinked(status, localOnly.nodes);
    // The ledger's oldest file may be a local-only one, but no other has been at risk for longer than this.
    const ageMaxMs = localOnly.blobs > 0 ? Math.round(clock.monotonic() - this.clearAtMs) : atRisk.oldestAgeMs;
    return {
      ...status,
      atRisk: { blobs, bytes: atRisk.bytes - localOnly.bytes, oldestAgeMs: Math.min(atRisk.oldestAgeMs, ageMaxMs) },
      logAtRisk: Math.max(0, logAtRisk - localOnly.accounts),
      localOnly,
    };
  }

  /** Moves the files whose copies are all in this node's shared folder from `safe` to `localOnly`. */
  private separateLinked(status: ReplicationStatus, nodes: number): ReplicationStatus {
    const { copies, safe } = status;
    const domainOf = createInstitutionFailureDomainLookup(this.deps.holders);
    const localOnly = { blobs: 0, bytes: 0, accounts: 0, nodes };
    for (const { peers, blobs, bytes } of this.groups.values()) {
      const counted = peers.filter(domainOf);
      if (counted.length < copies || !counted.every(this.deps.sharesFolder)) continue;
      localOnly.blobs = Math.min(safe.blobs, localOnly.blobs + blobs);
      localOnly.bytes = Math.min(safe.bytes, localOnly.bytes + bytes);
    }
    if (localOnly.blobs === 0) return status;
    return { ...status, safe: { blobs: safe.blobs - localOnly.blobs, bytes: safe.bytes - localOnly.bytes }, localOnly };
  }
}
