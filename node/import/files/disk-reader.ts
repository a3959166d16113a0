/**
 * Finds the old server's files on disk. Users' jobs wrote these folders, and the node may be able to read more than
 * Galaxy could. A symbolic link is therefore followed only to the file of a dataset, which Galaxy served through it too,
 * or into a folder that the administrator has named.
 */

import { isUtf8 } from 'node:buffer';
import { accessSync, constants, lstatSync, realpathSync, type Stats, statSync } from 'node:fs';
import { access, lstat, opendir, readlink } from 'node:fs/promises';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import type { SmallFileIo } from '../../../protocol/blobs/small-files.js';
import { formatFileSourceUri } from '../../data/file-sources/file-sources.js';
import { getSizeAndMtime } from '../../data/file-sources/linked-files.js';
import type { GalaxyServerSettings } from '../source/server.js';
import { decodeBytePath, findFileByBytes } from './byte-paths.js';
import { toUnreadableError, UnreadableFileError } from './errors.js';
import {
  addExtraFile,
  type ExtraFileListing,
  type FoundFile,
  IMPORTED_EXTRA_FILES_MAX,
  type LinkFolders,
  type ObjectStoreReader,
  omitExtraFile,
} from './found-file.js';
import { isDatasetFilePath } from './layout.js';
import { hasOnlyLinksOf, isReadableByAll } from './link-owners.js';

const SYSTEM_FOLDERS = ['/proc', '/sys'];
const READABLE_BY_GROUP_OR_OTHERS = 0o044;
const WRITABLE = 0o222;
const LINK_HOPS_MAX = 8;
const ROOT_USER = 0;

/** The entry exists, but is nothing that may be imported. */
class RejectedFileError extends UnreadableFileError {}
/** The entry leads to data that would be left behind. */
class UnfollowedLinkError extends RejectedFileError {
  constructor(problem: string) {
    super(`${problem} To import it, name its folder with --follow-links.`);
  }
}

export class DiskFileFinder {
  /** The real paths of the object stores' folders. */
  private readonly storeFolders: string[] = [];
  /** The owners of those folders, one of whom is Galaxy's user. */
  private readonly storeOwners = new Set<number>();
  private readonly forbiddenFolders: string[];

  constructor(
    private readonly deps: {
      files: Pick<SmallFileIo, 'either' | 'realpath'>;
      settings: Pick<GalaxyServerSettings, 'root' | 'relocate'>;
      signal: AbortSignal;
    },
    private readonly options: { nodeFolders: readonly string[]; links?: LinkFolders | undefined },
  ) {
    this.forbiddenFolders = [...SYSTEM_FOLDERS, ...options.nodeFolders.map(getRealPathIfExists)];
  }

  /** @throws `UnreadableFileError` */
  openStore(folder: string): ObjectStoreReader {
    try {
      const real = realpathSync.native(folder);
      accessSync(`${real}/.`, constants.X_OK);
      this.storeFolders.push(real);
      this.storeOwners.add(statSync(real).uid);
      return {
        findFile: (path) => this.findFile(join(real, path)),
        listFolder: (path) => this.listFolder(join(real, path)),
      };
    } catch (error) {
      throw toUnreadableError(folder, error);
    }
  }

  /**
   * Finds a dataset's `external_filename`. Its folder may be a user's, who can have replaced the file with a link since
   * Galaxy accepted it.
   */
  async findExternalFile(name: string, recordedSize: number | undefined): Promise<FoundFile | undefined> {
    const { settings, files } = this.deps;
    const path = isAbsolute(name) ? settings.relocate(resolve(name)) : resolve(settings.root, name);
    const real = await files.realpath(path).catch(ignoreMissing(path));
    const stats = real === undefined ? undefined : await this.lstat(real);
    if (real === undefined || stats === undefined) return undefined;
    if (this.forbiddenFolders.some((folder) => isInside(real, folder)))
      throw new RejectedFileError(`The linked file ${path} belongs to this node or its system.`);
    if (this.isPrivate(stats))
      throw new RejectedFileError(`The linked file ${path} is private to a user other than Galaxy's.`);
    if (real !== path && !this.isFollowed(real)) {
      const leads = `The linked file ${path} leads to ${real}`;
      if (stats.size !== recordedSize) throw new UnfollowedLinkError(`${leads}, whose size is not the recorded one.`);
      // The size alone proves nothing, since the user may have chosen it.
      const isHarmless =
        (await hasOnlyLinksOf([ROOT_USER, stats.uid], path).catch(ignoreMissing(path))) ||
        (await isReadableByAll(real, stats).catch(ignoreMissing(real)));
      if (!isHarmless) throw new UnfollowedLinkError(`${leads}, which the link's owner may not be allowed to read.`);
    }
    return { ...describeOutsideFile(real, stats), linked: await this.describeLink(real, stats) };
  }

