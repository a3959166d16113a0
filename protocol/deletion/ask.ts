/** Queries the coordinator, over `/galaxy/deletion/1`, for the blobs that can be deleted. */
import type { RetainedBlob } from '../blobs/blob.js';
import { mayDeleteCall } from '../calls/deletion.js';
import type { Host } from '../runtime/p2p/host.js';
import { callPeer } from '../wire/rpc.js';
import type { BlobDeletionContext, BlobDeletionDecision } from './decision.js';

export async function queryDeletableBlobs(
  deps: { host: Pick<Host, 'openStream'>; coordinator: string },
  candidates: readonly RetainedBlob[],
  { graceMs, busySince }: Pick<BlobDeletionContext, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
): Promise<BlobDeletionDecision[]> {
  const blobs = candidates.map(({ blob, keptAt }) => ({ blob, keptAt }));
  const request = { blobs, graceMs, ...(busySince === undefined ? {} : { busySince }) };
  const { verdicts, late } = await callPeer(deps.host, deps.coordinator, mayDeleteCall, request, signal);
  return verdicts.map((verdict) =>
    verdict.may === 'stay' && verdict.because === 'reports' ? { ...verdict, of: late.slice(0, verdict.of) } : verdict,
  );
}
