/**
 * The table of batch systems. The two parts of a system that belong to higher layers are records over its ids, so the
 * compiler asks for them: how its settings are read (routing/target.ts), and its driver (runners/batch-drivers.ts).
 */

export const BATCH_SYSTEM_IDS = ['slurm', 'condor'] as const;
/** Galaxy's name for the system's runner. It is stored with runs and outcomes. */
export type BatchSystemId = (typeof BATCH_SYSTEM_IDS)[number];

interface BatchSystemEntry {
  name: string;
  /** The modules below `galaxy.jobs.runners` that use the system. Each is also a runner's name without a definition. */
  modules: readonly string[];
  /** The variable of the node's environment that selects the cluster. */
  configVariable: string;
}

export const BATCH_SYSTEMS = {
  slurm: { name: 'Slurm', modules: ['slurm'], configVariable: 'SLURM_CONF' },
  condor: { name: 'HTCondor', modules: ['condor', 'htcondor'], configVariable: 'CONDOR_CONFIG' },
} as const satisfies Record<BatchSystemId, BatchSystemEntry>;

/** The systems' names, for messages. */
export const ANY_BATCH_SYSTEM = BATCH_SYSTEM_IDS.map((id) => BATCH_SYSTEMS[id].name).join(' or ');

/** Returns the variables that select the systems' clusters. */
export function pickBatchVariables(
  environment: Readonly<Record<string, string | undefined>>,
  ids: readonly BatchSystemId[] = BATCH_SYSTEM_IDS,
): Record<string, string> {
  const picked: Record<string, string> = {};
  for (const id of ids) {
    const name = BATCH_SYSTEMS[id].configVariable;
    if (environment[name] !== undefined) picked[name] = environment[name];
  }
  return picked;
}
