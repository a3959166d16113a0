/** Loads the coordinator's options for commands, and sends commands to its control socket. */
import {
  COORDINATOR_ENVIRONMENT_PREFIX,
  COORDINATOR_OPTIONS,
  type CoordinatorOptions,
} from '../../coordinator/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { type CommonCliFlags, readOptions } from '../cli/options.js';

export const COORDINATOR_CONFIG_SPEC = {
  specs: COORDINATOR_OPTIONS,
  kind: 'coordinator',
  prefix: COORDINATOR_ENVIRONMENT_PREFIX,
  configName: 'galaxy-coordinator.yml',
} as const;

export function readCoordinatorOptions(flags: CommonCliFlags): {
  options: CoordinatorOptions;
  folder: string;
  configFile: string | undefined;
} {
  return readOptions(COORDINATOR_CONFIG_SPEC, flags);
}

export function sendCoordinatorCommand(
  flags: CommonCliFlags,
  command: string,
  args: Record<string, unknown>,
): Promise<unknown> {
  const { folder } = readCoordinatorOptions(flags);
  return sendControlCommand(folder, command, args);
}
