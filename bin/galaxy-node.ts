#!/usr/bin/env node
/**
 * This folder holds the command-line programs and the build scripts. This file is the entry point of `galaxy-node`.
 * `start` turns flags into options for node/node.ts; other commands use the running node's control socket. The commands
 * are listed in node-commands/program.ts.
 */
import { completePrintedCommands } from './install/before-command.js';
import { NODE_CONFIG_SPEC } from './node-commands/node-source.js';
import { createNodeProgram, readNodeOptions } from './node-commands/program.js';
import { printVersionIfInteractive } from './shared-commands/version-command.js';

const program = completePrintedCommands(createNodeProgram(), 'node', NODE_CONFIG_SPEC);

// The bundle is CommonJS, which has no top-level `await`. An unhandled rejection still exits the process.
void printVersionIfInteractive('node', readNodeOptions).then(() => program.parseAsync());
