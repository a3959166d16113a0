/** Queries the coordinator, over `/galaxy/deletion/1`, for the blobs that can be deleted. */

import type { z } from 'zod';
import type { BlobRefWithLastKeptTime } from '../blobs/blob.js';
import { checkBlobDeletionCall, checkIntermediateDeletionCall } from '../calls/deletion.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { callPeer } from '../wire/rpc.js';
import type { BlobDeletionDecision, BlobDeletionDecisionInputs } from './decision.js';
import type { IntermediateFileFacts, IntermediateFileVerdict } from './intermediate-decision.js';
import type { NetworkBlobFacts } from './reclaim-decision.js';

export async function queryDeletableBlobs(
  deps: { host: Pick<P2pHost, 'openStream'>; coordinator: string },
  candidates: readonly BlobRefWithLastKeptTime[],
  { graceMs, busySince }: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
): Promise<BlobDeletionDecision[]> {
  const blobs = candidates.map(({ blob, keptAt }) => ({ blob, keptAt }));
  const request = { blobs, graceMs, ...(busySince === undefined ? {} : { busySince }) };
  return nameLateMembers(await callPeer(deps.host, deps.coordinator, checkBlobDeletionCall, request, signal));
}

/** Asks what the network knows about each blob, whatever its grace period. */
export type EarlyDeletionQuery = (
  blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[],
  early: { wantsReports: boolean },
  signal: AbortSignal,
) => Promise<NetworkBlobFacts[]>;

export async function queryEarlyDeletion(
  deps: { host: Pick<P2pHost, 'openStream'>; coordinator: string },
  ...[blobs, early, signal]: Parameters<EarlyDeletionQuery>
): Promise<NetworkBlobFacts[]> {
  const request = { blobs: [...blobs], graceMs: 0, early };
  const response = await callPeer(deps.host, deps.coordinator, checkBlobDeletionCall, request, signal);
  return nameLateMembers(response).map((verdict, index) => {
    const { endedAt, purge } = response.uses?.[index] ?? {};
    return { verdict, endedAt, purge };
  });
}

/** Asks which blobs are only intermediates, and which of those may go. */
export type IntermediateDeletionQuery = (
  blobs: readonly ({ blob: string } & Omit<IntermediateFileFacts, 'isNeeded'>)[],
  holder: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
) => Promise<IntermediateFileVerdict[]>;

export async function queryIntermediateDeletion(
  deps: { host: Pick<P2pHost, 'openStream'>; coordinator: string },
  ...[blobs, holder, signal]: Parameters<IntermediateDeletionQuery>
): Promise<IntermediateFileVerdict[]> {
  const request = { ...holder, blobs: [...blobs] };
  return (await callPeer(deps.host, deps.coordinator, checkIntermediateDeletionCall, request, signal)).verdicts;
}

function nameLateMembers({ verdicts, late }: z.output<typeof checkBlobDeletionCall.response>): BlobDeletionDecision[] {
  return verdicts.map((verdict) =>
    verdict.may === 'stay' && verdict.because === 'reports' ? { ...verdict, of: late.slice(0, verdict.of) } : verdict,
  );
}
