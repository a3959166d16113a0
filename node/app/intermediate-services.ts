/** Builds the services that purge intermediates and delete their files. Part of the composition root. */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import { listUnloggedBlobs } from '../data/bulk/unlogged-blobs.js';
import { IntermediateJudge } from '../network/deletion/intermediate-judge.js';
import { IntermediateSweeper } from '../network/deletion/intermediate-sweeper.js';
import { IntermediatePurger } from '../workflows/intermediates/purger.js';
import type { NodeCore } from './core.js';
import type { createBlobMaintenance } from './data-services.js';

interface IntermediateServicesDeps {
  maintenance: ReturnType<typeof createBlobMaintenance>;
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
  return { judge, purger };
}
