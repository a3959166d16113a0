/** Builds the configured sources that depend on a user's names, and creates and erases users' folders. */
import { chmod, lstat, mkdir, opendir, realpath, rm } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { fsyncPath } from '../../../../protocol/runtime/folders.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../../protocol/runtime/waiting/deadline.js';
import type { ConfiguredSource } from '../catalog.js';
import { type FolderFileSource, type OfferedFileSource, USER_FOLDER_URI } from '../file-sources.js';
import { type CurrentUserNames, isSafeUserName, type SourceNameRegistry } from './name-registry.js';

export interface PersonalSourcesDeps {
  registry: SourceNameRegistry;
  /** Returns undefined for an anonymous or unknown account. */
  currentNames(account: string): Promise<CurrentUserNames | undefined>;
  /** Whether the user signed up at this institution. Another institution's names prove nothing here. */
  isOwnUser(account: string): boolean;
  clock: Clock;
  logger: Pick<Logger, 'warn'>;
}

const DISK_WAIT_MS = 5000;
const FIELD_LABELS = { email: 'e-mail address', username: 'public name' };

class FolderProblem extends Error {}

export class PersonalSources {
  /** The folders that are being checked. A disk that hangs then blocks one thread for each, not one for each request. */
  private readonly opening = new Map<string, Promise<string>>();
  /** The ids of the sources in which a search for files has timed out and still blocks a thread. */
  private readonly hanging = new Set<string>();

  constructor(readonly deps: PersonalSourcesDeps) {}

  /** Returns the names under which an account uses file sources at this node. */
  async namesOf(account: string): Promise<CurrentUserNames> {
    const { registry, isOwnUser, currentNames } = this.deps;
    if (!isOwnUser(account)) return {};
    if (!registry.isComplete(account)) await registry.register([[account, (await currentNames(account)) ?? {}]]);
    const { email, username } = registry.get(account);
    return { ...(email && { email }), ...(username && { username }) };
  }

  /** Gives an account the files of its current names, which are returned. */
  async reassign(account: string): Promise<CurrentUserNames> {
    if (!this.deps.isOwnUser(account)) return {};
    await this.deps.registry.reassign(account, (await this.deps.currentNames(account)) ?? {});
    return this.namesOf(account);
  }

  async build(configured: ConfiguredSource, account: string): Promise<OfferedFileSource> {
    const unavailable = (problem: string) => ({ ...configured.identity, isPersonal: true, problem });
    const current = await this.deps.currentNames(account);
    if (current === undefined) return { ...unavailable('it needs a registered account'), isHidden: true };
    const fields = configured.userFields.filter((field) => field !== 'id');
    if (fields.length > 0 && !this.deps.isOwnUser(account))
      return unavailable("your account is now at another institution's server, and this source is for its own users");
    const names = fields.length > 0 ? await this.namesOf(account) : {};
    const missing = fields.find((field) => names[field] === undefined);
    if (missing !== undefined) return unavailable(describeMissingName(FIELD_LABELS[missing], current[missing]));
    try {
      const source = configured.build({ ...names, id: account });
      if (!('folder' in source) || configured.folder === undefined) return source;
      return { ...source, folder: await this.open(source, configured.folder, account), isRealPath: true };
    } catch (error) {
      if (isDomainError(error)) return unavailable('your name or address does not fit its settings');
      if (error instanceof FolderProblem) return unavailable(error.message);
      const { code } = error as NodeJS.ErrnoException;
      this.deps.logger.warn({ account, source: configured.identity.id, code }, "failed to open a user's folder");
      return unavailable(`this node cannot open or create your folder (${code}). Tell its administrator`);
    }
  }

  /** Lists an account's folders in these sources that are not empty, or whose disk does not say so. Creates none. */
  async listFilledFolders(account: string, sources: readonly ConfiguredSource[]): Promise<string[]> {
    const names = this.deps.registry.get(account);
    const filled: string[] = [];
    for (const { userFields, build, problem } of sources) {
      if (problem !== undefined || userFields.some((field) => field !== 'id' && !names[field])) continue;
      const source = build({ ...names, id: account });
      if ('folder' in source && (await this.mayHaveFiles(source))) filled.push(source.folder);
    }
    return filled;
  }

