/**
 * Unpacks the archive of a repository. Only plain files and folders are ever made, so no path can be written through a
 * link: a link inside the repository becomes a copy, and a link that leads out of it has the whole archive refused.
 */
import { createReadStream } from 'node:fs';
import { mkdir, open, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import { syncPath } from '../../../protocol/runtime/folders.js';
import { inBytes } from '../../../protocol/runtime/text/amounts.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { PackedDataError } from '../../formats/archives/packed-data-error.js';
import { entriesInTar } from '../../formats/archives/tar.js';
import { unpack } from '../../formats/archives/unpack.js';
import { shedErrors } from './errors.js';
import { labelOf, type Revision } from './names.js';

export interface ArchiveBounds {
  filesMax: number;
  bytesMax: number;
}

export const ARCHIVE_BOUNDS: ArchiveBounds = { filesMax: 20_000, bytesMax: 2 * 2 ** 30 };
const LEVELS_MAX = 20;
const LINKS_MAX = 500;
/** A header and the padding of a file, with room for a long name. */
const OVERHEAD_BYTES = 4096;
/** Mercurial writes into it which changeset the archive is of. */
const ARCHIVAL = '.hg_archival.txt';

class Refusal extends Error {}

/** Returns the paths of the files, which are fsynced. `target` is not there yet. Errors: `shed/bad-archive`. */
export async function unpackRepository(
  archive: string,
  target: string,
  { of, signal, bounds = ARCHIVE_BOUNDS }: { of: Revision; signal: AbortSignal; bounds?: ArchiveBounds },
): Promise<string[]> {
  const tree = new Tree(target, bounds);
  try {
    await mkdir(target, { mode: 0o755 });
    const links = await readInto(tree, bounded(unpack(archive, 'gzip'), bounds, signal));
    await copyLinked(tree, links, signal);
    if (tree.files.size === 0) throw new Refusal('it holds no files');
    const said = tree.files.has(ARCHIVAL) ? await readFile(join(target, ARCHIVAL), 'latin1') : '';
    const node = /^node: ([0-9a-f]{12})/m.exec(said)?.[1] ?? of.revision;
    if (node !== of.revision) throw new Refusal(`it holds revision ${node}`);
    await tree.sync();
    return [...tree.files.keys()];
  } catch (cause) {
    if (!(cause instanceof Refusal || cause instanceof PackedDataError)) throw cause;
    const reason = cause instanceof Refusal ? cause.message : 'it is damaged, cut off, or no tar.gz file';
    throw shedErrors('bad-archive', { repository: labelOf(of), reason }, { cause });
  }
}

/** Counts what is skipped too: folders and headers without end are as bad as one huge file. */
async function* bounded(source: AsyncIterable<Buffer>, bounds: ArchiveBounds, signal: AbortSignal) {
  let left = bounds.bytesMax + bounds.filesMax * OVERHEAD_BYTES;
  for await (const chunk of source) {
    signal.throwIfAborted();
    left -= chunk.length;
    if (left < 0) throw tooLarge(bounds);
    yield chunk;
  }
}

function tooLarge({ bytesMax }: ArchiveBounds): Refusal {
  return new Refusal(`its files are larger than ${inBytes(bytesMax)} together`);
}

/** Writes the files, and returns the links with what they point to. All paths lose the one folder around them. */
async function readInto(tree: Tree, source: AsyncIterable<Buffer>): Promise<Map<string, string>> {
  const links = new Map<string, string>();
  let root: string | undefined;
  const inner = (path: string): string => {
    const [first, ...parts] = path.split('/').filter((part) => part !== '' && part !== '.');
    if (path.startsWith('/') || first === '..' || parts.includes('..')) {
      throw new Refusal(`the path ${path} leads out of the repository`);
    }
    root ??= first;
    if (first !== root || parts.length === 0) throw new Refusal(`${path} is not in the one folder of the repository`);
    return parts.join('/');
  };
  for await (const { kind, path, link, mode, content } of entriesInTar(source)) {
    if (kind === 'folder') continue;
    if (kind === 'other') throw new Refusal(`${path} is neither a file, a folder nor a link`);
    const own = inner(path);
    if (kind === 'file') {
      await tree.write(own, (mode & 0o100) === 0 ? 0o644 : 0o755, content);
      continue;
    }
    const to = kind === 'hard link' ? inner(link) : posix.join(posix.dirname(own), link).replace(/\/$/, '');
    if (link.startsWith('/') || to === '..' || to.startsWith('../')) {
      throw new Refusal(`the link ${own} leads out of the repository`);
    }
    if (links.set(own, to).size > LINKS_MAX) throw new Refusal(`it has more than ${LINKS_MAX} links`);
  }
  return links;
}

/** A link to nothing is left out, and so is a circle of links. */
async function copyLinked(tree: Tree, links: ReadonlyMap<string, string>, signal: AbortSignal): Promise<void> {
  const files = [...tree.files];
  for (const [link, first] of links) {
    let to = first;
    for (let hops = 0; links.has(to) && hops < LEVELS_MAX; hops++) to = links.get(to) ?? to;
    for (const [file, mode] of files.filter(([path]) => path === to || path.startsWith(`${to}/`))) {
      signal.throwIfAborted();
      await tree.write(link + file.slice(to.length), mode, bytesOf(join(tree.root, file)));
    }
  }
}

/** Opens the file only when somebody reads. */
async function* bytesOf(file: string): AsyncGenerator<Buffer> {
  yield* createReadStream(file);
}

class Tree {
  /** Path → mode. */
  readonly files = new Map<string, number>();
  private readonly folders = new Set(['.']);
  private bytes = 0;

  constructor(
    readonly root: string,
    private readonly bounds: ArchiveBounds,
  ) {}

  async write(path: string, mode: number, content: AsyncIterable<Buffer>): Promise<void> {
    const parts = path.split('/');
    if (this.files.size >= this.bounds.filesMax) throw new Refusal(`it has more than ${this.bounds.filesMax} files`);
    if (parts.length > LEVELS_MAX) throw new Refusal(`it is more than ${LEVELS_MAX} folders deep`);
    if (hasControlCharacters(path) || parts.includes('.hg')) throw new Refusal(`a file may not be named ${path}`);
    const file = join(this.root, path);
    const handle = await mkdir(dirname(file), { recursive: true, mode: 0o755 })
      .then(() => open(file, 'wx', mode))
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENAMETOOLONG') throw new Refusal(`the name ${path} is too long`);
        throw error.code === 'EEXIST' || error.code === 'ENOTDIR' ? new Refusal(`it names ${path} twice`) : error;
      });
    try {
      await writeFile(handle, this.counted(content));
      await handle.sync();
    } finally {
      await handle.close();
    }
    this.files.set(path, mode);
    for (let folder = dirname(path); !this.folders.has(folder); folder = dirname(folder)) this.folders.add(folder);
  }

  async sync(): Promise<void> {
    for (const folder of this.folders) await syncPath(join(this.root, folder));
  }

  private async *counted(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      this.bytes += chunk.length;
      if (this.bytes > this.bounds.bytesMax) throw tooLarge(this.bounds);
      yield chunk;
    }
  }
}
