/**
 * The repositories of Tool Sheds in a data folder. Each revision is a folder, `tools/.shed/HOST/OWNER/NAME/REVISION`,
 * with its record and its files, and comes and goes by one rename. So a command and a running node need no lock between
 * them, and a crash leaves no half of a repository. Rejected: one file that lists them all, which both would write.
 */
import { createHash } from 'node:crypto';
import { mkdtemp, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { makeFolders, syncPath } from '../../../protocol/runtime/folders.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { keyOf, namePart, type Repository, type Revision, revision, shedAddress, shedHost } from './names.js';

export const RECORD_NAME = 'repository.json';
const FILES_NAME = 'files';
const REVISIONS_MAX = 50_000;
const ASIDE = /^\.aside-(\d+)-/;

const sectionWish = z.object({ id: z.string().max(255).optional(), label: z.string().max(255).optional() });
/** The section of the panel as it was asked for. The toolbox looks for it each time it loads. */
export type SectionWish = z.output<typeof sectionWish>;

const oneRevision = z.object({ shed: shedAddress, owner: namePart, name: namePart, revision });
export const repositoryRecord = oneRevision.extend({
  /** Its place in the history of the repository: a later revision has a higher number. */
  number: z.number().int().nonnegative(),
  installedAt: z.number(),
  fetchedBy: z.enum(['archive', 'hg']),
  section: sectionWish.optional(),
  /** The repositories that it needs itself, as the Tool Shed names them. */
  needs: z.array(oneRevision),
});
export type RepositoryRecord = z.output<typeof repositoryRecord>;

export interface InstalledRepository extends RepositoryRecord {
  /** Where its files are. */
  files: string;
}

/** The id of a revision in Galaxy's API. */
export function idOf(one: Revision): string {
  return createHash('sha256')
    .update(`${keyOf(one)}@${one.revision}`)
    .digest('hex')
    .slice(0, 16);
}

export function filesIn(folder: string): string {
  return join(folder, FILES_NAME);
}

export class ShedFolder {
  private readonly root: string;

  /** `tools`: the folder of installed tools. The dot keeps the search for loose wrappers out. */
  constructor(tools: string) {
    this.root = resolve(tools, '.shed');
  }

  /** By repository, and the oldest revision of each first. `failed` hears of a record that cannot be read. */
  async all(failed: (file: string, error: unknown) => void = () => {}): Promise<InstalledRepository[]> {
    let folders = [this.root];
    for (let level = 0; level < 3; level++) folders = (await Promise.all(folders.map(foldersIn))).flat();
    const found: InstalledRepository[] = [];
    for (const folder of folders) {
      if (found.length < REVISIONS_MAX) found.push(...(await revisionsIn(folder, failed)));
    }
    return found;
  }

  /** The oldest first. */
  revisionsOf(repository: Repository): Promise<InstalledRepository[]> {
    return revisionsIn(this.folderOf(repository), () => {});
  }

  /** A folder on the same disk for work in progress. Those of processes that have ended are removed first. */
  async aside(): Promise<string> {
    await makeFolders(this.root, 0o700);
    for (const name of await readdir(this.root)) {
      const pid = Number(ASIDE.exec(name)?.[1] ?? 0);
      if (pid > 0 && !isRunning(pid)) await rm(join(this.root, name), { recursive: true, force: true });
    }
    return mkdtemp(join(this.root, `.aside-${process.pid}-`));
  }

  /** Puts a finished folder in its place. Undefined: another process has just installed the same revision. */
  async put(staged: string, made: RepositoryRecord): Promise<InstalledRepository | undefined> {
    const parent = this.folderOf(made);
    const folder = join(parent, made.revision);
    await makeFolders(parent, 0o700);
    try {
      await rename(staged, folder);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY') throw error;
      if ((await this.revisionsOf(made)).some((one) => one.revision === made.revision)) return undefined;
      // A folder of that name without a readable record is damaged, and installing again is its mend.
      await this.remove(made);
      await rename(staged, folder);
    }
    await syncPath(parent);
    return { ...made, files: filesIn(folder) };
  }

  async remove(one: Revision): Promise<void> {
    const folder = this.revisionFolder(one);
    const aside = await this.aside();
    try {
      await rename(folder, join(aside, 'removed'));
      await syncPath(dirname(folder));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    } finally {
      await rm(aside, { recursive: true, force: true });
    }
  }

  revisionFolder(one: Revision): string {
    return join(this.folderOf(one), one.revision);
  }

  /** A colon would end the path in the option that mounts it into a container. */
  private folderOf({ shed, owner, name }: Repository): string {
    return join(this.root, shedHost(shed).replace(/[^\w.-]/g, '_'), owner, name);
  }
}

async function revisionsIn(
  repository: string,
  failed: (file: string, error: unknown) => void,
): Promise<InstalledRepository[]> {
  const found: InstalledRepository[] = [];
  for (const folder of await foldersIn(repository)) {
    const file = join(folder, RECORD_NAME);
    try {
      const { data, problem } = check(repositoryRecord, JSON.parse(await readFile(file, 'utf8')));
      if (problem !== undefined) throw new Error(sentenceOf(problem));
      found.push({ ...data, files: filesIn(folder) });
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
