/**
 * Decides whether to offload a queued job, and to which peer. A lender accepts a job only into a free slot, so the cost
 * of offloading is just the handover and the data transfer.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';

/** Fixed cost of offloading a job (requests, fsyncs, returning the outcome). Jobs that start sooner stay local. */
export const JOB_OFFLOAD_OVERHEAD_MS = 2000;
/**
 * Bandwidth assumed until it has been measured: a conservative 80 Mbit/s, so that jobs with large inputs stay local.
 */
export const ASSUMED_TRANSFER_BYTES_PER_SECOND = 10e6;

export type JobSlotLenderCandidate = Pick<
  PeerStatus,
  'peerId' | 'state' | 'routable' | 'awayUntil' | 'slots' | 'running'
> & {
  name: string;
};

export interface LocalJobQueueWaitEstimate {
  ms: number;
  /** Whether the wait is only a guess, because no run has finished on this node yet. */
  isAssumed: boolean;
}

export interface JobOffloadDecisionInput {
  wait: LocalJobQueueWaitEstimate;
  inputBytes: number;
  /** Measured bandwidth to other nodes, or undefined if nothing has been sent yet. */
  bytesPerSecond: number | undefined;
  peers: readonly ({ peer: string; name: string } & ({ whyNot: string } | { lackingBytes: number }))[];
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
  return peer.running < peer.slots ? undefined : 'it has no free slot';
}

export function chooseFastestLender({
  wait,
  inputBytes,
  bytesPerSecond,
  peers,
}: JobOffloadDecisionInput): JobOffloadDecision {
  const isMeasured = bytesPerSecond !== undefined && bytesPerSecond > 0;
  const rate = isMeasured ? bytesPerSecond : ASSUMED_TRANSFER_BYTES_PER_SECOND;
  const link = `${formatBytes(rate)}/s (${isMeasured ? 'measured' : 'assumed'})`;
  const guess = wait.isAssumed ? ' (a guess based on the jobs now running)' : '';
  const reasons = [`On this node the job would wait ${formatDuration(wait.ms)}${guess}.`];
  let best: { peer: string; name: string; ms: number } | undefined;
  for (const one of peers) {
    if ('whyNot' in one) {
      reasons.push(`Cannot use ${one.name}: ${one.whyNot.replace(/\.$/, '')}.`);
      continue;
    }
    const lacking = Math.min(one.lackingBytes, inputBytes);
    // Assume that the outputs will be as large as the inputs.
    const ms = JOB_OFFLOAD_OVERHEAD_MS + ((lacking + inputBytes) / rate) * 1000;
    const bytes = `${formatBytes(lacking)} to send and about ${formatBytes(inputBytes)} to receive`;
    reasons.push(
      `${one.name} has a free slot, and the transfer would take ${formatDuration(ms)}: ${bytes} at ${link}.`,
    );
    if (ms < (best?.ms ?? wait.ms)) best = { peer: one.peer, name: one.name, ms };
  }
  reasons.push(
    best === undefined
      ? 'The job stays on this node: no other node would be faster.'
      : `The job is offloaded to ${best.name}.`,
  );
  return { to: best && { peer: best.peer, name: best.name }, reasons };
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
