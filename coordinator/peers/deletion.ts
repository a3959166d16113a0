/** `/galaxy/deletion/1` at the coordinator: which blobs of a holder nothing refers to any more. */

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
  /** Further calls of the same protocol. */
  calls?: readonly AnsweredCall[];
  clock: Clock;
  log: Logger;
}): Promise<void> {
  const mayDelete = answer(mayDeleteCall, async ({ blobs, graceMs, busySince }) => {
    const verdicts = await deps.judges.judgeFor(blobs, { graceMs, busySince });
    // All name the first of one list: it is sent once.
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
