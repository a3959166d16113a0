/** How the bundled wrappers start table-main.ts: templates see the command as `$__table_program__`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';

const LAUNCHER = 'node/toolbox/tools/shared/nodejs.sh';
const ENTRY_POINT = 'dist/bundled/program/table-main.cjs';

export function getTabularToolsLaunchCommand(): string {
  const words = [join(packageRoot(), LAUNCHER), process.execPath, join(packageRoot(), ENTRY_POINT)];
  // The node may have been started with a PATH that has no shell.
  return `/bin/sh ${words.map(quoteForShell).join(' ')}`;
}

/** Returns a text that changes with the program's code: the entry point names a bundle by a hash of all that it loads. */
export function identifyTableProgram(): string {
  return [LAUNCHER, ENTRY_POINT].map((path) => readFileSync(join(packageRoot(), path), 'utf8')).join('\0');
}
