/**
 * Which node serves an account while the coordinator is away: pure. Nodes that hear the same words choose the same one. Nodes
 * that do not may choose two, which splits nothing: both write guest segments, and the home merges them.
 */
import { createHash } from 'node:crypto';
import type { Whereabouts } from '../../../protocol/calls/detour.js';
import type { BlobOwner } from '../../../protocol/calls/placement.js';
import type { Liveness } from '../../../protocol/membership/liveness.js';

export interface Home {
  epoch: number;
  /** PeerId. */
  home: string;
}

/** What one member knows of the account. The signature of its lease was checked. */
export interface Word {
  peer: string;
  role: NonNullable<Whereabouts['known']>['role'];
  lease: Home & { account: string; token: string; origin?: string | undefined };
  movedTo?: Home | undefined;
}

export interface Heard {
  words: readonly Word[];
  /** Some member hears the coordinator, so only this node is cut off from it. */
  isCoordinatorHeard: boolean;
}

export type Way =
  | { to: 'home' | 'stand-in'; peer: string; reason: string }
  /** `wait`: the members will know more in seconds. `network`: the network's address leads on. */
  | { to: 'wait' | 'network' | 'nobody'; reason: string };

/** Another node that serves an account. */
export interface Destination {
  peer: string;
  owner: BlobOwner;
  /** Only this node is cut off from the coordinator, so the home applies the usual rules for proxies. */
  isCoordinatorHeard: boolean;
}

export interface WayFacts {
  livenessOf(peer: string): Liveness | undefined;
  /** A member of an older version would refuse guest segments, and all that their writer writes after them. */
  allReadGuests: boolean;
}

/** The last home that anybody knows of. */
export function lastHome(words: readonly Word[]): Home | undefined {
  return newest(words.flatMap(({ lease, movedTo }) => (movedTo ? [lease, movedTo] : [lease])));
}

export function newest<T extends { epoch: number }>(all: readonly T[]): T | undefined {
  return all.toSorted((a, b) => b.epoch - a.epoch)[0];
}

/** The last home, when it has answered that it serves the account. */
export function servingHome(words: readonly Word[]): string | undefined {
  const home = lastHome(words)?.home;
  return words.find(({ peer, role }) => peer === home && role === 'home')?.peer;
}

export function chooseWay({ words, isCoordinatorHeard }: Heard, facts: WayFacts): Way {
  if (isCoordinatorHeard) return { to: 'network', reason: 'other members hear the coordinator' };
  const last = lastHome(words);
  if (last === undefined) return { to: 'nobody', reason: 'no node that answers knows the account' };
  // Until a stand-in has handed the account back, the home lacks what was written there.
  const standing = first(words, 'stand-in');
  if (standing !== undefined) return { to: 'stand-in', peer: standing, reason: 'it stands in already' };
  if (servingHome(words) !== undefined) return { to: 'home', peer: last.home, reason: 'it is the home' };
  const liveness = facts.livenessOf(last.home);
  // A node that answers and does not serve never got the lease, and cannot get it before the coordinator is back.
  const hasNoLease = words.some(({ peer }) => peer === last.home);
  if (liveness !== 'dead' && liveness !== 'left' && !hasNoLease) {
    return { to: 'wait', reason: 'its home does not answer, and is not known to be gone' };
  }
  if (!facts.allReadGuests) {
    return { to: 'nobody', reason: 'its home is gone, and no node may stand in while some run an older version' };
  }
  const ready = first(words, 'ready');
  if (ready === undefined) return { to: 'nobody', reason: 'its home is gone, and no node with a copy can stand in' };
  return { to: 'stand-in', peer: ready, reason: 'the home is gone, and this node has a copy of the log' };
}

/** Those that followed the last home come first; among them a hash spreads its users evenly. */
function first(words: readonly Word[], wanted: Word['role']): string | undefined {
  const lot = ({ lease, peer }: Word) => createHash('sha256').update(`${lease.account} ${peer}`).digest();
  return words
    .filter(({ role }) => role === wanted)
    .sort((a, b) => b.lease.epoch - a.lease.epoch || lot(a).compare(lot(b)))[0]?.peer;
}
