/** Builds the services that purge intermediates, delete their files, and restore kept outputs. Part of the composition root. */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import { listUnloggedBlobs } from '../data/bulk/unlogged-blobs.js';
import type { JobManager } from '../jobs/manager.js';
import { IntermediateJudge } from '../network/deletion/intermediate-judge.js';
import { IntermediateSweeper } from '../network/deletion/intermediate-sweeper.js';
import type { MissingFileTracker } from '../network/replication/missing-files.js';
import { MissingOutputWatcher } from '../workflows/intermediates/missing-outputs.js';
import { IntermediatePurger } from '../workflows/intermediates/purger.js';
import type { NodeCore } from './core.js';
import type { createBlobMaintenance } from './data-services.js';

interface IntermediateServicesDeps {
  maintenance: ReturnType<typeof createBlobMaintenance>;
  missingFiles: MissingFileTracker;
  jobs: Pick<JobManager, 'restoreOutputs'>;
  isDeletionPaused: () => boolean;
  busySince: () => number | undefined;
}

export function createIntermediateServices(core: NodeCore, deps: IntermediateServicesDeps) {
  const { options, live, lifecycle, store, log, leases, blobs, neighbours } = core;
  const { clock, logger } = core.runtime;
  const { deletion, judges, residue } = deps.maintenance;
  const isMember = () => core.membership.record !== undefined;
  const isGateOpen = () => core.releaseGate.isOpen;
  const judge = new IntermediateJudge(
    {
      log,
      isServed: (account) => core.guests.current(account) !== undefined || core.placement.isLocalHere(account),
      isMember,
      isGateOpen,
      askNetwork: (...query) => neighbours.now.mayDeleteIntermediates(...query),
      busySince: deps.busySince,
      clock: new JumpResistantClock(clock),
    },
    live.follow(() => ({ graceMs: options['storage.graceDays'] * DAY_MS })),
  );
  const sweeper = lifecycle.add(
    'intermediate files',
    new IntermediateSweeper({
      blobs,
      log,
      judge,
      residue,
      isGateOpen,
      isPaused: deps.isDeletionPaused,
      listUnloggedBlobs: () => listUnloggedBlobs(store),
      onDeleted: (amount) => deletion.noteDeleted(amount),
      clock,
      logger,
    }),
  );
  judges.possibleIntermediates.add((blob) => sweeper.watch(blob));
  const listAwaitingCopies = async (kept: readonly string[]) =>
    isMember() ? neighbours.now.listAwaitingCopies(kept) : kept.filter((blob) => !blobs.has(blob));
  const purger = lifecycle.add(
    'intermediates',
    new IntermediatePurger({ log, leases, listAwaitingCopies, clock, logger }),
  );
  const { missingFiles, jobs } = deps;
  // On a standalone node, a missing file is on a disk that is away or in a backup, and did not die with a former home.
  const isConnected = () => neighbours.now.fileHolders?.list().some((one) => one.isRepository && one.isReachable);
  const missingOutputs = lifecycle.add(
    'missing outputs',
    new MissingOutputWatcher({
      log,
      isWatched: (account) => purger.isWatching(account),
      hasIntermediates: (run) => purger.hasIntermediates(run),
      listMissing: () => (isMember() && isConnected() ? missingFiles.listFiles() : undefined),
      selectMissing: async (some) => {
        const absent = some.filter((blob) => !blobs.has(blob));
        const held = await missingFiles.findHeld(absent);
        return absent.filter((blob) => !held.has(blob));
      },
      restore: (...request) => jobs.restoreOutputs(...request),
      release: (replaced) => judges.release(replaced),
      clock,
      logger,
    }),
  );
  return { judge, purger, missingOutputs };
}
