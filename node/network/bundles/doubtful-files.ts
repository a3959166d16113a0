/**
 * Finds the files that a tool's digest covers, but that may not belong to the tool. The digest errs towards too many
 * files: it takes a folder `data` because the wrapper has that word. A bundle that nobody reviews must err the other way.
 */
import { readFile, realpath, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Tool } from '../../toolbox/tool.js';
import { listToolDigestFiles } from '../../toolbox/tool-digest.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import type { NodeToolboxAndDataTables } from './local-tools.js';

const SCRIPT_BYTES_MAX = 1024 ** 2;
const CODE_FILE = /\.(?:py|p[lm]|r|rmd|rscript|sh|bash|awk|sed|rb|jl|lua|[cm]?js|jar|xml|xslt?)$/i;
/** A path that starts at the wrapper's or the script's own folder, also if a function joins its parts. */
const OWN_PATH =
  /(?:__tool_directory__|__file__|\$\{?0|BASH_SOURCE(?:\[0\])?|\$(?:Real)?Bin)(?:['"})]|\.parent|\.resolve\(){0,12}(?:\/['"]?| ?[,/+] ?['"]\/?)((?:\.\.\/)+[\w./-]+|[\w.+-]+)/g;
const PYTHON_IMPORT =
  /^[ \t]*#?(?:from +\.?(\w+)[\w.]* +import |(?:from +\. +)?import +([\w.]+(?: as \w+)?(?:, *[\w.]+(?: as \w+)?)*) *(?:[#;\r]|$))/gm;
const PERL_IMPORT = /^[ \t]*(?:use|require) +(\w+)(?:::|;| +qw| *\()/gm;

/** Returns a file of the tool's digest that neither the wrapper nor one of its scripts plainly refers to. */
export async function findUnreferencedFile(tool: Tool): Promise<string | undefined> {
  const doubtful = new Set(listToolDigestFiles(tool));
  doubtful.delete(tool.file);
  const plain = [tool.file];
  for (const referrer of plain) {
    if (doubtful.size === 0) break;
    if (referrer !== tool.file && (await stat(referrer)).size > SCRIPT_BYTES_MAX) continue;
    const text = referrer === tool.file ? tool.source : await readFile(referrer, 'utf8');
    for (const file of selectReferencedFiles(text, dirname(referrer), [...doubtful])) {
      doubtful.delete(file);
      plain.push(file);
    }
  }
  return [...doubtful][0];
}

/** Returns a file that lies in the node's data folder, but in none of the tool folders there. */
export async function findNodeDataFile(
  { toolsFolder, toolFolders }: NodeToolboxAndDataTables,
  dataFolder: string,
  files: Iterable<string>,
): Promise<string | undefined> {
  const toReal = (path: string) => realpath(path).catch(() => path);
  const data = await toReal(dataFolder);
  const folders = await Promise.all([toolsFolder, ...toolFolders()].map(toReal));
  const allowed = folders.filter((folder) => isOutsideFolder(folder, data));
  for (const file of files) {
    const real = await realpath(file);
    if (!isOutsideFolder(data, real) && allowed.every((folder) => isOutsideFolder(folder, real))) return file;
  }
  return undefined;
}

/** Selects the code that a text in `folder` names in full or imports, and whatever it addresses from its own folder. */
function selectReferencedFiles(text: string, folder: string, files: readonly string[]): string[] {
  const capture = (pattern: RegExp) => Array.from(text.matchAll(pattern), ([, first, second]) => first ?? second ?? '');
  const modules = [...capture(PYTHON_IMPORT), ...capture(PERL_IMPORT)].flatMap((list) =>
    list.split(',').map((name) => name.trim().replace(/\W.*/, '')),
  );
  const paths = [
    ...capture(OWN_PATH).filter((path) => !/^[./]+$/.test(path)),
    ...(text.match(/(?:\.\.\/)[\w./-]+|[\w.+-]+/g) ?? []).filter((name) => CODE_FILE.test(name)),
    ...(text.match(/[\w.+/-]+/g) ?? []).filter((path) => !path.startsWith('/') && CODE_FILE.test(path)),
    ...modules.flatMap((name) => [`${name}.py`, `${name}.pm`]),
  ];
  const entries = new Set(paths.map((path) => join(folder, path)));
  const withModules = new Set(files.filter((file) => /\.p[ym]$/.test(file)).map(dirname));
  for (const name of modules) if (name && withModules.has(join(folder, name))) entries.add(join(folder, name));
  const isEntry = (path: string): boolean =>
    entries.has(path) || (path.length > folder.length && isEntry(dirname(path)));
  return files.filter(isEntry);
}
