/**
 * Finds the files of the data table rows that a job uses. The job gets them read-only, without the rest of their
 * folders.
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
  return mentionedIn(getCommandText(command), paths);
}

/** Returns the paths in `tables` of which the command mentions only the folder, or the name without its extension. */
export function findShortenedReferenceFiles(
  tables: readonly DataTableRowList[],
  command: RenderedJobCommand,
): string[] {
  const paths = [...new Set(tables.flat(2).filter(isAbsolute))];
  if (paths.length === 0) return [];
  const words = new Set(
    getCommandText(command)
      .match(PATH_WORD)
      ?.map((word) => word.replace(/\/$/, '')),
  );
  return paths.filter((path) => words.has(dirname(path)) || words.has(join(dirname(path), parse(path).name)));
}

/** Lists the links in a folder of reference data, which may lead to files elsewhere. */
export async function listReferenceLinks(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  return entries.filter((entry) => entry.isSymbolicLink()).map(({ name }) => join(folder, name));
}

function getCommandText({ script, configFiles, environment }: RenderedJobCommand): string {
  return [script, ...configFiles.map(({ text }) => text), ...Object.values(environment)].join('\n');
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
