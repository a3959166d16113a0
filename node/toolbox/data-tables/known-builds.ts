/** The genome builds that every user of a node can choose: those of its table `__dbkeys__`, then Galaxy's list. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { ToolParameterDataLookup } from '../tool.js';

let listed: string[][] | undefined;

/** Returns the labels of the available genome builds, by dbkey. */
export function listKnownGenomeBuilds(tables: ToolParameterDataLookup['tables']): Map<string, string> {
  listed ??= readFileSync(join(packageRoot(), 'node/toolbox/tools/genome-builds.tsv'), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => line.split('\t'));
  const builds = new Map<string, string>();
  const table = tables?.table('__dbkeys__');
  const [place, label] = [table?.columns.get('value') ?? 0, table?.columns.get('name') ?? 1];
  for (const row of table?.rows ?? []) if (row[place]) builds.set(row[place], row[label] || row[place]);
  for (const [key = '', name] of listed) if (!builds.has(key)) builds.set(key, `${name} (${key})`);
  return builds;
}
