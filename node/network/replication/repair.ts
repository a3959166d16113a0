/**
 * What the absence of a holder means, and which copies a blob needs now: pure. See docs/decisions/031-repair.md.
 *
 *   there → away (it said until when) → there, or missing when that time has passed
 *   there → missing (its copies count no more) → there, or gone after the grace period (its copies are replaced) → there
 */
import { type Holder, type HolderAbsence, whyNoHolder } from './holders.js';

/** A shorter silence raises no alarm. The repository cannot announce a restart, so it gets the time for one. */
const NOTICE_MS = { node: 10_000, repository: 60_000 };

export function absenceAfter(silentMs: number, kind: Holder['kind'], graceMs: number): HolderAbsence | undefined {
  if (silentMs < NOTICE_MS[kind]) return undefined;
  return silentMs < graceMs ? 'missing' : 'gone';
}

export interface Confirmed {
  peers: readonly string[];
  /** It once had a copy that no peer here stands for: a confirmation lapsed, or its former home was lost. */
  hasLostCopy?: boolean | undefined;
}

export interface Situation {
  /** Every member that is not revoked, by PeerId. */
  holders: ReadonlyMap<string, Holder>;
  ownDomain: string | undefined;
  copies: number;
  /** A node that drains waits for nobody to come back, and none of its copies is a repair. */
  isLeaving: boolean;
}

export interface Need {
  /** `awaited`: it lacks only the copies of holders that may come back. */
  is: 'nothing' | 'awaited' | 'first' | 'further' | 'repair';
  /** The domains that have a copy that counts, and how many there should be after the next copies. */
  have: Set<string>;
  wanted: number;
}

export function needOf({ peers, hasLostCopy = false }: Confirmed, situation: Situation): Need {
  const { holders, ownDomain, copies, isLeaving } = situation;
  const have = new Set<string>();
  const expected = new Set<string>();
  let isLoss = hasLostCopy;
  for (const peer of peers) {
    const holder = holders.get(peer);
    if (holder === undefined || holder.absence === 'gone') isLoss = true;
    else if (whyNoHolder({ ...holder, absence: undefined }, ownDomain) === undefined) {
      expected.add(holder.domain);
      if (holder.absence !== 'missing') have.add(holder.domain);
    }
  }
  if (have.size >= copies) return { is: 'nothing', have, wanted: copies };
  const isRepair = isLoss && !isLeaving;
  const wanted = isLeaving ? copies : copies - (expected.size - have.size);
  if (have.size === 0) return { is: 'first', have, wanted: isRepair ? 1 : Math.max(1, wanted) };
  if (have.size >= wanted) return { is: 'awaited', have, wanted };
  return { is: isRepair ? 'repair' : 'further', have, wanted };
}

export function isToCopy({ is }: Need): boolean {
  return is !== 'nothing' && is !== 'awaited';
}
