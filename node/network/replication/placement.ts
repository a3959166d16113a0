/**
 * Chooses the holders for a blob or a log by rendezvous hashing, weighted by configured capacity (Thaler and
 * Ravishankar 1998; weights as in Schindelhauer and Schomaker 2005). Holders are in other institutions, and the
 * repository is preferred but never required. Free space is a filter, not a weight, because changing weights would keep
 * moving data. Existing copies are recorded in the ledger and never recomputed.
 */
import { createHash } from 'node:crypto';
import { explainUncountedHolderCopies, isHolderReachable, type ReplicaHolder } from './holders.js';

export interface ReplicaPlacementRequest {
  /** The rendezvous hashing key: a blob id, or a node's PeerId when choosing its log partners. */
  key: string;
  sizeBytes: number;
  /** The target number of copies, each in a different failure domain. */
  copies: number;
  ownDomain: string | undefined;
  /** The failure domains that already hold a confirmed copy. */
  placedDomains: ReadonlySet<string>;
  /** The institutions that may hold this node's data, or null for all. The repository is always allowed. */
  maySendTo: readonly string[] | null;
  /** The institutions that own the data. They are allowed as holders regardless of this node's `maySendTo`. */
  owners?: readonly (string | undefined)[] | undefined;
}

export interface ReplicaHolderSelection {
  /** The chosen holders, in order of preference. */
  chosen: ReplicaHolder[];
  /** The candidates that were not chosen, each with the reason. */
  passedOver: { peer: string; reason: string }[];
  /** Number of copies that could not be placed, because there are too few suitable failure domains. */
  missing: number;
}

export function chooseHolders(
  request: ReplicaPlacementRequest,
  candidates: readonly ReplicaHolder[],
): ReplicaHolderSelection {
  const passedOver: ReplicaHolderSelection['passedOver'] = [];
  const fit = candidates.filter((candidate) => {
    const reason = getRejectionReason(request, candidate);
    if (reason) passedOver.push({ peer: candidate.peer, reason });
    return reason === undefined;
  });
  const ranked = fit
    .map((candidate) => ({ candidate, score: score(request.key, candidate) }))
    .sort((a, b) => b.score - a.score || (a.candidate.peer < b.candidate.peer ? -1 : 1));
  const domains = new Set(request.placedDomains);
  const wanted = Math.max(0, request.copies - domains.size);
  const chosen: ReplicaHolder[] = [];
  for (const { candidate } of ranked) {
    if (domains.has(candidate.domain)) {
      passedOver.push({ peer: candidate.peer, reason: `${candidate.domain} holds a copy already` });
    } else if (chosen.length >= wanted) {
      passedOver.push({ peer: candidate.peer, reason: 'enough copies' });
    } else {
      chosen.push(candidate);
      domains.add(candidate.domain);
    }
  }
  return { chosen, passedOver, missing: wanted - chosen.length };
}

/**
 * Guesses which holders have a key's data, by ranking them as a placement would now. The shared repository comes last.
 */
export function rankLikelyHolders(key: string, holders: readonly ReplicaHolder[], count: number): ReplicaHolder[] {
  return holders
    .filter(isHolderReachable)
    .map((holder) => ({ holder, score: holder.kind === 'repository' ? 0 : score(key, holder) }))
    .sort((a, b) => b.score - a.score)
    .slice(0, count)
    .map(({ holder }) => holder);
}

/** Chooses up to `count` serving nodes of this node's institution for a key, by rendezvous hashing. */
export function chooseSameInstitutionHolders(
  key: string,
  own: string | undefined,
  holders: readonly ReplicaHolder[],
  count: number,
): ReplicaHolder[] {
  const siblings = holders.filter(({ kind, domain, serving }) => kind === 'node' && domain === own && serving);
  return rankLikelyHolders(key, siblings, count);
}

function getRejectionReason(request: ReplicaPlacementRequest, candidate: ReplicaHolder): string | undefined {
  const reason = explainUncountedHolderCopies(candidate, request.ownDomain);
  if (reason) return reason;
  if (!isHolderReachable(candidate)) return 'not connected';
  if (candidate.freeBytes < request.sizeBytes) return 'not enough free space';
  if (candidate.kind === 'repository' || request.owners?.includes(candidate.domain)) return undefined;
  if (request.maySendTo !== null && !request.maySendTo.includes(candidate.domain))
    return 'not among replication.maySendTo';
  return undefined;
}

/**
 * Returns a holder's rendezvous score: infinite for the repository, otherwise capacity / -ln(u), with u uniform from
 * hash(key, peer).
 */
function score(key: string, candidate: ReplicaHolder): number {
  if (candidate.kind === 'repository') return Number.POSITIVE_INFINITY;
  const digest = createHash('sha256').update(key).update('\0').update(candidate.peer).digest();
  const uniform = (digest.readUIntBE(0, 6) + 0.5) / 2 ** 48;
  return Math.max(1, candidate.capacityBytes) / -Math.log(uniform);
}
