/** Turns the old server's Tool Shed repositories into installed revisions of this node, by copying their files. */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, join, relative } from 'node:path';
import { makeFolder, writeDurably } from '../../../protocol/runtime/data-folder.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import {
  DATA_TABLE_SAMPLE_CONFIG_FILE,
  defineDataTablesFromSampleConfigs,
} from '../../toolbox/data-tables/sample-tables.js';
import {
  coversRevision,
  getShedRevisionFilesFolder,
  InstalledShedRepositoryStore,
  SHED_INSTALL_RECORD_FILE,
  type ShedInstallRecord,
  shedInstallRecordSchema,
} from '../../toolbox/shed/installed.js';
import { getShedRepositoryKey, shedHost, tryParseShedOrigin } from '../../toolbox/shed/names.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { createToolbox } from '../../toolbox/toolbox.js';
import { childElements } from '../../toolbox/wrapper/wrapper-xml.js';
import { ABSENT, readPathsOption } from './changes.js';
import { mayExist, readConfigXml, readEachFile } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';
import type { ConfiguredTool, ToolConfiguration } from './tool-conf.js';
import { type FileTree, listTree, sumTreeBytes, writeTree } from './trees.js';

/** A repository as the old server records it, not yet validated. */
interface OldRepository {
  /** The `tool_shed_repository` row, or 0 if only a configuration file lists it, as for tools on CVMFS. */
  row: number;
  host: string;
  owner: string;
  name: string;
  /** The revision that names the folder. An update in place changes only `revision`. */
  installedRevision: string;
  revision: string;
  number: number;
  /** Why the old server does not use it. */
  inactive?: string;
}

export interface PlannedRepositories {
  repositories: number;
  /** The full ids of the tools that the node has afterwards. */
  tools: Set<string>;
}

const TABLE = 'tool_shed_repository';
const INSTALLED = 'installed';

export async function planRepositories(
  context: GalaxySetupContext,
  configuration: ToolConfiguration,
): Promise<PlannedRepositories> {
  const { report } = context;
  const store = new InstalledShedRepositoryStore(join(context.dataFolder, TOOL_PATHS_IN_DATA_FOLDER.installed));
  const listed = groupByRepository(configuration.tools);
  const old = await listOldRepositories(context, listed);
  const records = await buildRecords(context, old, configuration);
  const onNode = new Set(context.toolbox.tools().map(({ id }) => id));
  const offered = new Set(configuration.tools.map(({ guid }) => guid));
  const planned: PlannedRepositories = { repositories: 0, tools: new Set() };
  const [shedConf = ''] = context.settings.paths('shed_tool_config_file');
  const isConfMissing = listed.size === 0 && !mayExist(shedConf);
  const reportUnlisted = (one: OldRepository) =>
    isConfMissing
      ? report('shed-conf-missing', TABLE, `${formatLabel(one)}: ${shedConf} does not exist.`, one.row)
      : report('repository-unlisted', TABLE, formatLabel(one), one.row);
  for (const [one, record] of records) {
    context.signal.throwIfAborted();
    const entries = listed.get(getFolderKey(one)) ?? [];
    const target = store.revisionFolder(record);
    const key = relative(context.dataFolder, target);
    let problems = new Map<string, string>();
    let provided: ReadonlySet<string> = onNode;
    let source = '';
    try {
      source = findFolder(one, entries, configuration.toolPaths) ?? '';
      if ((await store.revisionsOf(record)).some((held) => coversRevision(held, record.revision))) {
        context.propose({ key, current: INSTALLED, wanted: INSTALLED, bytes: 0, apply: async () => undefined });
        const files = getShedRevisionFilesFolder(target);
        problems = indexProblems(context.toolbox.problems(), files);
      } else {
        if (source === '' && isConfMissing) {
          reportUnlisted(one);
          continue;
        }
        if (source === '') throw new Error('Its folder is not below the tool_path of any tool configuration.');
        const tree = await listTree(source, (path) => report('tool-file-left-out', TABLE, path, one.row));
        const toolbox = await createToolbox(
          { datatypes: context.datatypes, log: silentLogger },
          { folders: [], bundled: false, repositories: [{ ...record, files: source }] },
        );
        if (entries.length === 0 && toolbox.tools().length > 0 && !toolbox.tools().some((tool) => tool.dataManager)) {
          reportUnlisted(one);
          continue;
        }
        for (const { id, file, dataManager } of toolbox.tools()) {
          // An administrator disables a single tool or version by removing its entry, and it must not come back.
          if (dataManager || offered.has(id) || entries.some((entry) => entry.file === file)) continue;
          context.wrappers.leftOut.add(file);
          tree.delete(relative(source, file));
          report('tool-file-left-out', TABLE, file, one.row);
        }
        problems = indexProblems(toolbox.problems(), source);
        provided = new Set(toolbox.tools().map(({ id }) => id));
        context.wrappers.repositories.push({ ...record, files: source });
        const apply = () => install(context, store, record, tree);
        context.propose({ key, current: ABSENT, wanted: INSTALLED, bytes: sumTreeBytes(tree), apply });
      }
    } catch (error) {
      context.signal.throwIfAborted();
      report('repository-broken', TABLE, `${formatLabel(one)}: ${describeError(error)}`, one.row);
      continue;
    }
    planned.repositories += 1;
    for (const { guid = '', file } of entries) {
      const path = relative(source, file);
      const reason = problems.get(path) ?? 'The repository has no wrapper with this id and version.';
      if (provided.has(guid)) planned.tools.add(guid);
      else report('tool-missing', TABLE, `${guid}: ${reason}`, one.row);
      problems.delete(path);
    }
    // Data managers are in no tool configuration.
    for (const problem of problems.values()) report('tool-missing', TABLE, `${formatLabel(one)}: ${problem}`, one.row);
  }
  const compiled = await context.installDatabase.select('tool_dependency', { status: 'Installed' }, [
    'id',
    'name',
    'version',
  ]);
  for (const { id, name, version } of compiled) {
    report('tool-needs-galaxy', 'tool_dependency', `The Tool Shed package ${name} ${version} is not used.`, id);
  }
  return planned;
}

