/** The driver of each batch system. */
import type { BatchSystemId } from '../batch-systems.js';
import type { BatchSystem } from './batch.js';
import { HTCONDOR_PRIVATE_PATHS_SCRIPT, HtcondorBatchSystem } from './htcondor.js';
import type { ExecCommand } from './local.js';
import { SLURM_PRIVATE_PATHS_SCRIPT, SlurmBatchSystem } from './slurm.js';

interface BatchDriver {
  create(exec: ExecCommand): BatchSystem;
  /** Shell code that calls `hide` for the system's own paths on a job's machine. `home` is the user's home there. */
  privatePathsScript: string;
}

export const BATCH_DRIVERS: Record<BatchSystemId, BatchDriver> = {
  slurm: { create: (exec) => new SlurmBatchSystem(exec), privatePathsScript: SLURM_PRIVATE_PATHS_SCRIPT },
  condor: { create: (exec) => new HtcondorBatchSystem(exec), privatePathsScript: HTCONDOR_PRIVATE_PATHS_SCRIPT },
};
