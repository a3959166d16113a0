/**
 * Lists what this node can publish as bundles: its Tool Shed repositories, the tools in its tool folders, and its
 * reference data.
 */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, realpath } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, parse, relative } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataTable } from '../../toolbox/data-tables/data-tables.js';
import {
  DATA_TABLE_ROW_FILES_MAX,
  type DataTableRow,
  groupRowsByKey,
  listTableRowFiles,
} from '../../toolbox/data-tables/line-files.js';
import { DATA_TABLE_SAMPLE_CONFIG_FILE } from '../../toolbox/data-tables/sample-tables.js';
import { formatPackageList, PACKAGE_LIST_FILE } from '../../toolbox/requirements/package-list.js';
import { type InstalledShedRepository, InstalledShedRepositoryStore } from '../../toolbox/shed/installed.js';
import type { Tool } from '../../toolbox/tool.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import { listToolDigestFiles } from '../../toolbox/tool-digest.js';
import { findCommonParentFolder, listToolFilesToInstall, planWrapperInstall } from '../../toolbox/wrapper/install.js';
import { getMacroImportRootFolder, isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { isToolWrapperFileName } from '../../toolbox/wrapper/tool-folder.js';
import { findNodeDataFile, findUnreferencedFile } from './doubtful-files.js';
import { toolOrDataBundleErrors } from './errors.js';
import { loadTemporaryToolbox, type NodeToolboxAndDataTables } from './local-tools.js';
import type { DataBundleManifest, ToolOrDataBundleManifest } from './manifest.js';
import { bundleCliNameFormatters } from './names.js';

type WithoutFiles<M> = M extends unknown ? Omit<M, 'files'> : never;

export interface ToolOrDataBundleDraft {
  /** Maps each path in the bundle to the file on this machine. */
  files: Map<string, string>;
  /**
   * Returns the manifest without its file list. For reference data this reads every file, so a dry run must not call
   * it.
   */
  head(signal: AbortSignal): Promise<WithoutFiles<ToolOrDataBundleManifest>>;
}

export interface PublishableToolOrDataSource {
  name: string;
  /**
   * Alternative names by which this item can be selected for publishing. A Tool Shed repository can be selected by any
   * of its tools.
   */
  aliases: string[];
  /** The names of the Tool Shed repositories that this publishable item depends on. */
  dependencies: string[];
  /**
   * Collects the files that the bundle would contain.
   * @throws `bundle/unpublishable`
   */
  draft(): Promise<ToolOrDataBundleDraft>;
}

const TEST_DATA = /(?:^|\/)test[-_]data\//;

export async function listBundleSources(local: NodeToolboxAndDataTables): Promise<PublishableToolOrDataSource[]> {
  const tools = local.toolbox.tools();
  const repositories = await new InstalledShedRepositoryStore(local.toolsFolder).all();
  const tables = local.tables.names().flatMap((name) => local.tables.table(name) ?? []);
  return [
    ...repositories.map((repository) => {
      const own = tools.filter(({ file }) => file.startsWith(`${repository.files}/`));
      return withPackageList(local, repositorySource(repository, own), own);
    }),
    // Skip built-in tools, which every node has, and tools added through the API, which have no files.
    ...tools
      .filter((tool) => !tool.bundled && !tool.repository && isAbsolute(tool.file))
      .map((tool) => withPackageList(local, toolSource(local, tool), [tool])),
    ...tables.flatMap((table) =>
      [...groupRowsByKey(table)].map(([key, lines]) => dataSource(local, table, key, lines)),
    ),
  ];
}

/**
 * Returns the source whose bundle contains a tool. Undefined for a built-in tool, and for one without files.
 * Nobody reviews such a bundle, so it leaves out the files beside a wrapper that the tool does not name.
 * @throws `bundle/doubtful-file`
 */
export async function findToolBundleSource(
  local: NodeToolboxAndDataTables,
  tool: Tool,
  dataFolder: string,
): Promise<PublishableToolOrDataSource | undefined> {
  if (!tool.repository) {
    if (tool.bundled || !isAbsolute(tool.file)) return undefined;
    // The file cannot just be left out, because the copy would then have another digest.
    const file =
      (await findUnreferencedFile(tool)) ?? (await findNodeDataFile(local, dataFolder, listToolDigestFiles(tool)));
    if (file !== undefined) throw toolOrDataBundleErrors('doubtful-file', { tool: tool.id, file });
    return toolSource(local, tool, 'named');
  }
  const repositories = await new InstalledShedRepositoryStore(local.toolsFolder).all();
  const installed = repositories.find(({ files }) => tool.file.startsWith(`${files}/`));
  return installed && repositorySource(installed, [tool]);
}

export function findDataBundleSource(
  local: NodeToolboxAndDataTables,
  { table: name, key }: { table: string; key: string },
): PublishableToolOrDataSource | undefined {
  const table = local.tables.table(name);
  const lines = table && groupRowsByKey(table).get(key);
  return lines && dataSource(local, table, key, lines);
}

/** Adds the exact packages of the tools' environments to a bundle. Published files stay in place, so the list gets one. */
function withPackageList(
  { toolbox, toolsFolder }: NodeToolboxAndDataTables,
  source: PublishableToolOrDataSource,
  tools: readonly Tool[],
): PublishableToolOrDataSource {
  const draft = async () => {
    const drafted = await source.draft();
    const list = formatPackageList(tools.flatMap((tool) => toolbox.packages?.(tool) ?? []));
    if (list === undefined) return drafted;
    const [folder, name] = [join(toolsFolder, '.package-lists'), `${hash('sha256', list)}.json`];
    await mkdir(folder, { recursive: true, mode: 0o700 });
    if (!existsSync(join(folder, name))) writeDurably(folder, name, list);
    drafted.files.set(PACKAGE_LIST_FILE, join(folder, name));
    return drafted;
  };
  return { ...source, draft };
}

function repositorySource(installed: InstalledShedRepository, own: readonly Tool[]): PublishableToolOrDataSource {
  const { shed, owner, name, revision, number, needs, files: folder } = installed;
  return {
    name: bundleCliNameFormatters.repository(installed),
    aliases: own.flatMap((tool) =>
      [tool.id, shortToolId(tool.id)].map((id) => bundleCliNameFormatters.tool({ id, version: tool.version })),
    ),
    dependencies: needs.map(bundleCliNameFormatters.repository),
    draft: async () => ({
      files: await codeFiles(
        bundleCliNameFormatters.repository(installed),
        await listToolFilesToInstall(folder),
        folder,
        folder,
      ),
      head: async () => ({ kind: 'repository', repository: { shed, owner, name, revision, number, needs } }),
    }),
  };
}

/**
 * Returns the bundle source for one tool: the files that `tool install` would copy and that its scripts name, without
 * unrelated tools.
 */
function toolSource(
  local: NodeToolboxAndDataTables,
  tool: Tool,
  scope: 'named' | 'adjacent' = 'adjacent',
): PublishableToolOrDataSource {
  const name = bundleCliNameFormatters.tool(tool);
  const draft = async (): Promise<ToolOrDataBundleDraft> => {
    const folder = dirname(tool.file);
    const plan = await planWrapperInstall(tool.file);
    const managerFiles = tool.dataManager ? [folder, dirname(folder)].flatMap(managerFilesIn) : [];
    const required = new Set([tool.file, ...listToolDigestFiles(tool), ...managerFiles]);
    const adjacent = plan.files.filter((file) => !TEST_DATA.test(relative(folder, file)));
    const paths = new Set([...required, ...(scope === 'named' ? plan.imports : adjacent)]);
    const tools = [tool];
    const wrappers = [...paths].filter((file) => file !== tool.file && isToolWrapperFileName(basename(file)));
    for (const other of (await loadTemporaryToolbox(local, { folders: wrappers })).tools()) {
      // Another tool's XML wrapper is among these files only if this tool imports its macros, so it must stay in the
      // bundle.
      if (required.has(other.file) || other.file.endsWith('.xml')) tools.push(other);
      else paths.delete(other.file);
    }
    const base = findCommonParentFolder([...paths]);
    return {
      files: await codeFiles(name, [...paths], base, getImportRoot(local, tool.file)),
      head: async () => ({ kind: 'tool', tools: tools.map(({ id, version }) => ({ id, version })) }),
    };
  };
  return { name, aliases: [], dependencies: [], draft };
}

/** Returns the folder within which the toolbox lets the wrapper import files. */
function getImportRoot({ toolsFolder, toolFolders }: NodeToolboxAndDataTables, wrapper: string): string {
  if (!isOutsideFolder(toolsFolder, wrapper)) return toolsFolder;
  const configured = toolFolders().find((one) => !isOutsideFolder(one, dirname(wrapper)));
  return getMacroImportRootFolder(configured ?? dirname(wrapper), 'folder');
}

function managerFilesIn(folder: string): string[] {
  return ['data_manager_conf.xml', DATA_TABLE_SAMPLE_CONFIG_FILE]
    .map((name) => join(folder, name))
    .filter((file) => existsSync(file));
}

/**
 * Maps bundle paths to a tool's files. Rejects files that resolve outside `boundary`, so that a wrapper's links cannot
 * make this node publish other local files.
 */
async function codeFiles(
  name: string,
  files: readonly string[],
  base: string,
  boundary: string,
): Promise<ToolOrDataBundleDraft['files']> {
  const real = await realpath(boundary);
  for (const file of files) {
    if (isOutsideFolder(real, await realpath(file))) {
      throw toolOrDataBundleErrors('unpublishable', {
        name,
        reason: `${file} resolves to a path outside its tool folder`,
      });
    }
  }
  return new Map(files.map((file) => [relative(base, file), file]));
}

function dataSource(
  { capabilities }: NodeToolboxAndDataTables,
  table: DataTable,
  key: string,
  given: readonly DataTableRow[],
): PublishableToolOrDataSource {
  const name = bundleCliNameFormatters.data(table.name, key);
  const refuse = (reason: string) => toolOrDataBundleErrors('unpublishable', { name, reason });
  const draft = async (): Promise<ToolOrDataBundleDraft> => {
    const files: ToolOrDataBundleDraft['files'] = new Map();
    const lines: DataBundleManifest['lines'] = [];
    for (const [index, line] of given.entries()) {
      const found = await listTableRowFiles(table, line);
      if (found === undefined) throw refuse(`it has more than ${DATA_TABLE_ROW_FILES_MAX} files`);
      const fields = line.map((field, column) => {
        if (!isAbsolute(field)) return field;
        const own = found.filter((file) => file.column === column).map(({ path }) => path);
        if (own.length === 0) throw refuse(`no file exists at ${field}`);
        // Each field of a data table row gets its own folder in the bundle, so that the files of two fields cannot
        // collide.
        const inBundle = (path: string) => join(`${index}-${column}`, relative(dirname(field), path));
        for (const path of [...own, ...findFastaIndexes(field)]) files.set(inBundle(path), path);
        return { path: inBundle(field), endsWithSlash: field.endsWith('/') };
      });
      lines.push(fields);
    }
    const head: ToolOrDataBundleDraft['head'] = async (signal) => {
      const digest = await raceWithAbortSignal(capabilities.references.digestOf({ table: table.name, key }), signal);
      if (digest === undefined) throw refuse('its files cannot be read');
      return { kind: 'data', table: table.name, key, digest, columns: [...table.columns], lines };
    };
    return { files, head };
  };
  return { name, aliases: [], dependencies: [], draft };
}

/** Returns the index files next to a FASTA file. Tools expect them and cannot create them in a read-only folder. */
function findFastaIndexes(path: string): string[] {
  const dictionary = join(dirname(path), `${parse(path.replace(/\.gz$/, '')).name}.dict`);
  return [`${path}.fai`, `${path}.gzi`, dictionary].filter((file) => existsSync(file));
}
