/**
 * Extracts a Tool Shed repository archive. Only regular files and folders are created, so nothing can be written
 * through a link. Internal links become copies; a link that points outside causes the archive to be rejected.
 */
import { createReadStream } from 'node:fs';
import { mkdir, open, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { decompressFile } from '../../formats/archives/decompress.js';
import { readTarEntries } from '../../formats/archives/tar.js';
import { UnreadableArchiveError } from '../../formats/archives/unreadable-archive-error.js';
import { toolShedErrors } from './errors.js';
import { formatRepositoryLabel, type ToolShedRevision } from './names.js';

export interface ToolShedArchiveLimits {
  filesMax: number;
  bytesMax: number;
}

export const TOOL_SHED_ARCHIVE_LIMITS: ToolShedArchiveLimits = { filesMax: 20_000, bytesMax: 2 * 2 ** 30 };
const LEVELS_MAX = 20;
const LINKS_MAX = 500;
/** Allowance per file for the tar header, padding and a long name. */
const OVERHEAD_BYTES = 4096;
/** The file in which Mercurial records the archive's changeset. */
const ARCHIVAL = '.hg_archival.txt';

class InvalidArchiveError extends Error {}

/**
 * Extracts an archive into the new folder `target`, fsyncs the files and returns their paths.
 * @throws `shed/bad-archive`
 */
export async function unpackToolShedArchive(
  archive: string,
  target: string,
  {
    of,
    signal,
    bounds = TOOL_SHED_ARCHIVE_LIMITS,
  }: { of: ToolShedRevision; signal: AbortSignal; bounds?: ToolShedArchiveLimits },
): Promise<string[]> {
  const tree = new Tree(target, bounds);
  try {
    await mkdir(target, { mode: 0o755 });
    const links = await readInto(tree, limitSize(decompressFile(archive, 'gzip'), bounds, signal));
    await copyLinked(tree, links, signal);
    if (tree.files.size === 0) throw new InvalidArchiveError('it contains no files');
    const archivalText = tree.files.has(ARCHIVAL) ? await readFile(join(target, ARCHIVAL), 'latin1') : '';
    const node = /^node: ([0-9a-f]{12})/m.exec(archivalText)?.[1] ?? of.revision;
    if (node !== of.revision) throw new InvalidArchiveError(`it contains the wrong revision (${node})`);
    await tree.sync();
    return [...tree.files.keys()];
  } catch (cause) {
    if (!(cause instanceof InvalidArchiveError || cause instanceof UnreadableArchiveError)) throw cause;
    const reason =
      cause instanceof InvalidArchiveError ? cause.message : 'it is corrupt, truncated or not a tar.gz file';
    throw toolShedErrors('bad-archive', { repository: formatRepositoryLabel(of), reason }, { cause });
  }
}

/** Limits the size of the decompressed stream. Skipped entries count too, so endless headers cannot evade the limit. */
async function* limitSize(source: AsyncIterable<Buffer>, bounds: ToolShedArchiveLimits, signal: AbortSignal) {
  let left = bounds.bytesMax + bounds.filesMax * OVERHEAD_BYTES;
  for await (const chunk of source) {
    signal.throwIfAborted();
    left -= chunk.length;
    if (left < 0) throw tooLarge(bounds);
    yield chunk;
  }
}

function tooLarge({ bytesMax }: ToolShedArchiveLimits): InvalidArchiveError {
  return new InvalidArchiveError(`its files exceed ${formatBytes(bytesMax)} in total`);
}

/** Extracts the files and returns the links with their targets. The top-level folder is stripped from all paths. */
async function readInto(tree: Tree, source: AsyncIterable<Buffer>): Promise<Map<string, string>> {
  const links = new Map<string, string>();
  let root: string | undefined;
  const inner = (path: string): string => {
    const [first, ...parts] = path.split('/').filter((part) => part !== '' && part !== '.');
    if (path.startsWith('/') || first === '..' || parts.includes('..')) {
      throw new InvalidArchiveError(`the path ${path} is outside the repository`);
    }
    root ??= first;
    if (first !== root || parts.length === 0)
      throw new InvalidArchiveError(`${path} is not inside the repository's top-level folder`);
    return parts.join('/');
  };
  for await (const { kind, path, link, mode, content } of readTarEntries(source)) {
    if (kind === 'folder') continue;
    if (kind === 'other') throw new InvalidArchiveError(`${path} is neither a file, a folder nor a link`);
    const own = inner(path);
    if (kind === 'file') {
      await tree.write(own, (mode & 0o100) === 0 ? 0o644 : 0o755, content);
      continue;
    }
    const to = kind === 'hard link' ? inner(link) : posix.join(posix.dirname(own), link).replace(/\/$/, '');
    if (link.startsWith('/') || to === '..' || to.startsWith('../')) {
      throw new InvalidArchiveError(`the link ${own} points outside the repository`);
    }
    if (links.set(own, to).size > LINKS_MAX) throw new InvalidArchiveError(`it has more than ${LINKS_MAX} links`);
  }
  return links;
}

/** Replaces links with copies of their targets. Dangling and cyclic links are skipped. */
async function copyLinked(tree: Tree, links: ReadonlyMap<string, string>, signal: AbortSignal): Promise<void> {
  const files = [...tree.files];
  for (const [link, first] of links) {
    let to = first;
    for (let hops = 0; links.has(to) && hops < LEVELS_MAX; hops++) to = links.get(to) ?? to;
    for (const [file, mode] of files.filter(([path]) => path === to || path.startsWith(`${to}/`))) {
      signal.throwIfAborted();
      await tree.write(link + file.slice(to.length), mode, streamFile(join(tree.root, file)));
    }
  }
}

/** Streams a file, opening it lazily on the first read. */
async function* streamFile(file: string): AsyncGenerator<Buffer> {
  yield* createReadStream(file);
}

class Tree {
  /** File modes by path. */
  readonly files = new Map<string, number>();
  private readonly folders = new Set(['.']);
  private bytes = 0;

  constructor(
    readonly root: string,
    private readonly bounds: ToolShedArchiveLimits,
  ) {}

  async write(path: string, mode: number, content: AsyncIterable<Buffer>): Promise<void> {
    const parts = path.split('/');
    if (this.files.size >= this.bounds.filesMax)
      throw new InvalidArchiveError(`it has more than ${this.bounds.filesMax} files`);
    if (parts.length > LEVELS_MAX) throw new InvalidArchiveError(`it is more than ${LEVELS_MAX} folders deep`);
    if (hasControlCharacters(path) || parts.includes('.hg'))
      throw new InvalidArchiveError(`the file name ${path} is not allowed`);
    const file = join(this.root, path);
    const handle = await mkdir(dirname(file), { recursive: true, mode: 0o755 })
      .then(() => open(file, 'wx', mode))
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENAMETOOLONG') throw new InvalidArchiveError(`the name ${path} is too long`);
        throw error.code === 'EEXIST' || error.code === 'ENOTDIR'
          ? new InvalidArchiveError(`it contains ${path} twice`)
          : error;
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
    for (const folder of this.folders) await fsyncPath(join(this.root, folder));
  }

  private async *counted(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      this.bytes += chunk.length;
      if (this.bytes > this.bounds.bytesMax) throw tooLarge(this.bounds);
      yield chunk;
    }
  }
}