  private async mayHaveFiles({ id, folder }: FolderFileSource): Promise<boolean> {
    if (this.hanging.has(id)) return true;
    const search = hasEntries(folder).catch((error: unknown) => !isMissing(error));
    try {
      return await runWithTimeout(this.deps.clock, DISK_WAIT_MS, undefined, (limit) =>
        raceWithAbortSignal(search, limit),
      );
    } catch {
      this.hanging.add(id);
      void search.then(() => this.hanging.delete(id));
      return true;
    }
  }

  /** Deletes the upload folders that this node created for an account. `sources` are the configured ones, and `hasOthers` tells whether templates use names too. */
  async erase(account: string, sources: readonly ConfiguredSource[], hasOthers = false): Promise<void> {
    const { registry, logger } = this.deps;
    const { createdFolders = [], ...names } = registry.get(account);
    const kept: string[] = [];
    for (const folder of createdFolders) {
      // A folder that is not found may be on a disk that is unmounted.
      if ((await realpath(folder).catch(() => undefined)) === folder)
        await rm(folder, { recursive: true, force: true });
      else kept.push(USER_FOLDER_URI);
    }
    for (const { userFields, build, identity, folder: base } of sources) {
      if (userFields.length === 0 || userFields.some((field) => field !== 'id' && !names[field])) continue;
      const source = build({ ...names, id: account });
      const isDiskLost = base !== undefined && registry.hasSeenBase(base) && (await isAbsent(base));
      const isGone = 'folder' in source && !isDiskLost && (await isAbsent(source.folder));
      if (!isGone) kept.push(identity.id);
    }
    if (kept.length > 0) logger.warn({ account, sources: kept }, 'an erased user may have files left in file sources');
    await registry.erase(account, kept.length === 0 && !hasOthers);
  }

  private open(source: FolderFileSource, base: string, account: string): Promise<string> {
    const key = `${source.id} ${source.folder}`;
    const opening = this.opening.get(key) ?? this.locate(source, base, account).finally(() => this.opening.delete(key));
    this.opening.set(key, opening);
    const late = () => new FolderProblem('the disk that stores your folder is not responding');
    return runWithTimeout(this.deps.clock, DISK_WAIT_MS, undefined, (limit) =>
      raceWithAbortSignal(opening, limit, late),
    );
  }

  /** Returns the real path of a user's folder, and creates it if the source is writable. */
  private async locate(source: FolderFileSource, base: string, account: string): Promise<string> {
    const { registry } = this.deps;
    if (source.writable && !registry.hasSeenBase(base)) await mkdir(base, { recursive: true });
    let folder = await realpath(base).catch((error: unknown) => {
      throw isMissing(error) ? new FolderProblem('the disk that stores your folder is missing on this node') : error;
    });
    await registry.addSeenBase(base);
    let isCreated = false;
    for (const name of relative(base, source.folder).split(sep)) {
      folder = join(folder, name);
      const stats = await lstat(folder).catch((error: unknown) =>
        isMissing(error) ? undefined : Promise.reject(error),
      );
      // A user who can create links could otherwise point the folder at another user's.
      if (stats !== undefined && !stats.isDirectory()) throw new FolderProblem('your folder is a link or a file');
      isCreated = stats === undefined;
      if (!isCreated) continue;
      if (!source.writable) throw new FolderProblem('you have no folder in it. Ask an administrator to create one');
      await mkdir(folder, { mode: 0o770 });
      // The umask would keep an FTP server in the folder's group from writing. Some disks have no modes.
      await chmod(folder, (await lstat(folder)).mode | 0o770).catch(() => {});
      await fsyncPath(dirname(folder)).catch(() => {});
    }
    if (isCreated && source.uriRoot === USER_FOLDER_URI) await registry.addCreatedFolder(account, folder);
    return folder;
  }
}

async function hasEntries(folder: string): Promise<boolean> {
  for await (const _ of await opendir(folder)) return true;
  return false;
}

function isAbsent(path: string): Promise<boolean> {
  return lstat(path).then(() => false, isMissing);
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}

function describeMissingName(label: string, current: string | undefined): string {
  if (current === undefined) return `your ${label} has not been confirmed`;
  if (!isSafeUserName(current)) return `your ${label} cannot be the name of a folder. Change it in your preferences`;
  return `the files under your ${label} belong to another account, which had it before. Ask an administrator`;
}
