/**
 * The coordinator's handlers for `/galaxy/deletion/1`, which tell a holder which of its blobs are no longer referenced.
 */

import { checkBlobDeletionCall } from '../../protocol/calls/deletion.js';
import type { BlobDeletionDecision } from '../../protocol/deletion/decision.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, type RpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { UnreferencedBlobChecker } from '../repository/deletion-checker.js';

export async function serveBlobDeletionRpc(deps: {
  host: Pick<P2pHost, 'handle'>;
  judges: Pick<UnreferencedBlobChecker, 'judgeFor'>;
  /** Handlers for the deletion protocol's calls other than `checkBlobDeletionCall`. */
  calls?: readonly RpcHandler[];
  clock: Clock;
  log: Logger;
}): Promise<void> {
  const mayDelete = defineRpcHandler(checkBlobDeletionCall, async ({ blobs, graceMs, busySince }) => {
    const verdicts = await deps.judges.judgeFor(blobs, { graceMs, busySince });
    // Nodes whose reports are overdue can block deletion. Each blob's blocking nodes are a prefix of one common list,
    // so send that list once and only a count per blob.
    const late = verdicts.reduce<string[]>((longest, verdict) => {
      const names = lateOf(verdict);
      return names.length > longest.length ? names : longest;
    }, []);
    return {
      verdicts: verdicts.map((verdict) =>
        verdict.may === 'stay' && verdict.because === 'reports' ? { ...verdict, of: verdict.of.length } : verdict,
      ),
      late,
    };
  });
  await serveCalls(deps, 'deletion', [mayDelete, ...(deps.calls ?? [])]);
}

function lateOf(verdict: BlobDeletionDecision): string[] {
  return verdict.may === 'stay' && verdict.because === 'reports' ? verdict.of : [];
}
