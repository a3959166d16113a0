/**
 * Installs a repository of a Tool Shed with all that it needs. Everything is fetched, unpacked and loaded aside first;
 * only then do the revisions go into place, the needed ones before those that need them. What is there already is not
 * asked about again, so a list with revisions can be repeated without the Tool Shed.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { inTime } from '../../../protocol/runtime/text/amounts.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataTablesOptions } from '../data-tables/data-tables.js';
import { LACKING_SECTION } from '../requirements/requirement-shown.js';
import { createToolbox, type ToolboxDeps } from '../toolbox.js';
import { shedErrors } from './errors.js';
import {
  filesIn,
  type InstalledRepository,
  RECORD_NAME,
  type RepositoryRecord,
  type SectionWish,
  ShedFolder,
} from './installed.js';
import type { MercurialDeps } from './mercurial.js';
import { keyOf, labelOf, listedShed, type Revision, type Wanted } from './names.js';
import { type Fetching, fetchFiles } from './repository-files.js';
import { bringTables } from './repository-tables.js';
import { type RevisionInfo, ShedClient } from './shed-client.js';

export type InstallerDeps = MercurialDeps & Pick<ToolboxDeps, 'datatypes'>;

export interface InstallerOptions {
  /** The folder of installed tools. */
  tools: string;
  tables: Pick<DataTablesOptions, 'folder' | 'adopted'>;
  /** A repository may need others from these Tool Sheds, and from its own. */
  sheds: readonly string[];
}

export interface Wish extends Wanted {
  section?: SectionWish | undefined;
  withDependencies: boolean;
}

export interface NewRepository extends InstalledRepository {
  /** The full ids of its tools. */
  tools: string[];
  /** Data tables that the node did not have before. */
  tables: string[];
  /** What the operator should know, such as wrappers that this node does not load. */
  notes: string[];
}

export interface Installation {
  /** The revision that the wish came to mean. */
  wanted: Revision;
  /** Empty when everything was there already. */
  added: NewRepository[];
}

interface Staged {
  folder: string;
  record: RepositoryRecord;
  paths: string[];
  tools: string[];
  notes: string[];
}

const REPOSITORIES_MAX = 500;
const INSTALL_MS = 60 * 60 * 1000;

export class Installer {
  readonly folder: ShedFolder;
  readonly client: ShedClient;

  constructor(
    private readonly deps: InstallerDeps,
    private readonly options: InstallerOptions,
  ) {
    this.folder = new ShedFolder(options.tools);
    this.client = new ShedClient(deps);
  }

  /** Errors: those of `shed`, and the reason of the signal. */
  async install(wish: Wish, fetching: Fetching): Promise<Installation> {
    const { signal, cancel } = startDeadline(this.deps.clock, INSTALL_MS, fetching.signal);
    let aside: string | undefined;
    try {
      const { wanted, missing } = await this.plan(wish, signal);
      if (missing.length === 0) return { wanted, added: [] };
      aside = await this.folder.aside();
      const staged: Staged[] = [];
      for (const [index, info] of missing.entries()) {
        fetching.say(`Fetching ${labelOf(info)}${missing.length > 1 ? ` (${index + 1} of ${missing.length})` : ''}.`);
        staged.push(await this.stage(info, wish, join(aside, String(index)), { ...fetching, signal }));
      }
      signal.throwIfAborted();
      const added: NewRepository[] = [];
      for (const one of staged) added.push(...(await this.commit(one)));
      return { wanted, added };
    } catch (cause) {
      if (!signal.aborted || fetching.signal.aborted) throw cause;
      throw shedErrors('too-slow', { repository: labelOf(wish), time: inTime(INSTALL_MS) }, { cause });
    } finally {
      cancel();
      if (aside !== undefined) await rm(aside, { recursive: true, force: true });
    }
  }

  /** What is not installed yet, each after those that it needs. A circle ends at the revision that was seen before. */
  private async plan(wish: Wish, signal: AbortSignal): Promise<{ wanted: Revision; missing: RevisionInfo[] }> {
    const { shed, owner, name } = wish;
    const seen = new Set<string>();
    const isNew = (one: Revision) => seen.size < seen.add(`${keyOf(one)}@${one.revision}`).size;
    const missing: RevisionInfo[] = [];
    const visit = async (asked: Revision): Promise<string> => {
      if (!isNew(asked)) return asked.revision;
      if (seen.size > REPOSITORIES_MAX) {
        throw shedErrors('too-many', { repository: labelOf(wish), max: REPOSITORIES_MAX });
      }
      const held = await this.folder.revisionsOf(asked);
      const heldAs = (revision: string) => held.find((one) => one.revision === revision);
      const found = heldAs(asked.revision) ?? (await this.client.info(asked, signal));
      if (found.revision !== asked.revision && !isNew(found)) return found.revision;
      for (const need of wish.withDependencies ? found.needs : []) {
        await visit({ ...need, shed: listedShed(need.shed, [shed, ...this.options.sheds]) });
      }
      if ('tools' in found && heldAs(found.revision) === undefined) missing.push(found);
      return found.revision;
    };
    const asked = wish.revision ?? (await this.client.choose(wish, signal));
    return { wanted: { shed, owner, name, revision: await visit({ shed, owner, name, revision: asked }) }, missing };
  }

  private async stage(info: RevisionInfo, wish: Wish, folder: string, fetching: Fetching): Promise<Staged> {
    const { shed, owner, name, revision, number, needs } = info;
    await mkdir(folder, { mode: 0o700 });
    const files = filesIn(folder);
    const { by: fetchedBy, paths } = await fetchFiles(this.deps, info, files, fetching);
    const section = ownSection(wish.section) ?? (await this.folder.revisionsOf(info)).at(-1)?.section;
    const installedAt = this.deps.clock.now();
    const record = { shed, owner, name, revision, number, installedAt, fetchedBy, section, needs };
    writeDurably(folder, RECORD_NAME, `${JSON.stringify(record, null, 2)}\n`);
    const toolbox = await createToolbox(
      { datatypes: this.deps.datatypes, log: silentLogger },
      { folders: [], bundled: false, repositories: [{ ...record, files }] },
    );
    const tools = toolbox.tools().map(({ id }) => id);
    const problems = toolbox.problems().map(({ message }) => message.replaceAll(`${files}/`, ''));
    // One tool that this node cannot load must not keep the others of a suite out.
    if (tools.length === 0 && problems.length > 0 && keyOf(info) === keyOf(wish)) {
      throw shedErrors('no-tool-loads', { repository: labelOf(info), reason: problems[0] });
    }
    const notes = [
      ...(info.isDeprecated ? ['Its owner has marked it as deprecated.'] : []),
      ...problems.map((message) => `Left out: ${message}`),
    ];
    return { folder, record, paths, tools, notes };
  }

  /** Tables come first: a crash then leaves an empty table, and not a tool that lacks one for good. */
  private async commit({ folder, record, paths, tools, notes }: Staged): Promise<NewRepository[]> {
    const brought = bringTables(record, filesIn(folder), paths, this.options.tables);
    const installed = await this.folder.put(folder, record);
    return installed ? [{ ...installed, tools, tables: brought.tables, notes: [...notes, ...brought.notes] }] : [];
  }
}

/** Ephemeris hands back the section that it saw, which for a tool without its programs is not the tool's own. */
function ownSection(wish: SectionWish | undefined): SectionWish | undefined {
  if (!wish?.id && !wish?.label) return undefined;
  return wish.id === LACKING_SECTION.id || wish.label === LACKING_SECTION.name ? undefined : wish;
}
