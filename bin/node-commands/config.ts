/** `galaxy-node config …`: showing, setting, reloading and checking a node's options. */
import type { Command } from 'commander';
import { readValidOptions } from '../cli/options.js';
import { addCommonConfigCommands } from '../shared-commands/config-commands.js';
import { addValidateCommand } from './config-validate.js';
import { NODE_SOURCE } from './node-source.js';

export function addConfigCommands(program: Command): void {
  const example = 'replication.paused true';
  const config = addCommonConfigCommands(program, { source: NODE_SOURCE, kind: 'node', example });
  addValidateCommand(config, (flags) => readValidOptions(NODE_SOURCE, flags));
}
