/** Passes a batch job's real allocation to its tool. Cluster defaults and plugins can change what the node requested. */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../run-spec.js';

/** Variables in which a batch system lists the job's GPUs. */
const GPU_VARIABLES = ['CUDA_VISIBLE_DEVICES', 'ROCR_VISIBLE_DEVICES', 'GPU_DEVICE_ORDINAL', 'ZE_AFFINITY_MASK'];

/**
 * Builds shell code that exports the allocation that `allocationScript` finds. Variables that the administrator or the
 * wrapper sets are left alone. As in Galaxy, unknown memory is unset, so that wrappers use their own default.
 */
export function buildAllocationExports({ work, folder, cores, limits }: JobRunSpec, allocationScript: string): string {
  if (work.kind !== 'command') return '';
  const explicit = { ...work.environment, ...work.command.environment };
  const values = {
    GALAXY_SLOTS: '$cores',
    GALAXY_MEMORY_MB: '$memory',
    GALAXY_MEMORY_MB_PER_SLOT: '$memory_per_core',
    ...(work.place && Object.fromEntries(GPU_VARIABLES.map((name) => [name, `$${name}`]))),
  };
  const lines = Object.entries(values)
    .filter(([name]) => !Object.hasOwn(explicit, name))
    .map(([name, value]) => {
      const line = `assign ${name} "${value}"`;
      // Without an allocation of GPUs, the selection in the engine's arguments or the image must stay.
      return GPU_VARIABLES.includes(name) ? `[ -z "${value}" ] || ${line}` : line;
    });
  // A container or sandbox sets the tool's variables itself, and then reads the run's environment file.
  const apply =
    work.place || work.batchIsolation
      ? `allocation >>${quoteForShell(getJobRunFolderPaths(folder).environment)} || exit 125`
      : 'eval "$(allocation)"';
  return `allocation() (
${allocationScript}
[ "$cores" -gt 0 ] || cores=${cores}
[ "$memory" -gt 0 ] || memory=${limits.memoryMbMax ?? ''}
memory_per_core=\${memory:+$((memory / cores))}
assign() { case $2 in '' | *\\'*) echo "unset $1" ;; *) echo "export $1='$2'" ;; esac; }
${lines.join('\n')}
) 2>/dev/null
${apply}`;
}