const getFolderKey = (one: Pick<OldRepository, 'host' | 'owner' | 'name' | 'installedRevision'>) =>
  join(one.host.replace(/:\d+$/, ''), 'repos', one.owner, one.name, one.installedRevision);
const formatLabel = ({ owner, name, revision }: OldRepository) => `${owner}/${name}@${revision}`;

function parseEntry({ guid = '', file, installedRevision = '' }: ConfiguredTool) {
  const [, host = '', owner = '', name = ''] = /^(.+?)\/repos\/([^/]+)\/([^/]+)\//.exec(guid) ?? [];
  // After an update in place, the entry names the new revision and only the path has the first one.
  const inPath = file.split(`/repos/${owner}/${name}/`)[1]?.split('/')[0];
  return {
    host,
    owner,
    name,
    installedRevision: inPath ?? installedRevision,
    revision: installedRevision || inPath || '',
  };
}

function groupByRepository(tools: readonly ConfiguredTool[]): Map<string, ConfiguredTool[]> {
  const groups = new Map<string, ConfiguredTool[]>();
  for (const tool of tools.filter(({ guid }) => guid !== undefined)) {
    const key = getFolderKey(parseEntry(tool));
    if (groups.get(key)?.push(tool) === undefined) groups.set(key, [tool]);
  }
  return groups;
}

async function listOldRepositories(
  { installDatabase }: GalaxySetupContext,
  listed: ReadonlyMap<string, readonly ConfiguredTool[]>,
): Promise<OldRepository[]> {
  const names = ['id', 'tool_shed', 'owner', 'name', 'installed_changeset_revision', 'changeset_revision', 'ctx_rev'];
  const found = new Map<string, OldRepository | undefined>();
  for (const row of await installDatabase.select(TABLE, {}, [...names, 'deleted', 'uninstalled', 'status'])) {
    const isActive = !row.deleted && !row.uninstalled && row.status === 'Installed';
    const one: OldRepository = {
      row: row.id,
      host: String(row.tool_shed).replace(/^\w+:\/\/|\/+$/g, ''),
      owner: String(row.owner),
      name: String(row.name),
      installedRevision: String(row.installed_changeset_revision),
      revision: String(row.changeset_revision ?? row.installed_changeset_revision),
      number: Math.max(0, Math.trunc(Number(row.ctx_rev)) || 0),
      ...(!isActive && { inactive: row.deleted ? 'Deactivated' : String(row.status) }),
    };
    const before = found.get(getFolderKey(one));
    if (before === undefined || before.inactive) found.set(getFolderKey(one), row.uninstalled ? before : one);
  }
  for (const [key, [first]] of listed) {
    if (first && !found.has(key)) found.set(key, { ...parseEntry(first), row: 0, number: 0 });
  }
  return [...found.values()].filter((one) => one !== undefined);
}

