/** Builds the early deletion of purged files, for a running node and for a stopped one. */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { BlobGarbageCollector } from '../../protocol/deletion/deletion.js';
import { StoreResidueRemover } from '../../protocol/deletion/store-residue.js';
import { BlobUseReader } from '../../protocol/log/blob-uses.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { createReclaimCommand, type ReclaimCommandDeps, reclaimErrors } from '../commands/reclaim.js';
import { listUnloggedBlobs } from '../data/bulk/unlogged-blobs.js';
import { listJobRunFolders } from '../jobs/run-folder/run-state.js';
import { ReclaimJudge, type ReclaimJudgeDeps } from '../network/deletion/reclaim-judge.js';
import { SpaceReclaimer, type SpaceReclaimerDeps } from '../network/deletion/reclaimer.js';
import { WaitingFileSurvey } from '../network/deletion/waiting-survey.js';
import type { NodeCore } from './core.js';

type ReclaimerParts = Pick<ReclaimJudgeDeps, 'isPaused' | 'isImporting' | 'busySince'> &
  Pick<SpaceReclaimerDeps, 'residue' | 'whenChangesWritten' | 'release'>;

/** Returns undefined for a blob store that a program has supplied without early removal. */
export function createReclaimServices(
  core: NodeCore,
  parts: ReclaimerParts & { deletion: Pick<BlobGarbageCollector, 'noteDeleted' | 'onSwept'> },
) {
  const { lifecycle, reserve } = core;
  const { clock, logger } = core.runtime;
  const reclaimer = createReclaimer(core, parts);
  if (reclaimer === undefined) return undefined;
  if (reserve) {
    lifecycle.add('disk reserve', { start: () => reserve.refill(), stop: () => reserve.stop() });
    parts.deletion.onSwept(() => void reserve.refill());
  }
  const survey = lifecycle.add('deletion survey', new WaitingFileSurvey({ reclaimer, clock, logger }));
  const command = createCommand(core, reclaimer, (deleted, outcome) => {
    parts.deletion.noteDeleted(deleted);
    if (outcome) survey.replace({ causes: outcome.waiting, countedAt: clock.now(), problem: outcome.problem });
  });
  return { survey, command };
}

export function createOfflineReclaimCommand(core: NodeCore): ControlCommandHandler | undefined {
  if (core.membership.record !== undefined) return () => Promise.reject(reclaimErrors('stopped-member'));
  const reclaimer = createReclaimer(core, {
    isPaused: () => false,
    isImporting: () => false,
    // Runs outlive the node's process, and only a running node knows when it accepted their jobs.
    busySince: () => (listJobRunFolders(core.folder.file('jobs')).length > 0 ? 0 : undefined),
    residue: new StoreResidueRemover({ store: core.store, clock: core.runtime.clock }),
    whenChangesWritten: async () => {},
    // The sweep after the next start releases the files from the ledger.
    release: async () => {},
  });
  return reclaimer && createCommand(core, reclaimer, () => {});
}

function createReclaimer(core: NodeCore, parts: ReclaimerParts): SpaceReclaimer | undefined {
  const { options, live, store, log, blobs, neighbours } = core;
  const { clock, logger } = core.runtime;
  const remover = blobs.earlyRemover;
  if (remover === undefined) return undefined;
  const judge = new ReclaimJudge(
    {
      ...parts,
      log,
      uses: new BlobUseReader(store),
      remover,
      isServed: (account) => core.guests.current(account) !== undefined || core.placement.isLocalHere(account),
      isMember: () => core.membership.record !== undefined,
      askNetwork: (...query) =>
        neighbours.now.queryEarlyDeletion?.(...query) ?? Promise.reject(new Error('the network has not started')),
      clock: new JumpResistantClock(clock),
    },
    live.follow(() => ({ graceMs: options['storage.graceDays'] * DAY_MS })),
  );
  const unlogged = () => listUnloggedBlobs(store);
  return new SpaceReclaimer({ ...parts, blobs, remover, judge, listUnloggedBlobs: unlogged, clock, logger });
}

function createCommand(core: NodeCore, reclaimer: SpaceReclaimer, onEnd: ReclaimCommandDeps['onEnd']) {
  const { reserve, audit, blobs } = core;
  const measureRoom = async () => {
    await blobs.folders?.measure();
    return blobs.room();
  };
  return createReclaimCommand({ reclaimer, reserve, audit, measureRoom, onEnd, clock: core.runtime.clock });
}
