/**
 * The queue of blobs that may be under-replicated. It yields recently changed blobs first, then scans the ledger on
 * disk, starting with the blobs that have the fewest copies. Memory use is limited regardless of the number of blobs.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { getConfirmedHolders, type ReplicationLedger, type UnderReplicatedBlobGroup } from './ledger.js';
import type { ConfirmedBlobHolders } from './repair.js';

export interface UnderReplicatedBlob extends ConfirmedBlobHolders {
  blob: BlobId;
  size: number;
}

export interface UnderReplicatedBlobGroupToScan extends UnderReplicatedBlobGroup {
  /** Whether any holder could accept another copy of this group of blobs, which all have the same holders. */
  canBeTaken(): boolean;
}

interface Scan {
  sets: UnderReplicatedBlobGroup[];
  /** The cursor at which the scan resumes, within the current group of blobs that have the same holders. */
  after?: string;
  /** Whether this node stores every blob scanned so far in the current group of blobs with the same holders. */
  isHere: boolean;
}

/** Maximum number of changed blob ids held in memory. Further ones are found by scanning the ledger. */
const CHANGED_IDS_MAX = 10_000;
/** Maximum number of holder sets (groups of blobs with the same holders) cached as fully scanned. */
const SETTLED_MAX = 10_000;

export class BlobReplicationBacklog {
  private readonly named = new Set<BlobId>();
  private walk: Scan | undefined;
  private isDue = true;
  private pendingLookups = 0;
  /** Whether the last scan for under-replicated blobs skipped any that no holder can accept. */
  hasSkipped = false;
  /**
   * The fully scanned holder sets whose blobs are all on this node. They are rescanned only if a holder can accept more
   * copies.
   */
  private readonly settled = new Set<string>();

  constructor(
    private readonly deps: {
      ledger: Pick<ReplicationLedger, 'find' | 'slice'>;
      blobs: { has(blob: BlobId): boolean };
      /** Returns the holder sets whose blobs should be replicated now, those with the fewest copies first. */
      sets: () => UnderReplicatedBlobGroupToScan[];
    },
  ) {}

  get hasNamed(): boolean {
    return this.named.size > 0;
  }

  /** Whether no blob is queued and no scan or lookup is pending. */
  get isEmpty(): boolean {
    return this.named.size === 0 && this.walk === undefined && !this.isDue && this.pendingLookups === 0;
  }

  add(blobs: Iterable<BlobId>): void {
    for (const blob of blobs) {
      if (this.named.size < CHANGED_IDS_MAX) this.named.add(blob);
      else this.rescan();
    }
  }

  /** Scans all under-replicated blobs again, once the current group has been scanned. */
  rescan(): void {
    this.isDue = true;
    this.settled.clear();
  }

  /** Restarts the scan of all under-replicated blobs. */
  restart(): void {
    this.walk = undefined;
    this.isDue = true;
  }

  /**
   * Returns up to `limit` blobs to check. The result can be empty while more are pending; use `isEmpty` to detect the
   * end.
   */
  async next(limit: number): Promise<UnderReplicatedBlob[]> {
    this.pendingLookups += 1;
    try {
      return this.named.size > 0 ? await this.nextChanged(limit) : await this.nextScanned(limit);
    } finally {
      this.pendingLookups -= 1;
    }
  }

  private async nextChanged(limit: number): Promise<UnderReplicatedBlob[]> {
    const blobs: BlobId[] = [];
    for (const blob of this.named) {
      if (blobs.length >= limit) break;
      this.named.delete(blob);
      blobs.push(blob);
    }
    const found = await this.deps.ledger.find(blobs);
    return [...found].map(([blob, tracked]) => ({ blob, size: tracked.size, ...getConfirmedHolders(tracked) }));
  }

  private async nextScanned(limit: number): Promise<UnderReplicatedBlob[]> {
    const { ledger, blobs } = this.deps;
    if (this.isDue && this.walk?.after === undefined) {
      this.isDue = false;
      const lacking = this.deps.sets();
      const sets = lacking.filter((set) => !this.settled.has(set.name) || set.canBeTaken());
      this.hasSkipped = sets.length < lacking.length;
      this.walk = { sets, isHere: true };
    }
    const { walk } = this;
    const set = walk?.sets[0];
    if (walk === undefined || set === undefined) {
      this.walk = undefined;
      return [];
    }
    const found = await ledger.slice(set.name, limit, walk.after);
    walk.isHere &&= found.every(({ blob }) => blobs.has(blob));
    walk.after = found.at(-1)?.key;
    if (found.length < limit) {
      if (walk.isHere && this.settled.size < SETTLED_MAX) this.settled.add(set.name);
      else this.settled.delete(set.name);
      walk.sets.shift();
      walk.after = undefined;
      walk.isHere = true;
    }
    return found.map(({ blob, size }) => ({ blob, size, peers: set.peers, hasLostCopy: set.hasLostCopy }));
  }
}
