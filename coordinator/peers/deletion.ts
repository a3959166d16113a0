/**
 * The coordinator's handlers for `/galaxy/deletion/1`, which tell a holder which of its blobs are no longer referenced.
 */

import { checkBlobDeletionCall, checkIntermediateDeletionCall } from '../../protocol/calls/deletion.js';
import type { BlobDeletionDecision } from '../../protocol/deletion/decision.js';
import type { BlobPurge } from '../../protocol/deletion/reclaim-decision.js';
import type { BlobUseReader } from '../../protocol/log/blob-uses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, type RpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { UnreferencedBlobChecker } from '../repository/deletion-checker.js';
import type { NodeToCoordinatorLogWatermarks } from '../repository/reports.js';

interface EarlyDeletionDeps {
  judges: Pick<UnreferencedBlobChecker, 'judgeEarly' | 'judgeIntermediates'>;
  uses: Pick<BlobUseReader, 'findPurge'>;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'wantedAt'>;
}

export async function serveBlobDeletionRpc(deps: {
  host: Pick<P2pHost, 'handle'>;
  judges: Pick<UnreferencedBlobChecker, 'judgeFor'>;
  earlyDeletion: EarlyDeletionDeps;
  /** Handlers for the deletion protocol's calls about erasures. */
  calls: readonly RpcHandler[];
  clock: Clock;
  log: Logger;
}): Promise<void> {
  const mayDelete = defineRpcHandler(checkBlobDeletionCall, async ({ blobs, graceMs, busySince, early }) => {
    const { earlyDeletion } = deps;
    if (early?.wantsReports) earlyDeletion.reports.wantedAt = deps.clock.now();
    const { verdicts, ...more } = early
      ? await judgeEarly(earlyDeletion, blobs)
      : { verdicts: await deps.judges.judgeFor(blobs, { graceMs, busySince }) };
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
      ...more,
    };
  });
  const mayDeleteIntermediates = defineRpcHandler(checkIntermediateDeletionCall, async (request) => {
    const { blobs, graceMs, busySince } = request;
    return { verdicts: await deps.earlyDeletion.judges.judgeIntermediates(blobs, { graceMs, busySince }) };
  });
  await serveCalls(deps, 'deletion', [mayDelete, mayDeleteIntermediates, ...deps.calls]);
}

async function judgeEarly({ judges, uses: reader }: EarlyDeletionDeps, blobs: { blob: string; keptAt: number }[]) {
  const { verdicts, endedAts } = await judges.judgeEarly(blobs);
  const uses: { endedAt?: number; purge?: BlobPurge }[] = [];
  for (const [index, { blob }] of blobs.entries()) {
    const endedAt = endedAts[index];
    const purge = endedAt === undefined ? undefined : await reader.findPurge(blob);
    uses.push({
      ...(endedAt !== undefined && { endedAt }),
      ...(purge && { purge: { dataset: purge.dataset, at: purge.at } }),
    });
  }
  return { verdicts, uses };
}

function lateOf(verdict: BlobDeletionDecision): string[] {
  return verdict.may === 'stay' && verdict.because === 'reports' ? verdict.of : [];
}
