/** Queries the coordinator, over `/galaxy/deletion/1`, for the blobs that can be deleted. */
import type { KeptBlob } from '../blobs/blob.js';
import { mayDeleteCall } from '../calls/deletion.js';
import type { Host } from '../runtime/p2p/host.js';
import { call } from '../wire/rpc.js';
import type { Circumstances, Verdict } from './verdict.js';

export async function askMayDelete(
  deps: { host: Pick<Host, 'openStream'>; coordinator: string },
  candidates: readonly KeptBlob[],
  { graceMs, busySince }: Pick<Circumstances, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
): Promise<Verdict[]> {
  const blobs = candidates.map(({ blob, keptAt }) => ({ blob, keptAt }));
  const request = { blobs, graceMs, ...(busySince === undefined ? {} : { busySince }) };
  const { verdicts, late } = await call(deps.host, deps.coordinator, mayDeleteCall, request, signal);
  return verdicts.map((verdict) =>
    verdict.may === 'stay' && verdict.because === 'reports' ? { ...verdict, of: late.slice(0, verdict.of) } : verdict,
  );
}