  private async describeLink(real: string, stats: Stats): Promise<FoundFile['linked']> {
    const { links } = this.options;
    const source = links?.kept.find(({ folder }) => isInside(real, folder));
    if (links === undefined || source === undefined) return undefined;
    await this.assertReadable(real);
    const uri = formatFileSourceUri(source, real.slice(source.folder.length + 1));
    return { node: links.node, nodeName: links.nodeName, uri, ...getSizeAndMtime(stats) };
  }

  /** Lists the folder that an absolute `_extra_files_path` names. */
  async listExternalFolder(name: string): Promise<ExtraFileListing | undefined> {
    return this.listFolder(this.deps.settings.relocate(resolve(name)), true);
  }

  /** @throws `UnreadableFileError` */
  async assertReadable(path: string): Promise<void> {
    await this.deps.files
      .either(
        () => accessSync(path, constants.R_OK),
        () => access(path, constants.R_OK),
      )
      .catch((error: unknown) => {
        throw toUnreadableError(path, error);
      });
  }

  private async findFile(path: string, ownFolder?: string): Promise<FoundFile | undefined> {
    const stats = await this.lstat(path);
    if (stats === undefined) return undefined;
    if (!stats.isSymbolicLink()) {
      // An extra file's path is real already. Resolving it again would follow a folder that has since become a link.
      const real = ownFolder === undefined ? await this.deps.files.realpath(path).catch(ignoreMissing(path)) : path;
      return real === undefined ? undefined : describeFile(real, stats);
    }
    const target = await this.followLink(path);
    if ((ownFolder !== undefined && isInside(target.path, ownFolder)) || this.isInDataset(target.path))
      return describeFile(target.path, target.stats);
    if (this.isFollowed(target.path)) return this.describeFollowedFile(target.path, target.stats);
    throw new UnfollowedLinkError(`${path} is a symbolic link to ${target.path}, which is not the file of a dataset.`);
  }

  private describeFollowedFile(real: string, stats: Stats): FoundFile {
    if (this.isPrivate(stats)) throw new UnreadableFileError(`${real} is private to a user other than Galaxy's.`);
    if (!stats.isFile()) throw new UnreadableFileError(`${real} is not a regular file.`);
    return describeOutsideFile(real, stats);
  }

  private async listFolder(path: string, isExternal = false): Promise<ExtraFileListing | undefined> {
    const stats = await this.lstat(path);
    if (stats === undefined) return undefined;
    const listing: ExtraFileListing = { files: new Map(), findings: [], problems: [] };
    try {
      const { path: root, stats: real } = await this.followLink(path);
      const problem = `${path} is not a folder of extra files in an object store.`;
      const isOutside = (isExternal || stats.isSymbolicLink()) && !this.isInDataset(`${root}/`);
      if (!real.isDirectory()) throw new RejectedFileError(problem);
      if (isOutside && !this.isFollowed(`${root}/`)) throw new UnfollowedLinkError(problem);
      await this.walk(root, listing, isOutside);
    } catch (error) {
      noteFailure(listing, error);
    }
    return listing;
  }

