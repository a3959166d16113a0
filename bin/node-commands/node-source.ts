/** The node's option specs, environment variable prefix and configuration file name, shared by all commands. */
import { chooseJobSlots, DEFAULT_JOB_THREADS } from '../../node/jobs/rules/machine-shares.js';
import { NODE_OPTION_ENV_VAR_PREFIX, NODE_OPTIONS } from '../../node/options.js';
import { readMachineSize } from '../../protocol/runtime/machine-size.js';

export const NODE_CONFIG_SPEC = {
  specs: NODE_OPTIONS,
  kind: 'node',
  prefix: NODE_OPTION_ENV_VAR_PREFIX,
  configName: 'galaxy-node.yml',
  chooseFolderDefaults: () => ({
    'jobs.slots': chooseJobSlots(readMachineSize()),
    'jobs.threads': DEFAULT_JOB_THREADS,
  }),
} as const;
