/** Where the options of a node come from, for every command that has some. */
import { NODE_ENVIRONMENT_PREFIX, NODE_OPTIONS } from '../../node/options.js';

export const NODE_SOURCE = {
  specs: NODE_OPTIONS,
  kind: 'node',
  prefix: NODE_ENVIRONMENT_PREFIX,
  configName: 'galaxy-node.yml',
} as const;
