/**
 * Blobs that may lack copies and are to be looked at: first those that a change has named, then what is found on the disk,
 * what the fewest institutions have first. Only some are in memory at a time, however many there are.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { confirmedOf, type LackingSet, type Ledger } from './ledger.js';
import type { Confirmed } from './repair.js';

export interface LackingBlob extends Confirmed {
  blob: BlobId;
  size: number;
}

export interface SetToWalk extends LackingSet {
  /** Whether any holder could take one more copy of its blobs. */
  canBeTaken(): boolean;
}

interface Walk {
  sets: LackingSet[];
  /** Where the next slice of the first of them goes on. */
  after?: string;
  /** Of the first of them nothing was missing here yet. */
  isHere: boolean;
}

/** More are not remembered by name: the disk knows them. */
const NAMED_MAX = 10_000;
/** Sets of holders that are remembered as settled. */
const SETTLED_MAX = 10_000;

export class Backlog {
  private readonly named = new Set<BlobId>();
  private walk: Walk | undefined;
  private isDue = true;
  private looking = 0;
  /** The last walk left out what nobody can take. */
  hasSkipped = false;
  /** Sets walked to their end, of which every blob is here: only a holder that can take more is a reason to walk them again. */
  private readonly settled = new Set<string>();

  constructor(
    private readonly deps: {
      ledger: Pick<Ledger, 'find' | 'slice'>;
      blobs: { has(blob: BlobId): boolean };
      /** The sets whose blobs are to be copied now, the rarest first. */
      sets: () => SetToWalk[];
    },
  ) {}

  get hasNamed(): boolean {
    return this.named.size > 0;
  }

  /** Nothing waits, and nothing is being looked up. */
  get isEmpty(): boolean {
    return this.named.size === 0 && this.walk === undefined && !this.isDue && this.looking === 0;
  }

  add(blobs: Iterable<BlobId>): void {
    for (const blob of blobs) {
      if (this.named.size < NAMED_MAX) {
        this.named.add(blob);
        continue;
      }
      this.isDue = true;
      this.settled.clear();
    }
  }

  /** All that lacks copies is looked at again. */
  restart(): void {
    this.walk = undefined;
    this.isDue = true;
  }

  /** May be none though more wait: see `isEmpty`. */
  async next(limit: number): Promise<LackingBlob[]> {
    this.looking += 1;
    try {
      return this.named.size > 0 ? await this.nextNamed(limit) : await this.nextFound(limit);
    } finally {
      this.looking -= 1;
    }
  }

  private async nextNamed(limit: number): Promise<LackingBlob[]> {
    const blobs: BlobId[] = [];
    for (const blob of this.named) {
      if (blobs.length >= limit) break;
      this.named.delete(blob);
      blobs.push(blob);
    }
    const found = await this.deps.ledger.find(blobs);
    return [...found].map(([blob, tracked]) => ({ blob, size: tracked.size, ...confirmedOf(tracked) }));
  }

  private async nextFound(limit: number): Promise<LackingBlob[]> {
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