/** Returns the records of the repositories that are in use and valid, and reports the others. */
async function buildRecords(
  context: GalaxySetupContext,
  old: readonly OldRepository[],
  { items }: ToolConfiguration,
): Promise<Map<OldRepository, ShedInstallRecord>> {
  const origins = await readShedOrigins(context);
  const sections = new Map(
    items.flatMap((item) =>
      item.kind === 'section'
        ? item.items.flatMap((leaf) => (leaf.kind === 'tool' ? [[getFolderKey(parseEntry(leaf)), item] as const] : []))
        : [],
    ),
  );
  const records = new Map<OldRepository, ShedInstallRecord>();
  const seen = new Set<string>();
  for (const one of old) {
    const { host, owner, name, revision, number, row, inactive } = one;
    const section = sections.get(getFolderKey(one));
    const { data } = shedInstallRecordSchema.safeParse({
      ...{ shed: origins.get(host) ?? `https://${host}`, owner, name, revision, number },
      ...{ installedAt: context.now, fetchedBy: 'archive', needs: [] },
      ...(section && { section: { id: section.id.slice(0, 255), label: section.name.slice(0, 255) } }),
    });
    if (inactive) context.report('repository-inactive', TABLE, `${formatLabel(one)}: ${inactive}`, row);
    else if (data === undefined || !/^\w+$/.test(one.installedRevision)) {
      context.report(
        'repository-broken',
        TABLE,
        `${formatLabel(one)}: Its name, revision or Tool Shed is invalid.`,
        row,
      );
    } else if (seen.size < seen.add(`${getShedRepositoryKey(data)}@${data.revision}`).size) records.set(one, data);
  }
  const byRow = new Map([...records].map(([{ row }, record]) => [row, record]));
  const targets = await context.installDatabase.select('repository_dependency', {});
  const required = new Map(targets.map((one) => [one.id, byRow.get(Number(one.tool_shed_repository_id ?? -1))]));
  for (const link of await context.installDatabase.select('repository_repository_dependency_association', {})) {
    const needs = byRow.get(Number(link.tool_shed_repository_id ?? -1))?.needs;
    const need = required.get(Number(link.repository_dependency_id));
    if (need) needs?.push({ shed: need.shed, owner: need.owner, name: need.name, revision: need.revision });
  }
  return records;
}

/** Returns the origins of the old server's Tool Sheds by host. Its other records lack the scheme. */
export async function readShedOrigins(context: GalaxySetupContext): Promise<Map<string, string>> {
  const roots = await readEachFile(context, 'tool_sheds_config_file', readConfigXml);
  const urls = roots.flatMap((root) => childElements(root, 'tool_shed')).map(({ attributes }) => attributes.url ?? '');
  return new Map(urls.flatMap((url) => tryParseShedOrigin(url) ?? []).map((origin) => [shedHost(origin), origin]));
}

function findFolder(one: OldRepository, entries: readonly ConfiguredTool[], toolPaths: readonly string[]) {
  const tail = `/repos/${one.owner}/${one.name}/${one.installedRevision}/${one.name}`;
  const ofEntries = entries.flatMap(({ file }) => (file.includes(`${tail}/`) ? file.split(`${tail}/`)[0] + tail : []));
  return [...ofEntries, ...toolPaths.map((base) => join(base, getFolderKey(one), one.name))].find(existsSync);
}

/** Returns the messages about the wrappers in a folder, by their relative paths. */
function indexProblems(problems: ReturnType<GalaxySetupContext['toolbox']['problems']>, folder: string) {
  const own = problems.filter(({ file, wrapper }) => (wrapper ?? file).startsWith(`${folder}/`));
  return new Map(
    own.map((one) => [relative(folder, one.wrapper ?? one.file), one.message.replaceAll(`${folder}/`, '')]),
  );
}

async function install(
  context: GalaxySetupContext,
  store: InstalledShedRepositoryStore,
  record: ShedInstallRecord,
  tree: FileTree,
): Promise<undefined> {
  const staging = await store.aside();
  try {
    const files = getShedRevisionFilesFolder(staging);
    await writeTree(tree, files, context.signal);
    writeDurably(staging, SHED_INSTALL_RECORD_FILE, `${JSON.stringify(record, null, 2)}\n`);
    // The rows come from the old server's tables, where the samples' rows may have been deleted.
    const samples = [...tree.keys()].filter(
      (path) => basename(path) === DATA_TABLE_SAMPLE_CONFIG_FILE && !/(?:^|\/)test[-_]data\//.test(path),
    );
    if (samples.length > 0)
      defineTables(
        context,
        record,
        samples.map((path) => join(files, path)),
      );
    await store.put(staging, record);
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

function defineTables(context: GalaxySetupContext, { owner, name }: ShedInstallRecord, samples: string[]): void {
  const folder = join(context.dataFolder, TOOL_PATHS_IN_DATA_FOLDER.tables);
  try {
    makeFolder(folder);
    const adopted = readPathsOption(context.config, 'tools.dataTables');
    defineDataTablesFromSampleConfigs(samples, folder, `${owner}_${name}`, adopted);
  } catch (error) {
    context.report('table-left-out', TABLE, `${owner}/${name}: ${describeError(error)}`);
  }
}
