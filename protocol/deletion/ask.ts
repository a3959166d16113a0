/** Queries the coordinator, over `/galaxy/deletion/1`, for the blobs that can be deleted. */
import type { BlobRefWithLastKeptTime } from '../blobs/blob.js';
import { checkBlobDeletionCall } from '../calls/deletion.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { callPeer } from '../wire/rpc.js';
import type { BlobDeletionDecision, BlobDeletionDecisionInputs } from './decision.js';

export async function queryDeletableBlobs(
  deps: { host: Pick<P2pHost, 'openStream'>; coordinator: string },
  candidates: readonly BlobRefWithLastKeptTime[],
  { graceMs, busySince }: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
): Promise<BlobDeletionDecision[]> {
  const blobs = candidates.map(({ blob, keptAt }) => ({ blob, keptAt }));
  const request = { blobs, graceMs, ...(busySince === undefined ? {} : { busySince }) };
  const { verdicts, late } = await callPeer(deps.host, deps.coordinator, checkBlobDeletionCall, request, signal);
  return verdicts.map((verdict) =>
    verdict.may === 'stay' && verdict.because === 'reports' ? { ...verdict, of: late.slice(0, verdict.of) } : verdict,
  );
}
