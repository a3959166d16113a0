#!/usr/bin/env node
/**
 * Entry point of `galaxy-coordinator`. `start` turns flags into options for coordinator/coordinator.ts; other commands
 * use the running coordinator's control socket. The commands are listed in coordinator-commands/program.ts.
 */
import { createCoordinatorProgram } from './coordinator-commands/program.js';
import { COORDINATOR_CONFIG_SPEC, readCoordinatorOptions } from './coordinator-commands/source.js';
import { completePrintedCommands } from './install/before-command.js';
import { printVersionIfInteractive } from './shared-commands/version-command.js';

const program = completePrintedCommands(createCoordinatorProgram(), 'coordinator', COORDINATOR_CONFIG_SPEC);

// The bundle is CommonJS, which has no top-level `await`. An unhandled rejection still exits the process.
void printVersionIfInteractive('coordinator', readCoordinatorOptions).then(() => program.parseAsync());
