/** Compares a node's job slots and threads with those that a new node would get on this machine. */
import { chooseJobSlots, DEFAULT_JOB_THREADS, JOB_SLOTS_MIN } from '../../node/jobs/rules/machine-shares.js';
import type { NodeOptions } from '../../node/options.js';
import type { MachineSize } from '../../protocol/runtime/machine-size.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { DoctorCheckResult } from './findings.js';

export function assessJobSlots(
  options: Pick<NodeOptions, 'jobs.slots' | 'jobs.threads' | 'jobs.cores'>,
  machine: MachineSize,
  folderDefault: unknown,
): DoctorCheckResult {
  const { 'jobs.slots': slots, 'jobs.threads': threads, 'jobs.cores': cores } = options;
  const possible = chooseJobSlots(machine);
  // Other numbers of slots are an administrator's choice.
  const isDefault = slots === (folderDefault ?? JOB_SLOTS_MIN);
  const commands = [
    ...(slots < possible || (isDefault && slots > possible) ? [`galaxy-node config set jobs.slots ${possible}`] : []),
    ...(cores === null && threads < DEFAULT_JOB_THREADS
      ? [`galaxy-node config set jobs.threads ${DEFAULT_JOB_THREADS}`]
      : []),
  ];
  const size = `${pluralise(machine.cores, 'core')} and ${formatBytes(machine.memoryBytes)}`;
  return {
    level: isDefault && slots !== possible ? 'warning' : 'ok',
    found: `${formatJobCapacity(options)} The machine has ${size}.`,
    mend: commands.length > 0 ? `To fit it: ${commands.join(' && ')}` : null,
  };
}

export function formatJobCapacity(options: Pick<NodeOptions, 'jobs.slots' | 'jobs.threads' | 'jobs.cores'>): string {
  const threads = options['jobs.cores'] ?? options['jobs.threads'];
  return `Jobs have ${pluralise(options['jobs.slots'], 'slot')} (jobs.slots), and tools that can use threads get ${threads}.`;
}
