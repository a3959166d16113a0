/** Lists folders of the old server, and copies them into the data folder as regular files. */
import { createHash } from 'node:crypto';
import { constants, createReadStream } from 'node:fs';
import { chmod, copyFile, mkdir, readdir, realpath, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { TOOL_SHED_ARCHIVE_LIMITS } from '../../toolbox/shed/archive.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { ABSENT, digestOf, ignoreAbsent, type SetupChange } from './changes.js';

/** A file to copy, or the content to write. */
export type TreeFile = { size: number } & ({ source: string; isProgram?: boolean } | { content: Buffer });
/** Files by their relative paths. */
export type FileTree = Map<string, TreeFile>;

const LEVELS_MAX = 20;
const SKIPPED_NAMES = new Set(['.hg', '.git', '.svn', '__pycache__']);

/**
 * Lists a folder's files, within the limits of a Tool Shed revision. A link inside the folder becomes a copy. A link to
 * another place is passed to `onOutsideLink`, because every job and every bundle's receiver could read a copy of it.
 */
export async function listTree(folder: string, onOutsideLink: (path: string) => void = () => {}): Promise<FileTree> {
  const { filesMax, bytesMax } = TOOL_SHED_ARCHIVE_LIMITS;
  const root = await realpath(folder);
  const tree: FileTree = new Map();
  let [entries, bytes] = [0, 0];
  const walk = async (path: string, parents: readonly string[]): Promise<void> => {
    if (parents.length > LEVELS_MAX) throw new Error(`${folder} is more than ${LEVELS_MAX} folders deep.`);
    const here = parents.at(-1) ?? root;
    for (const entry of await readdir(here, { withFileTypes: true })) {
      if (SKIPPED_NAMES.has(entry.name)) continue;
      if (++entries > 2 * filesMax || tree.size > filesMax)
        throw new Error(`${folder} has more than ${filesMax} files.`);
      const [own, full] = [join(path, entry.name), join(here, entry.name)];
      const source = entry.isSymbolicLink() ? await realpath(full).catch(() => undefined) : full;
      if (source === undefined || parents.includes(source)) continue;
      if (isOutsideFolder(root, source)) {
        onOutsideLink(join(folder, own));
        continue;
      }
      const stats = await stat(source);
      if (stats.isDirectory()) await walk(own, [...parents, source]);
      if (!stats.isFile()) continue;
      bytes += stats.size;
      if (bytes > bytesMax) throw new Error(`The files in ${folder} exceed ${formatBytes(bytesMax)}.`);
      tree.set(own, { source, size: stats.size, isProgram: (stats.mode & 0o100) !== 0 });
    }
  };
  await walk('', [root]);
  return tree;
}

export async function describeFile(source: string): Promise<TreeFile> {
  const stats = await stat(source);
  if (!stats.isFile()) throw new Error(`${source} is not a regular file.`);
  return { source, size: stats.size, isProgram: (stats.mode & 0o100) !== 0 };
}

export function sumTreeBytes(tree: FileTree): number {
  return [...tree.values()].reduce((sum, { size }) => sum + size, 0);
}

/** Writes a tree durably into a new folder. */
export async function writeTree(tree: FileTree, target: string, signal: AbortSignal): Promise<void> {
  const folders = new Set([target]);
  await mkdir(target, { mode: 0o755 });
  for (const [path, file] of tree) {
    signal.throwIfAborted();
    const to = join(target, path);
    if (!folders.has(dirname(to))) await mkdir(dirname(to), { recursive: true, mode: 0o755 });
    for (let folder = dirname(to); !folders.has(folder); folder = dirname(folder)) folders.add(folder);
    if ('content' in file) await writeFile(to, file.content);
    else await copyFile(file.source, to, constants.COPYFILE_FICLONE);
    await chmod(to, 'source' in file && file.isProgram ? 0o755 : 0o644);
    await fsyncPath(to);
  }
  for (const folder of folders) await fsyncPath(folder);
}

/** Plans to replace a folder as a whole. `path` is relative to the data folder. */
export async function planTree(
  { dataFolder, signal }: { dataFolder: string; signal: AbortSignal },
  path: string,
  tree: FileTree,
): Promise<SetupChange> {
  const target = join(dataFolder, path);
  const present = await listTree(target).catch(ignoreAbsent);
  // The leading dot hides both from the toolbox.
  const [staged, replaced] = ['new', 'old'].map((end) => join(dirname(target), `.${basename(target)}.${end}`)) as [
    string,
    string,
  ];
  const clean = () => Promise.all([staged, replaced].map((one) => rm(one, { recursive: true, force: true })));
  const [held, wanted] = [await listFileDigests(present ?? new Map()), await listFileDigests(tree)];
  return {
    key: path,
    current: present === undefined ? ABSENT : digestOf(held.join('\n')),
    wanted: digestOf(wanted.join('\n')),
    isLossy: !new Set(held).isSubsetOf(new Set(wanted)),
    bytes: sumTreeBytes(tree),
    async apply() {
      await createFoldersDurably(dirname(target), 0o700);
      await clean();
      try {
        await writeTree(tree, staged, signal);
        await rename(target, replaced).catch(ignoreAbsent);
        await rename(staged, target);
        await fsyncPath(dirname(target));
      } finally {
        await clean();
      }
      return undefined;
    },
  };
}

/** Returns a line for each file, with its path and digest, in a fixed order. */
async function listFileDigests(tree: FileTree): Promise<string[]> {
  const lines: string[] = [];
  for (const [path, file] of tree) {
    const hash = createHash('sha256');
    for await (const chunk of 'content' in file ? [file.content] : createReadStream(file.source)) hash.update(chunk);
    lines.push(JSON.stringify([path, hash.digest('hex')]));
  }
  return lines.sort();
}
