/** The `storage-reclaim` command of a running node, or of a stopped standalone node's data folder. */
import { z } from 'zod';
import type { BlobCountAndTotalBytes } from '../../protocol/deletion/deletion.js';
import { sumFileAmounts } from '../../protocol/deletion/waiting-files.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import type { DiskReserve } from '../../protocol/runtime/disk-reserve.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { AuditLog } from '../accounts/audit-log.js';
import type { ReclaimOutcome, SpaceReclaimer } from '../network/deletion/reclaimer.js';
import { parseControlCommandArguments } from './users.js';

export const reclaimErrors = defineErrors('reclaim', {
  'stopped-member': {
    kind: 'unavailable',
    say: 'This node is stopped, and a member must ask its network before it deletes a file. Nothing was deleted.',
    mend: 'Start the node, which works on a full disk too, and run the command again.',
  },
  running: {
    kind: 'conflict',
    say: 'Another `galaxy-node storage reclaim` is running.',
    mend: 'Wait until it has finished.',
  },
});

const reclaimArgs = z.strictObject({ dryRun: z.boolean() });

export interface ReclaimResult extends Omit<ReclaimOutcome, 'deleted'> {
  dryRun: boolean;
  /** The files that were deleted, or that a real run would delete. */
  freed: BlobCountAndTotalBytes;
  /** The space for new data afterwards, above `storage.minFreeBytes`. */
  roomBytes: number;
  /** The node's time at the end, in Unix milliseconds. */
  endedAt: number;
}

export interface ReclaimCommandDeps {
  reclaimer: Pick<SpaceReclaimer, 'run'>;
  reserve: Pick<DiskReserve, 'releaseIfFull' | 'refill'> | undefined;
  audit: Pick<AuditLog, 'record'>;
  measureRoom: () => Promise<number>;
  /** Called after a run that deleted files or could have. The outcome is undefined if it failed. */
  onEnd: (deleted: BlobCountAndTotalBytes, outcome: ReclaimOutcome | undefined) => void;
  clock: Pick<Clock, 'now'>;
}

export function createReclaimCommand(deps: ReclaimCommandDeps): ControlCommandHandler {
  let isRunning = false;
  return async (args, progress, signal): Promise<ReclaimResult> => {
    const { dryRun } = parseControlCommandArguments(reclaimArgs, args);
    const finish = async ({ deleted, waiting, ...rest }: ReclaimOutcome) => {
      const isFreed = ({ cause }: { cause: string }) => cause === 'grace-period';
      const freed = dryRun ? sumFileAmounts(waiting.filter(isFreed)) : deleted;
      const left = waiting.filter((group) => !isFreed(group));
      return { dryRun, freed, waiting: left, ...rest, roomBytes: await deps.measureRoom(), endedAt: deps.clock.now() };
    };
    if (dryRun) {
      const request = { isDryRun: true, wantsReports: true, signal };
      return finish(await deps.reclaimer.run({ ...request, onProgress: (done) => progress({ ...done }) }));
    }
    if (isRunning) throw reclaimErrors('running');
    isRunning = true;
    try {
      return await finish(await deletePurgedFiles(deps, progress, signal));
    } finally {
      isRunning = false;
    }
  };
}

async function deletePurgedFiles(
  { reclaimer, reserve, audit, onEnd }: ReclaimCommandDeps,
  progress: Parameters<ControlCommandHandler>[1],
  signal: AbortSignal,
): Promise<ReclaimOutcome> {
  const wasReleased = reserve?.releaseIfFull();
  let deleted = { objects: 0, bytes: 0 };
  let outcome: ReclaimOutcome | undefined;
  try {
    outcome = await reclaimer.run({
      isDryRun: false,
      wantsReports: true,
      signal,
      onProgress(done) {
        deleted = done.deleted;
        progress({ ...done });
      },
    });
    return outcome;
  } finally {
    // The event of the command's start may have been lost to the full disk.
    const details = { files: deleted.objects, bytes: deleted.bytes, finished: outcome !== undefined };
    await audit.record({ type: 'admin', via: 'command', action: 'storage.reclaimed', details });
    onEnd(deleted, outcome);
    if (wasReleased) await reserve?.refill();
  }
}
