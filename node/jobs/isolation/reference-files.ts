/**
 * Finds the files of the data table rows that a job uses. They may be in a hidden folder, such as a file source, or in
 * a writable one. Either way, the job must get them read-only.
 */
import { readdir } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, parse } from 'node:path';
import type { DataTable } from '../../toolbox/data-tables/data-tables.js';
import type { RenderedJobCommand } from '../../toolbox/tool.js';

const PATH_WORD = /\/[^\s'",;:]+/g;

export type DataTableRowList = DataTable['rows'];

/** Returns the paths in `tables` that the command, its files or its variables mention. */
export function findReferenceFiles(tables: readonly DataTableRowList[], command: RenderedJobCommand): string[] {
  const paths = [...new Set(tables.flat(2).filter(isAbsolute))];
  if (paths.length === 0) return [];
  const texts = [command.script, ...command.configFiles.map(({ text }) => text), ...Object.values(command.environment)];
  return mentionedIn(texts.join('\n'), paths);
}

/**
 * Returns the paths that occur in the text, also as a prefix (`/a/b.fa` in `/a/b.fa.bwt`). Indexes the text first,
 * because both the text and the table can be long.
 */
function mentionedIn(text: string, paths: readonly string[]): string[] {
  const firstWord = (path: string) => path.match(PATH_WORD)?.[0] ?? path;
  const lengths = new Set(paths.map((path) => firstWord(path).length));
  const beginnings = new Set<string>();
  for (const word of new Set(text.match(PATH_WORD))) {
    for (const length of lengths) if (length <= word.length) beginnings.add(word.slice(0, length));
  }
  return paths.filter((path) => beginnings.has(firstWord(path)) && text.includes(path));
}

/** Returns a path and the index files next to it that share its prefix, such as `hg38.dict` for `hg38.fa`. */
export async function listReferenceFileWithIndexes(path: string): Promise<string[]> {
  const folder = dirname(path);
  const names = await readdir(folder).catch(() => []);
  const base = basename(path);
  const stem = parse(base.replace(/\.gz$/, '')).name;
  return [
    path,
    ...names
      .filter((name) => name.startsWith(`${stem}.`) || name.startsWith(`${base}_`))
      .map((name) => join(folder, name)),
  ];
}
