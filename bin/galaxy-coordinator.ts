#!/usr/bin/env node
/**
 * The operator's command. Flags → options → coordinator/coordinator.ts; other commands go through its control socket.
 * The commands are listed in coordinator-commands/program.ts.
 */
import '../protocol/runtime/polyfill.js';
import { createCoordinatorProgram } from './coordinator-commands/program.js';
import { optionsOf } from './coordinator-commands/source.js';
import { answerVersionOnTerminal } from './shared-commands/version-command.js';

const program = createCoordinatorProgram();

// The bundle is CommonJS, which has no `await` at its top. A rejection ends the process all the same.
void answerVersionOnTerminal('coordinator', optionsOf).then(() => program.parseAsync());
