/**
 * The coordinator's handlers for `/galaxy/deletion/1`, which tell a holder which of its blobs are no longer referenced.
 */

import { mayDeleteCall } from '../../protocol/calls/deletion.js';
import type { Verdict } from '../../protocol/deletion/verdict.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { type AnsweredCall, answer, serveCalls } from '../../protocol/wire/rpc.js';
import type { DeletionJudges } from '../repository/deletion-judges.js';

export async function serveDeletion(deps: {
  host: Pick<Host, 'handle'>;
  judges: Pick<DeletionJudges, 'judgeFor'>;
  /** Handlers for the protocol's other calls. */
  calls?: readonly AnsweredCall[];
  clock: Clock;
  log: Logger;
}): Promise<void> {
  const mayDelete = answer(mayDeleteCall, async ({ blobs, graceMs, busySince }) => {
    const verdicts = await deps.judges.judgeFor(blobs, { graceMs, busySince });
    // Each decision lists a prefix of the same list of late nodes, so send the list once and a count per decision.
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

function lateOf(verdict: Verdict): string[] {
  return verdict.may === 'stay' && verdict.because === 'reports' ? verdict.of : [];
}
