/** Looks up files and folders through a session of rclone, and keeps paths from leading through symbolic links. */
import { z } from 'zod';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { LruCache } from '../../../../protocol/runtime/lru-cache.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { formatFileSourceUri } from '../file-sources.js';
import type { IdleDeadline } from '../idle-deadline.js';
import type { FileSourceDeps, FileSourceStat } from '../source-access.js';
import { getParentPath } from '../source-paths.js';
import { classifyRcloneFailure } from './rclone-failures.js';
import { RcloneRequestError, RcloneResponseTooLongError, type RcloneSession } from './rclone-session.js';
import { hidesLinks } from './rclone-settings.js';
import type { RemoteLocation } from './rclone-setup.js';
import { type SessionRequest, useSession } from './session-pool.js';

export const READ_IDLE_MS = 60_000;
const COMMAND_QUEUE_MS = 30_000;
const LISTING_KEPT_MS = 30_000;
const LISTINGS_MAX = 4;

const entrySchema = z.object({ Path: z.string(), Size: z.number(), ModTime: z.string(), IsDir: z.boolean() });
const statSchema = z.object({ item: entrySchema.nullable() });
const listSchema = z.object({ list: z.array(entrySchema) });

export interface RemoteEntry extends FileSourceStat {
  /** Relative to the source's root. */
  path: string;
  modified: string;
}

/** For each session, the folders from which it has last read, with the version of each file that is not a link. */
const listings = new WeakMap<object, LruCache<string, { listedAt: number; versions: Map<string, string> }>>();

/** Runs a few short requests. Unless `options` say otherwise, they must be safe to repeat. */
export function askRemote<T>(
  deps: FileSourceDeps,
  location: RemoteLocation,
  options: Pick<SessionRequest, 'signal' | 'isRepeatable' | 'isSingleUse'> & { idleMs?: number },
  work: (remote: RemoteEntries) => Promise<T>,
): Promise<T> {
  const idleMs = deps.idleMs ?? options.idleMs ?? READ_IDLE_MS;
  const request = { isRepeatable: true, ...options, kind: 'command', queueMs: COMMAND_QUEUE_MS, idleMs } as const;
  return useSession(deps, location, request, (session, idle) =>
    work(new RemoteEntries({ session, idle, clock: deps.clock }, location)),
  );
}

export function getFileVersion({ size, modified }: RemoteEntry): string {
  return `${size} ${modified}`;
}

export class RemoteEntries {
  constructor(
    private readonly deps: { session: Pick<RcloneSession, 'call'>; idle: Pick<IdleDeadline, 'restart'>; clock: Clock },
    private readonly location: RemoteLocation,
  ) {}

  async call(operation: string, parameters: object): Promise<unknown> {
    const result = await this.deps.session.call(operation, parameters);
    this.deps.idle.restart();
    return result;
  }

  /** Follows symbolic links, and returns undefined for a folder. */
  async findFile(path: string): Promise<RemoteEntry | undefined> {
    // Without `filesOnly`, rclone lists the whole parent of a path that is not a file.
    const result = await this.lookUp('stat', path, { opt: { filesOnly: true, noMimeType: true } });
    const item = result === undefined ? null : statSchema.parse(result).item;
    return item === null ? undefined : toEntry(item);
  }

  /** Follows symbolic links. Object stores report every free name as a folder. */
  async stat(path: string): Promise<FileSourceStat | undefined> {
    return (await this.findFile(path)) ?? ((await this.list(path, ['- **'])) && { isFolder: true, size: 0 });
  }

  /** Returns undefined if the folder is missing. `rules` are rclone's filter rules. */
  async list(folder: string, rules?: string[]): Promise<RemoteEntry[] | undefined> {
    const filter = rules && { _filter: { FilterRule: rules } };
    const result = await this.lookUp('list', folder, { opt: { noMimeType: true }, ...filter });
    return result === undefined ? undefined : listSchema.parse(result).list.map(toEntry);
  }

  /**
   * Rejects a path with a symbolic link in it, if the link could lead out of an SFTP source. rclone cannot tell where a
   * link leads, so a link is a name that exists although a listing without links omits it. Also tells if that listing
   * has shown the path to be missing.
   */
  async rejectLinks(path: string): Promise<{ isMissing: boolean }> {
    const { source } = this.location;
    if (!hidesLinks(source) || path === '') return { isMissing: false };
    for (const step of path.split('/').map((_, index, names) => names.slice(0, index + 1).join('/'))) {
      if (await this.isListed(step)) continue;
      if ((await this.stat(step)) === undefined) return { isMissing: true };
      // Another export may create a folder between the listing and the lookup, so a second listing must omit it too.
      if (await this.isListed(step)) continue;
      const reason = 'it leads through a symbolic link';
      throw fileSourceErrors('bad-path', { uri: formatFileSourceUri(source, this.location.path), reason });
    }
    return { isMissing: false };
  }

  /**
   * Does the work of `rejectLinks` and `findFile`, without listing a folder for each of its files. A recent listing
   * counts only while the path leads to a file of the listed size and time. Only the server can stop a writer who
   * swaps a file for a link after a listing.
   */
  async findUnlinkedFile(path: string): Promise<RemoteEntry | undefined> {
    if (!hidesLinks(this.location.source)) return this.findFile(path);
    const { session, clock } = this.deps;
    const folder = getParentPath(path);
    const known = listings.get(session) ?? new LruCache(LISTINGS_MAX);
    listings.set(session, known);
    let listing = known.get(folder);
    if (listing === undefined || clock.monotonic() - listing.listedAt >= LISTING_KEPT_MS) {
      if ((await this.rejectLinks(folder)).isMissing) return undefined;
      const entries = await this.list(folder).catch((error: unknown) => {
        if (!(error instanceof RcloneResponseTooLongError)) throw error;
      });
      const files = (entries ?? []).filter(({ isFolder }) => !isFolder);
      listing = { listedAt: clock.monotonic(), versions: new Map(files.map((one) => [one.path, getFileVersion(one)])) };
      known.set(folder, listing);
    }
    const listed = listing.versions.get(path);
    const found = listed === undefined ? undefined : await this.findFile(path);
    if (found !== undefined && getFileVersion(found) === listed) return found;
    // The folder has changed, unless it was too long to be listed.
    if (listing.versions.size > 0) known.delete(folder);
    return (await this.rejectLinks(path)).isMissing ? undefined : this.findFile(path);
  }

  private async isListed(path: string): Promise<boolean> {
    const pattern = path.replace(/[*?[\]{}\\]/g, '\\$&');
    const entries = await this.list(getParentPath(path), [`+ /${pattern}/`, `+ /${pattern}`, '- **']);
    return entries?.some((entry) => entry.path === path) ?? false;
  }

  /** Returns undefined if the path is missing. */
  private lookUp(operation: string, path: string, parameters: object): Promise<unknown> {
    return this.call(operation, { remote: path, ...parameters }).catch((error: unknown) => {
      if (!(error instanceof RcloneRequestError)) throw error;
      if (classifyRcloneFailure(error.exit, { path, secrets: [] }).name !== 'not-there') throw error;
    });
  }
}

function toEntry({ Path, Size, ModTime, IsDir }: z.output<typeof entrySchema>): RemoteEntry {
  return { path: Path, size: Size, modified: ModTime, isFolder: IsDir };
}
