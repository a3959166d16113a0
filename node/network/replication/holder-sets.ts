/**
 * Blobs counted by who has confirmed them. Whether enough institutions have each blob is a question about sets, asked again
 * only when a holder comes, goes or changes sides. How many sets there can be: docs/ARCHITECTURE.md.
 */
export type DomainOf = (peer: string) => string | undefined;

export interface HolderSet {
  /** The holders' numbers in order, with dots between them. */
  name: string;
  blobs: number;
  bytes: number;
  /** Its oldest blob: when that was accepted, a slash, its id. */
  oldest: string;
}

/** The sets that lack copies, as long as the same institutions count. */
interface Lacking {
  copies: number;
  domains: ReadonlyMap<number, string>;
  /** Name → distinct domains. */
  sets: Map<string, number>;
}

/** Status, a stop and the replicator each ask for a number of copies of their own. */
const KNOWN_MAX = 8;

export class HolderSets {
  private readonly sets = new Map<string, HolderSet>();
  private readonly all = { blobs: 0, bytes: 0 };
  private known: Lacking[] = [];

  constructor(private readonly holders: ReadonlyMap<number, { peer: string }>) {}

  get(name: string): HolderSet | undefined {
    return this.sets.get(name);
  }

  clear(): void {
    this.sets.clear();
    this.known = [];
    this.all.blobs = 0;
    this.all.bytes = 0;
  }

  /** One without blobs goes. */
  put(set: HolderSet): void {
    const before = this.sets.get(set.name);
    this.all.blobs += set.blobs - (before?.blobs ?? 0);
    this.all.bytes += set.bytes - (before?.bytes ?? 0);
    if (set.blobs > 0) this.sets.set(set.name, set);
    else this.sets.delete(set.name);
    for (const one of this.known) {
      if (set.blobs === 0) one.sets.delete(set.name);
      else if (before === undefined) classify(one, set.name);
    }
  }

  /** The sets that the holder is in. */
  namesWith(holder: number): string[] {
    const isIn = new RegExp(`\\b${holder}\\b`);
    return [...this.sets.keys()].filter((name) => isIn.test(name));
  }

  /** How many blobs the holder has confirmed. */
  heldBy(holder: number): number {
    return this.namesWith(holder).reduce((sum, name) => sum + (this.sets.get(name)?.blobs ?? 0), 0);
  }

  count(copies: number, domainOf: DomainOf): { safe: Amount; atRisk: Amount; oldest: number | undefined } {
    const atRisk = { blobs: 0, bytes: 0 };
    let oldest: number | undefined;
    for (const name of this.lacking(copies, domainOf).keys()) {
      const set = this.sets.get(name) as HolderSet;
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

  /** Sets whose blobs fewer than `copies` distinct domains have, with how many have them. */
  lacking(copies: number, domainOf: DomainOf): ReadonlyMap<string, number> {
    const domains = new Map<number, string>();
    for (const [holder, { peer }] of this.holders) {
      const domain = domainOf(peer);
      if (domain !== undefined) domains.set(holder, domain);
    }
    const found = this.known.find((one) => one.copies === copies && isSame(one.domains, domains));
    if (found !== undefined) return found.sets;
    const fresh: Lacking = { copies, domains, sets: new Map() };
    for (const name of this.sets.keys()) classify(fresh, name);
    this.known = [fresh, ...this.known].slice(0, KNOWN_MAX);
    return fresh.sets;
  }
}

interface Amount {
  blobs: number;
  bytes: number;
}

export function holdersOf(name: string): number[] {
  return name === '' ? [] : name.split('.').map(Number);
}

function classify({ copies, domains, sets }: Lacking, name: string): void {
  const distinct = new Set<string>();
  for (const holder of holdersOf(name)) {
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
