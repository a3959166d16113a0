/**
 * Stores installed Tool Shed repositories. Each revision is a folder, `tools/.shed/HOST/OWNER/NAME/REVISION`, with a
 * record and the files, and is added or removed by one rename. Unlike a shared index file, this needs no lock between
 * commands and the running node, and a crash leaves no partial repository.
 * A revision that its correction has replaced is no longer listed, but keeps its folder, because running jobs read it.
 */
import { createHash } from 'node:crypto';
import { mkdtemp, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import {
  changesetRevisionSchema,
  formatRepositoryLabel,
  getShedRepositoryKey,
  shedHost,
  shedNameSchema,
  shedUrlSchema,
  type ToolShedRepository,
  type ToolShedRevision,
} from './names.js';
import { shedRevisionStatusSchema, type ToolShedRevisionStatus } from './revision-status.js';

export const SHED_INSTALL_RECORD_FILE = 'repository.json';
const FILES_NAME = 'files';
/** Apart from the record, so that a check by the node cannot undo a command's change to that. */
const STATUS_FILE = 'status.json';
const REVISIONS_MAX = 50_000;
const STAGING_FOLDER = /^\.aside-(\d+)-/;

const requestedSection = z.object({ id: z.string().max(255).optional(), label: z.string().max(255).optional() });
/** The tool panel section requested at installation. It is resolved each time the toolbox loads. */
export type RequestedPanelSection = z.output<typeof requestedSection>;

const oneRevision = z.object({
  shed: shedUrlSchema,
  owner: shedNameSchema,
  name: shedNameSchema,
  revision: changesetRevisionSchema,
});
export const shedInstallRecordSchema = oneRevision.extend({
  /** The revision's sequence number in the repository's history. */
  number: z.number().int().nonnegative(),
  installedAt: z.number(),
  /** A revision from a bundle or from an imported Galaxy counts as an archive. */
  fetchedBy: z.enum(['archive', 'hg']),
  section: requestedSection.optional(),
  /** Whether the repository had another revision here, whose tools stay the default until this one's are ready. */
  isUpdate: z.boolean().optional(),
  /** The installed revisions whose place this one has taken, oldest first. Absent up to 0.6.0. */
  replaces: z.array(changesetRevisionSchema).optional(),
  /** The revision's direct repository dependencies, as reported by the Tool Shed. */
  needs: z.array(oneRevision),
});
export type ShedInstallRecord = z.output<typeof shedInstallRecordSchema>;

export interface InstalledShedRepository extends ShedInstallRecord {
  /** The folder that contains the repository's files. */
  files: string;
}

/** Returns the revision at which a repository was first installed, before any correction. */
export function getFirstInstalledRevision(one: Pick<ShedInstallRecord, 'revision' | 'replaces'>): string {
  return one.replaces?.[0] ?? one.revision;
}

/** Whether a record is that of the revision, or of a correction that has replaced it. */
export function coversRevision(one: Pick<ShedInstallRecord, 'revision' | 'replaces'>, revision: string): boolean {
  return one.revision === revision || (one.replaces?.includes(revision) ?? false);
}

/** The id of a revision in Galaxy's API. As in Galaxy, a correction keeps it. */
export function getShedRevisionApiId(one: ToolShedRevision & Pick<ShedInstallRecord, 'replaces'>): string {
  return createHash('sha256')
    .update(`${getShedRepositoryKey(one)}@${getFirstInstalledRevision(one)}`)
    .digest('hex')
    .slice(0, 16);
}

/**
 * Returns the installed revisions with these labels, and those that they depend on. The Tool Shed may have replaced a
 * required revision with a later one, so the newest stands in for one that is not installed.
 */
export function listWithDependencies(
  all: readonly InstalledShedRepository[],
  labels: readonly string[],
): InstalledShedRepository[] {
  const found = new Set(all.filter((one) => labels.includes(formatRepositoryLabel(one))));
  for (const { needs } of found) {
    for (const need of needs) {
      const revisions = all.filter((one) => getShedRepositoryKey(one) === getShedRepositoryKey(need));
      const installed = revisions.find((one) => coversRevision(one, need.revision)) ?? revisions.at(-1);
      if (installed) found.add(installed);
    }
  }
  return [...found];
}

export function getShedRevisionFilesFolder(folder: string): string {
  return join(folder, FILES_NAME);
}

export class InstalledShedRepositoryStore {
  private readonly root: string;

  /** `tools` is the folder of installed tools. The leading dot hides `.shed` from the scan for standalone wrappers. */
  constructor(tools: string) {
    this.root = resolve(tools, '.shed');
  }

  /**
   * Lists all installed revisions, grouped by repository and oldest first. Unreadable records are reported to `failed`.
   */
  async all(failed: (file: string, error: unknown) => void = () => {}): Promise<InstalledShedRepository[]> {
    let folders = [this.root];
    for (let level = 0; level < 3; level++) folders = (await Promise.all(folders.map(foldersIn))).flat();
    const found: InstalledShedRepository[] = [];
    for (const folder of folders) {
      if (found.length < REVISIONS_MAX) found.push(...withoutReplaced(await revisionsIn(folder, failed)));
    }
    return found;
  }

  /** Lists the installed revisions of a repository, oldest first. */
  async revisionsOf(repository: ToolShedRepository): Promise<InstalledShedRepository[]> {
    return withoutReplaced(await revisionsIn(this.folderOf(repository), () => {}));
  }

  /** Lets an installed revision take the place of older ones, with one atomic write. Returns its new record. */
  replace(older: readonly ShedInstallRecord[], { files, ...record }: InstalledShedRepository): InstalledShedRepository {
    const earlier = older.flatMap(({ revision, replaces = [] }) => [...replaces, revision]);
    const next = { ...record, replaces: [...new Set([...earlier, ...(record.replaces ?? [])])] };
    writeDurably(this.revisionFolder(next), SHED_INSTALL_RECORD_FILE, `${JSON.stringify(next, null, 2)}\n`);
    return { ...next, files };
  }

  /** Returns what the Tool Shed last said about a revision, if it was asked. */
  async readStatus(one: ToolShedRevision): Promise<ToolShedRevisionStatus | undefined> {
    // The next check replaces a damaged file.
    const saved = await readFile(join(this.revisionFolder(one), STATUS_FILE), 'utf8')
      .then(JSON.parse)
      .catch(() => undefined);
    return shedRevisionStatusSchema.safeParse(saved).data;
  }

  /** Does nothing if the revision has been removed. */
  saveStatus(one: ToolShedRevision, status: ToolShedRevisionStatus): void {
    try {
      writeDurably(this.revisionFolder(one), STATUS_FILE, JSON.stringify(status));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }

  /** Creates a staging folder on the same file system, after removing those of processes that have exited. */
  async aside(): Promise<string> {
    await createFoldersDurably(this.root, 0o700);
    for (const name of await readdir(this.root)) {
      const pid = Number(STAGING_FOLDER.exec(name)?.[1] ?? 0);
      if (pid > 0 && !isRunning(pid)) await rm(join(this.root, name), { recursive: true, force: true });
    }
    return mkdtemp(join(this.root, `.aside-${process.pid}-`));
  }

  /** Moves a staged revision into place. Returns undefined if another process has just installed the same revision. */
  async put(staged: string, record: ShedInstallRecord): Promise<InstalledShedRepository | undefined> {
    const parent = this.folderOf(record);
    const folder = join(parent, record.revision);
    await createFoldersDurably(parent, 0o700);
    try {
      await rename(staged, folder);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY') throw error;
      if ((await this.revisionsOf(record)).some((one) => coversRevision(one, record.revision))) return undefined;
      // The existing folder has no readable record, so it is corrupt; reinstalling replaces it.
      await this.remove(record);
      await rename(staged, folder);
    }
    await fsyncPath(parent);
    return { ...record, files: getShedRevisionFilesFolder(folder) };
  }

  /** Removes first the revisions that it has replaced, which would otherwise be listed again. */
  async remove(one: ToolShedRevision): Promise<void> {
    const record = (await this.revisionsOf(one)).find(({ revision }) => revision === one.revision);
    for (const revision of [...(record?.replaces ?? []), one.revision])
      await this.removeFolder(this.revisionFolder({ ...one, revision }));
  }

  private async removeFolder(folder: string): Promise<void> {
    const staging = await this.aside();
    try {
      await rename(folder, join(staging, 'removed'));
      await fsyncPath(dirname(folder));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    } finally {
      await rm(staging, { recursive: true, force: true });
    }
  }

  revisionFolder(one: ToolShedRevision): string {
    return join(this.folderOf(one), one.revision);
  }

  /** Returns a repository's folder. The host is sanitised, because a colon would break container mount options. */
  private folderOf({ shed, owner, name }: ToolShedRepository): string {
    return join(this.root, shedHost(shed).replace(/[^\w.-]/g, '_'), owner, name);
  }
}

function withoutReplaced(revisions: InstalledShedRepository[]): InstalledShedRepository[] {
  const replaced = new Set(revisions.flatMap(({ replaces = [] }) => replaces));
  return revisions.filter(({ revision }) => !replaced.has(revision));
}

async function revisionsIn(
  repository: string,
  failed: (file: string, error: unknown) => void,
): Promise<InstalledShedRepository[]> {
  const found: InstalledShedRepository[] = [];
  for (const folder of await foldersIn(repository)) {
    const file = join(folder, SHED_INSTALL_RECORD_FILE);
    try {
      const { data, problem } = validateWithSchema(shedInstallRecordSchema, JSON.parse(await readFile(file, 'utf8')));
      if (problem !== undefined) throw new Error(formatSchemaProblem(problem));
      found.push({ ...data, files: getShedRevisionFilesFolder(folder) });
    } catch (cause) {
      failed(file, new Error('The record of this repository cannot be read. Install the revision again.', { cause }));
    }
  }
  return found.sort((a, b) => a.number - b.number || a.installedAt - b.installedAt);
}

async function foldersIn(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return [];
    throw error;
  });
  return entries
    .filter((entry) => entry.isDirectory() && !entry.name.startsWith('.'))
    .map(({ name }) => join(folder, name))
    .sort();
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
