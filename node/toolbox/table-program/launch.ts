/** How the bundled wrappers start table-main.ts: templates see the command as `$__table_program__`. */
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';

export function getTabularToolsLaunchCommand(): string {
  const words = [
    join(packageRoot(), 'node/toolbox/tools/shared/nodejs.sh'),
    process.execPath,
    join(packageRoot(), 'dist/bundled/program/table-main.cjs'),
  ];
  return `sh ${words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(' ')}`;
}
