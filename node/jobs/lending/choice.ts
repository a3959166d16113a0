/**
 * Decides where a waiting job finishes first: on this node, at a lender or on a volunteer. The run itself is assumed to
 * take equally long everywhere, so only waits and transfers are compared.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';

/** Fixed cost of offloading a job (requests, fsyncs, returning the outcome). Jobs that start sooner stay local. */
export const JOB_OFFLOAD_OVERHEAD_MS = 2000;
/** The same cost for a volunteer, which is always connected and needs no query. */
export const VOLUNTEER_OVERHEAD_MS = 500;
/**
 * Bandwidth assumed until it has been measured: a conservative 80 Mbit/s, so that jobs with large inputs stay local.
 */
export const ASSUMED_TRANSFER_BYTES_PER_SECOND = 10e6;

export type JobSlotLenderCandidate = Pick<
  PeerStatus,
  'peerId' | 'state' | 'routable' | 'awayUntil' | 'slots' | 'running' | 'spareCores'
> & {
  name: string;
};

export interface LocalJobQueueWaitEstimate {
  ms: number;
  /** Whether the wait is only a guess, because no run has finished on this node yet. */
  isAssumed: boolean;
}

/** A place that can run the job. */
export interface AvailableJobPlace {
  lackingBytes: number;
  /** Measured speed of the link to this place, if it is known. */
  bytesPerSecond?: number | undefined;
  /** The expected wait in its queue. Absent if it has a free slot. */
  waitMs?: number | undefined;
  isVolunteer?: boolean;
}

export interface JobOffloadDecisionInput {
  wait: LocalJobQueueWaitEstimate;
  inputBytes: number;
  /** The part of the inputs that this node would have to fetch. */
  homeLackingBytes?: number | undefined;
  /** The expected size of the outputs. Defaults to that of the inputs. */
  outputBytes?: number | undefined;
  /** Measured bandwidth to other nodes, or undefined if nothing has been sent yet. */
  bytesPerSecond: number | undefined;
  peers: readonly ({ peer: string; name: string } & ({ whyNot: string } | AvailableJobPlace))[];
}

export interface JobOffloadDecision {
  /** The chosen lender, or undefined if the job stays on this node. */
  to: { peer: string; name: string } | undefined;
  reasons: string[];
}

/**
 * Estimates a job's wait in the local queue. Until a run has finished, assumes that each takes as long again as the
 * oldest has run so far. A first burst of long jobs is then offloaded within seconds, and a burst of short jobs is not.
 */
export function estimateLocalWait(
  expectedMs: number | undefined,
  queue: { costAhead: number; slots: number; oldestRunMs: number },
): LocalJobQueueWaitEstimate {
  if (expectedMs !== undefined) return { ms: expectedMs, isAssumed: false };
  const rounds = 1 + Math.floor(queue.costAhead / Math.max(1, queue.slots));
  return { ms: Math.max(0, queue.oldestRunMs) * rounds, isAssumed: true };
}

/** Returns why a peer is not a candidate lender, if so. `wasOfferedJob` means that it was offered the job before. */
export function checkLenderEligibility(
  peer: JobSlotLenderCandidate,
  maySendTo: readonly string[] | null,
  wasOfferedJob: boolean,
): string | undefined {
  if (maySendTo !== null && !maySendTo.includes(peer.name)) return 'it is not listed in replication.maySendTo';
  if (peer.state === 'draining') return 'it is leaving the network';
  if (peer.awayUntil !== undefined) return 'it is temporarily away';
  if (peer.state !== 'serving' || !peer.routable) return 'it is not available';
  if (wasOfferedJob) return 'it has already been offered this job';
  return peer.running < peer.slots || peer.spareCores ? undefined : 'it has no free slot';
}

