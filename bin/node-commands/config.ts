/** `galaxy-node config …`: showing, setting, reloading and checking a node's options. */
import type { Command } from 'commander';
import { readValidOptions } from '../cli/options.js';
import { addCommonConfigCommands } from '../shared-commands/config-commands.js';
import { addConfigValidateCommand } from './config-validate.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

export function addConfigCommands(program: Command): void {
  const example = 'replication.paused true';
  const config = addCommonConfigCommands(program, { source: NODE_CONFIG_SPEC, kind: 'node', example });
  addConfigValidateCommand(config, (flags) => readValidOptions(NODE_CONFIG_SPEC, flags));
}
