/**
 * Counts blobs by the set of holders that confirmed them. Whether blobs have enough copies is then decided per set, and
 * recomputed only when the holders change. docs/design/architecture.md explains how many sets there can be.
 */
export type FailureDomainLookup = (peer: string) => string | undefined;

export interface HolderSetBlobTotals {
  /** The set's name: its holder numbers in ascending order, joined with dots. */
  name: string;
  blobs: number;
  bytes: number;
  /** The index position of the set's oldest blob, as `<time accepted>/<blob id>`. */
  oldest: string;
}

/**
 * A cached list of the under-replicated holder sets, valid for one copy target and one mapping of holders to failure
 * domains.
 */
interface UnderReplicatedSets {
  copies: number;
  domains: ReadonlyMap<number, string>;
  /** The number of distinct failure domains of each under-replicated set, by set name. */
  sets: Map<string, number>;
}

/** Maximum number of cached results. Status, shutdown and the replicator each query a different number of copies. */
const CACHED_MAX = 8;

export class BlobCountsByHolderSet {
  private readonly sets = new Map<string, HolderSetBlobTotals>();
  private readonly all = { blobs: 0, bytes: 0 };
  private cache: UnderReplicatedSets[] = [];

  constructor(private readonly holders: ReadonlyMap<number, { peer: string }>) {}

  get(name: string): HolderSetBlobTotals | undefined {
    return this.sets.get(name);
  }

  clear(): void {
    this.sets.clear();
    this.cache = [];
    this.all.blobs = 0;
    this.all.bytes = 0;
  }

  /** Stores a holder set's totals, or removes the set if it has no blobs. */
  put(set: HolderSetBlobTotals): void {
    const before = this.sets.get(set.name);
    this.all.blobs += set.blobs - (before?.blobs ?? 0);
    this.all.bytes += set.bytes - (before?.bytes ?? 0);
    if (set.blobs > 0) this.sets.set(set.name, set);
    else this.sets.delete(set.name);
    for (const one of this.cache) {
      if (set.blobs === 0) one.sets.delete(set.name);
      else if (before === undefined) classify(one, set.name);
    }
  }

  /** Returns the names of the holder sets (groups of peers that confirmed the same blobs) that contain this holder. */
  namesWith(holder: number): string[] {
    const isIn = new RegExp(`\\b${holder}\\b`);
    return [...this.sets.keys()].filter((name) => isIn.test(name));
  }

  /** How many blobs the holder has confirmed. */
  heldBy(holder: number): number {
    return this.namesWith(holder).reduce((sum, name) => sum + (this.sets.get(name)?.blobs ?? 0), 0);
  }

  count(copies: number, domainOf: FailureDomainLookup): { safe: Amount; atRisk: Amount; oldest: number | undefined } {
    const atRisk = { blobs: 0, bytes: 0 };
    let oldest: number | undefined;
    for (const name of this.lacking(copies, domainOf).keys()) {
      const set = this.sets.get(name) as HolderSetBlobTotals;
      atRisk.blobs += set.blobs;
      atRisk.bytes += set.bytes;
      oldest = Math.min(oldest ?? Number.POSITIVE_INFINITY, Number.parseInt(set.oldest, 10));
    }
    return {
      safe: { blobs: this.all.blobs - atRisk.blobs, bytes: this.all.bytes - atRisk.bytes },
      atRisk,
      oldest,
    };
  }

  /** Returns the holder sets that span fewer than `copies` failure domains, each with its number of domains. */
  lacking(copies: number, domainOf: FailureDomainLookup): ReadonlyMap<string, number> {
    const domains = new Map<number, string>();
    for (const [holder, { peer }] of this.holders) {
      const domain = domainOf(peer);
      if (domain !== undefined) domains.set(holder, domain);
    }
    const found = this.cache.find((one) => one.copies === copies && isSame(one.domains, domains));
    if (found !== undefined) return found.sets;
    const fresh: UnderReplicatedSets = { copies, domains, sets: new Map() };
    for (const name of this.sets.keys()) classify(fresh, name);
    this.cache = [fresh, ...this.cache].slice(0, CACHED_MAX);
    return fresh.sets;
  }
}

interface Amount {
  blobs: number;
  bytes: number;
}

export function parseHolderNumbersFromSetKey(name: string): number[] {
  return name === '' ? [] : name.split('.').map(Number);
}

function classify({ copies, domains, sets }: UnderReplicatedSets, name: string): void {
  const distinct = new Set<string>();
  for (const holder of parseHolderNumbersFromSetKey(name)) {
    const domain = domains.get(holder);
    if (domain !== undefined) distinct.add(domain);
  }
  if (distinct.size < copies) sets.set(name, distinct.size);
}

function isSame(a: ReadonlyMap<number, string>, b: ReadonlyMap<number, string>): boolean {
  if (a.size !== b.size) return false;
  for (const [holder, domain] of a) if (b.get(holder) !== domain) return false;
  return true;
}
