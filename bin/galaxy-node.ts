#!/usr/bin/env node
/**
 * The institution's command. Flags → options → node/node.ts; commands beside a running node go through its control socket.
 * The commands are listed in node-commands/program.ts.
 */
import '../protocol/runtime/polyfill.js';
import { createNodeProgram, optionsOf } from './node-commands/program.js';
import { answerVersionOnTerminal } from './shared-commands/version-command.js';

const program = createNodeProgram();

// The bundle is CommonJS, which has no `await` at its top. A rejection ends the process all the same.
void answerVersionOnTerminal('node', optionsOf).then(() => program.parseAsync());