  private async walk(root: string, listing: ExtraFileListing, isOutside: boolean): Promise<void> {
    // Relative paths have one character for each byte, because they need not be UTF-8.
    const toBytes = (inner: string) => Buffer.concat([Buffer.from(`${root}/`), Buffer.from(inner, 'latin1')]);
    const undecodable: string[] = [];
    const folderNames = new Set<string>();
    const folders = [''];
    for (let folder = folders.pop(); folder !== undefined; folder = folders.pop()) {
      this.deps.signal.throwIfAborted();
      try {
        for await (const entry of await opendir(toBytes(folder), { bufferSize: 256, encoding: 'latin1' })) {
          const raw = folder + entry.name;
          const inner = decodeBytePath(raw);
          const path = join(root, inner);
          const find = () => this.findExtraFile(path, root, isOutside);
          if (entry.isDirectory()) {
            folders.push(`${raw}/`);
            folderNames.add(inner);
          } else if (!isUtf8(toBytes(raw))) {
            if (entry.isFile() && undecodable.length < IMPORTED_EXTRA_FILES_MAX) undecodable.push(raw);
            else omitExtraFile(listing, `The name of ${path} is not valid UTF-8.`, true);
          } else if (entry.isFile()) {
            if (!addExtraFile(listing, inner, find)) return;
          } else {
            const found = await find().catch((error: unknown) => noteFailure(listing, error));
            if (found !== undefined && !addExtraFile(listing, inner, find)) return;
          }
        }
      } catch (error) {
        if (getErrnoCode(error) === undefined) throw error;
        noteFailure(listing, toUnreadableError(join(root, decodeBytePath(folder)), error));
      }
    }
    // These come last and in order, so that every run gives the same names, and no other file loses its own.
    const isAllowed = (stats: Stats) => !isOutside || !this.isPrivate(stats);
    for (const raw of undecodable.sort()) {
      const decoded = decodeBytePath(raw);
      let name = decoded;
      for (let number = 2; listing.files.has(name) || folderNames.has(name); number++) name = `${decoded}.${number}`;
      if (!addExtraFile(listing, name, () => findFileByBytes(toBytes(raw), isAllowed))) return;
      listing.findings.push({ rule: 'extra-file-renamed', detail: name });
    }
  }

  private async findExtraFile(path: string, root: string, isOutside: boolean): Promise<FoundFile> {
    const found = await this.findFile(path, root);
    if (isOutside && found && 'disk' in found) return this.describeFollowedFile(found.disk.path, found.disk.stats);
    if (found !== undefined) return found;
    throw new UnreadableFileError(`${path} was deleted while it was read.`);
  }

  /** Resolves a path. Links hold the old server's paths, so --path applies to each of them. */
  private async followLink(path: string): Promise<{ path: string; stats: Stats }> {
    const { files, settings } = this.deps;
    let at = path;
    for (let hops = 0; hops <= LINK_HOPS_MAX; hops++) {
      const stats = await this.lstat(at);
      const real = await files.realpath(stats?.isSymbolicLink() ? dirname(at) : at).catch(ignoreMissing(at));
      if (stats === undefined || real === undefined) break;
      if (!stats.isSymbolicLink()) return { path: real, stats };
      const text = await readlink(at).catch(ignoreMissing(at));
      if (text === undefined) break;
      at = isAbsolute(text) ? settings.relocate(resolve(text)) : resolve(real, text);
    }
    throw new RejectedFileError(`${path} is a symbolic link to nothing.`);
  }

  private isFollowed(real: string): boolean {
    const isInAny = (folders: readonly string[] = []) => folders.some((folder) => isInside(real, folder));
    return isInAny(this.options.links?.followed) && !isInAny(this.forbiddenFolders);
  }

  private isPrivate({ mode, uid }: Stats): boolean {
    return (mode & READABLE_BY_GROUP_OR_OTHERS) === 0 && !this.storeOwners.has(uid);
  }

  private isInDataset(real: string): boolean {
    return this.storeFolders.some((folder) => isInside(real, folder) && isDatasetFilePath(real.slice(folder.length)));
  }

  private lstat(path: string): Promise<Stats | undefined> {
    return this.deps.files
      .either(
        () => lstatSync(path, { throwIfNoEntry: false }),
        () => lstat(path),
      )
      .catch(ignoreMissing(path));
  }
}

function describeFile(path: string, stats: Stats): FoundFile {
  if (!stats.isFile()) throw new RejectedFileError(`${path} is not a regular file.`);
  return { size: stats.size, version: String(stats.mtimeMs), shown: path, disk: { path, stats } };
}

function describeOutsideFile(path: string, stats: Stats): FoundFile {
  return { ...describeFile(path, stats), isEditable: (stats.mode & WRITABLE) !== 0 };
}

function noteFailure(listing: ExtraFileListing, error: unknown): undefined {
  if (error instanceof RejectedFileError) omitExtraFile(listing, error.message, error instanceof UnfollowedLinkError);
  else if (error instanceof UnreadableFileError) listing.problems.push(error.message);
  else throw error;
  return undefined;
}

function ignoreMissing(path: string): (error: unknown) => undefined {
  return (error) => {
    if (['ENOENT', 'ENOTDIR'].includes(getErrnoCode(error) ?? '')) return undefined;
    throw toUnreadableError(path, error);
  };
}

function isInside(path: string, folder: string): boolean {
  return path.startsWith(`${folder}/`);
}

function getRealPathIfExists(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    return resolve(path);
  }
}