export function chooseFastestLender(input: JobOffloadDecisionInput): JobOffloadDecision {
  const { wait, inputBytes, homeLackingBytes = 0, outputBytes = inputBytes, peers } = input;
  const places = peers.filter((one) => 'lackingBytes' in one);
  const linkTo = (place?: AvailableJobPlace) => describeLink(place?.bytesPerSecond ?? input.bytesPerSecond);
  // This node would fetch from the place that has most of the inputs.
  const fetchLink = linkTo([...places].sort((a, b) => a.lackingBytes - b.lackingBytes)[0]);
  const fetchMs = (homeLackingBytes / fetchLink.rate) * 1000;
  const guess = wait.isAssumed ? ' (a guess based on the jobs now running)' : '';
  const reasons = [`On this node the job would wait ${formatDuration(wait.ms)}${guess}.`];
  if (homeLackingBytes > 0)
    reasons.push(
      `This node would first fetch ${formatBytes(homeLackingBytes)}, in ${formatDuration(fetchMs)} at ${fetchLink.text}.`,
    );
  let best: { peer: string; name: string; ms: number } | undefined;
  for (const one of peers) {
    if ('whyNot' in one) {
      reasons.push(`Cannot use ${one.name}: ${one.whyNot.replace(/\.$/, '')}.`);
      continue;
    }
    const lacking = Math.min(one.lackingBytes, inputBytes);
    const link = linkTo(one);
    // A place that moves no more bytes than this node wins a near tie, because that also spares the link.
    const sparesLink = homeLackingBytes > 0 && lacking + outputBytes <= homeLackingBytes;
    const overheadMs = sparesLink ? 0 : one.isVolunteer ? VOLUNTEER_OVERHEAD_MS : JOB_OFFLOAD_OVERHEAD_MS;
    const transferMs = overheadMs + ((lacking + outputBytes) / link.rate) * 1000;
    const ms = transferMs + (one.waitMs ?? 0);
    const slot = one.waitMs ? `would start the job after ${formatDuration(one.waitMs)}` : 'has a free slot';
    const bytes = `${formatBytes(lacking)} to send and about ${formatBytes(outputBytes)} to receive`;
    reasons.push(
      `${one.name} ${slot}, and the transfer would take ${formatDuration(transferMs)}: ${bytes} at ${link.text}.`,
    );
    const beatsHome = sparesLink ? ms <= wait.ms + fetchMs : ms < wait.ms + fetchMs;
    if (beatsHome && ms < (best?.ms ?? Number.POSITIVE_INFINITY)) best = { peer: one.peer, name: one.name, ms };
  }
  const others = places.some(({ isVolunteer }) => isVolunteer) ? 'volunteer' : 'other node';
  reasons.push(
    best === undefined
      ? `The job stays on this node: no ${others} would be faster.`
      : `The job is offloaded to ${best.name}.`,
  );
  return { to: best && { peer: best.peer, name: best.name }, reasons };
}

function describeLink(measured: number | undefined): { rate: number; text: string } {
  const isMeasured = measured !== undefined && measured > 0;
  const rate = isMeasured ? measured : ASSUMED_TRANSFER_BYTES_PER_SECOND;
  return { rate, text: `${formatBytes(rate)}/s (${isMeasured ? 'measured' : 'assumed'})` };
}

/**
 * Chooses a lender for a job that this node cannot run: the peer tried least often, then the one missing the least
 * input data.
 */
export function chooseLenderForUnrunnableJob(
  peers: JobOffloadDecisionInput['peers'],
  had: readonly string[],
): JobOffloadDecision {
  const times = ({ peer }: { peer: string }) => had.filter((one) => one === peer).length;
  const [best] = peers
    .filter((one) => 'lackingBytes' in one)
    .sort((a, b) => times(a) - times(b) || a.lackingBytes - b.lackingBytes);
  const reasons = peers.flatMap((one) =>
    'whyNot' in one ? `Cannot use ${one.name}: ${one.whyNot.replace(/\.$/, '')}.` : [],
  );
  const conclusion = best
    ? `The job is offloaded to ${best.name}, which has the tool and data that it needs.`
    : 'The job is waiting: no other node can accept it.';
  return { to: best && { peer: best.peer, name: best.name }, reasons: [...reasons, conclusion] };
}
