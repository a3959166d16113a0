/**
 * Whether a waiting job goes to another node, and to which. Pure: the queue here and what the peers say in, a peer and the reasons
 * out. A lender takes a job only into a free slot, so the wait there is the hand-over and the transfer, or it has refused.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import { inBytes, inTime } from '../../../protocol/runtime/text/amounts.js';

/** Calls, syncs and the way back of the outcome. A job that starts here sooner is never worth sending. */
export const HAND_OVER_MS = 2000;
/** Until this node has measured its link: 80 Mbit/s, which is slow for an institution, so large inputs stay. */
export const ASSUMED_BYTES_PER_SECOND = 10e6;

export type Peer = Pick<PeerStatus, 'peerId' | 'state' | 'routable' | 'awayUntil' | 'slots' | 'running'> & {
  name: string;
};

export interface Wait {
  ms: number;
  /** No run has ended here yet, so the figure is a guess. */
  isAssumed: boolean;
}

export interface ChoiceFacts {
  wait: Wait;
  inputBytes: number;
  /** Measured; undefined while nothing was sent. */
  bytesPerSecond: number | undefined;
  peers: readonly ({ peer: string; name: string } & ({ whyNot: string } | { lackingBytes: number }))[];
}

export interface Choice {
  /** Undefined: it stays. */
  to: { peer: string; name: string } | undefined;
  reasons: string[];
}

/**
 * The wait of a job in the queue. Before any run has ended, each is taken to need as long again as the oldest has run so far: the
 * guess grows while nothing ends, so a first burst of long jobs is lent after seconds, and one of short jobs is not.
 */
export function waitHere(
  expectedMs: number | undefined,
  queue: { costAhead: number; slots: number; oldestRunMs: number },
): Wait {
  if (expectedMs !== undefined) return { ms: expectedMs, isAssumed: false };
  const rounds = 1 + Math.floor(queue.costAhead / Math.max(1, queue.slots));
  return { ms: Math.max(0, queue.oldestRunMs) * rounds, isAssumed: true };
}

/** Why a peer is not even asked. `hasHad`: the job was offered to it before. */
export function whyNotPeer(peer: Peer, maySendTo: readonly string[] | null, hasHad: boolean): string | undefined {
  if (maySendTo !== null && !maySendTo.includes(peer.name)) return 'it is not among replication.maySendTo';
  if (peer.state === 'draining') return 'it is leaving the network';
  if (peer.awayUntil !== undefined) return 'it is away';
  if (peer.state !== 'serving' || !peer.routable) return 'it does not serve';
  if (hasHad) return 'it has had this job before';
  return peer.running < peer.slots ? undefined : 'it has no free slot';
}

export function choose({ wait, inputBytes, bytesPerSecond, peers }: ChoiceFacts): Choice {
  const isMeasured = bytesPerSecond !== undefined && bytesPerSecond > 0;
  const rate = isMeasured ? bytesPerSecond : ASSUMED_BYTES_PER_SECOND;
  const link = `${inBytes(rate)}/s (${isMeasured ? 'measured' : 'assumed'})`;
  const guess = wait.isAssumed ? ', if what runs takes as long again' : '';
  const reasons = [`Here it would wait ${inTime(wait.ms)}${guess}.`];
  let best: { peer: string; name: string; ms: number } | undefined;
  for (const one of peers) {
    if ('whyNot' in one) {
      reasons.push(`Not ${one.name}: ${one.whyNot.replace(/\.$/, '')}.`);
      continue;
    }
    const lacking = Math.min(one.lackingBytes, inputBytes);
    // Nobody knows how large the outputs will be; they are taken to be as large as the inputs.
    const ms = HAND_OVER_MS + ((lacking + inputBytes) / rate) * 1000;
    const bytes = `${inBytes(lacking)} there and about ${inBytes(inputBytes)} back`;
    reasons.push(`${one.name} has a free slot, and would cost ${inTime(ms)}: ${bytes} at ${link}.`);
    if (ms < (best?.ms ?? wait.ms)) best = { peer: one.peer, name: one.name, ms };
  }
  reasons.push(best === undefined ? 'It stays: no other node is sooner.' : `It goes to ${best.name}.`);
  return { to: best && { peer: best.peer, name: best.name }, reasons };
}

/** Chooses a peer for a job that cannot run here: the one that has had it least often, and then lacks the fewest bytes. */
export function chooseAny(peers: ChoiceFacts['peers'], had: readonly string[]): Choice {
  const times = ({ peer }: { peer: string }) => had.filter((one) => one === peer).length;
  const [best] = peers
    .filter((one) => 'lackingBytes' in one)
    .sort((a, b) => times(a) - times(b) || a.lackingBytes - b.lackingBytes);
  const reasons = peers.flatMap((one) => ('whyNot' in one ? `Not ${one.name}: ${one.whyNot.replace(/\.$/, '')}.` : []));
  const verdict = best
    ? `It goes to ${best.name}, which has what this node lacks.`
    : 'It waits: no other node takes it.';
  return { to: best && { peer: best.peer, name: best.name }, reasons: [...reasons, verdict] };
}
