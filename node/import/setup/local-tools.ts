/**
 * Copies the wrappers that come from no Tool Shed: the site's own, and Galaxy's stock tools that this node lacks. Each
 * folder of wrappers becomes one folder in `tools`, without the wrappers that the old server did not offer.
 */
import { existsSync } from 'node:fs';
import { open, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { looksLikeUserTool } from '../../toolbox/user-tool/user-tool.js';
import { readDataManagerConfig } from '../../toolbox/wrapper/data-manager-conf.js';
import { findCommonParentFolder } from '../../toolbox/wrapper/install.js';
import { isOutsideFolder, ToolXmlFileReadCache } from '../../toolbox/wrapper/sources.js';
import { isToolWrapperFileName } from '../../toolbox/wrapper/tool-folder.js';
import { hasYamlExtension, readWrapper } from '../../toolbox/wrapper/wrapper-file.js';
import { childElement, childElements, parseXml } from '../../toolbox/wrapper/wrapper-xml.js';
import { digestOf } from './changes.js';
import { readConfigXml, readEachFile, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';
import type { ConfiguredTool } from './tool-conf.js';
import { describeFile, type FileTree, listTree, planTree } from './trees.js';

interface LocalWrapper {
  /** The path in the configuration, and the real one. */
  listed: string;
  file: string;
  id: string;
  version: string;
  text: string;
  imports: string[];
  /** The node fetches the data of a data source itself, without its script. */
  isDataSource: boolean;
  /** The data_manager_conf.xml that lists it. */
  managerConfig?: string;
}

export interface PlannedLocalTools {
  /** The ids of the tools that the node has afterwards, by the paths in the configuration. */
  ids: Map<string, string>;
  copied: { id: string; version: string }[];
}

const SETTING = 'tool_config_file';
const MANAGER_CONFIG = 'data_manager_conf.xml';
const PRIVATE_FOLDERS = ['config_dir', 'managed_config_dir', 'data_dir', 'file_path'];
const HEAD_BYTES = 64 * 1024;
/** The places of Galaxy's own wrappers, in its source tree or its Python packages. Sites add folders beside them. */
const STOCK_PATH =
  /\/(?:lib|\w+-packages)\/galaxy\/(?:tools|datatypes)\/(?:[^/]+\/)?[^/]+$|\/(?:tools|bundled)\/(?:data_export|data_source|expression_tools|extract|filters|interactive|maf|meme|metag_tools|next_gen_conversion|ngs_simulation|phenotype_association|plotting|solid_tools|sr_assembly|sr_mapping|stats|visualization)\//;

export async function planLocalTools(
  context: GalaxySetupContext,
  configured: readonly ConfiguredTool[],
): Promise<PlannedLocalTools> {
  const planned: PlannedLocalTools = { ids: new Map(), copied: [] };
  const bundled = listBundledIds(context);
  const library = new ToolXmlFileReadCache();
  const managers = await listDataManagers(context);
  const groups = new Map<string, LocalWrapper[]>();
  const entries = new Map(configured.filter(({ guid }) => !guid).map(({ file, isCandidate }) => [file, isCandidate]));
  for (const listed of new Set([...entries.keys(), ...managers.keys()])) {
    context.signal.throwIfAborted();
    try {
      const file = await realpath(listed);
      const source = await library.read(file);
      // The administrator wrote these wrappers, and Galaxy lets them import from anywhere.
      const { verdict, sources } = await readWrapper(source, '/', library);
      const { id = '', version } = verdict.kind === 'tool' ? verdict.head : readRootAttributes(source.bytes, file);
      if (isStock(context, listed) && bundled.has(id)) {
        planned.ids.set(listed, id);
        if (version && !version.includes('@') && context.toolbox.tool(id, version) === undefined) {
          context.report('tool-version', SETTING, `${id} ${version} becomes ${context.toolbox.tool(id)?.version}.`);
        }
      } else if (verdict.kind === 'tool' && hasOtherWrapper(context, id, verdict.head.version)) {
        planned.ids.set(listed, id);
        context.report('setup-kept', SETTING, `${id} ${version}: The node has its own wrapper, and not ${listed}.`);
      } else if (verdict.kind === 'tool') {
        const managerConfig = managers.get(listed);
        const { managesData, dataSource } = verdict.head;
        if (managesData && !managerConfig) readDataManagerConfig(managesData, dirname(file));
        const imports = [...sources.imports.values()].map(({ path }) => path);
        const wrapper = { listed, file, id, version: verdict.head.version, text: source.bytes.toString(), imports };
        const group = groups.get(dirname(file)) ?? [];
        groups.set(dirname(file), [
          ...group,
          { ...wrapper, isDataSource: dataSource !== undefined, ...(managerConfig && { managerConfig }) },
        ]);
      } else if (verdict.kind === 'problem' || !entries.get(listed)) {
        const reason =
          verdict.kind === 'problem' ? verdict.problem.message : 'It is no wrapper that this node can read.';
        context.report('tool-missing', SETTING, `${id || listed}: ${reason}`);
      }
    } catch (error) {
      context.report('tool-missing', SETTING, `${listed}: ${describeError(error)}`);
    }
  }
  for (const [folder, wrappers] of groups) {
    context.signal.throwIfAborted();
    try {
      const files = await listGroupFiles(context, folder, wrappers);
      const base = findCommonParentFolder([...files.keys()]);
      const tree: FileTree = new Map([...files].map(([path, file]) => [relative(base, path), file]));
      const managerConfig = wrappers.find((one) => one.managerConfig)?.managerConfig;
      if (managerConfig) tree.set(relative(base, join(folder, MANAGER_CONFIG)), await describeFile(managerConfig));
      // The name depends on the folder's place in the server, so that it stays the same if the server is moved.
      const place = isOutsideFolder(context.settings.root, folder) ? folder : relative(context.settings.root, folder);
      const name = `${context.label}-${basename(folder)
        .replace(/[^\w.-]/g, '_')
        .slice(0, 60)}-${digestOf(place).slice(0, 6)}`;
      context.propose(await planTree(context, join(TOOL_PATHS_IN_DATA_FOLDER.installed, name), tree));
      for (const wrapper of wrappers) {
        planned.ids.set(wrapper.listed, wrapper.id);
        context.wrappers.files.push(wrapper.file);
        planned.copied.push({ id: wrapper.id, version: wrapper.version });
        const need = !wrapper.isDataSource && (await findNeedOfGalaxy(context, wrapper, files));
        if (need) context.report('tool-needs-galaxy', SETTING, `${wrapper.id}: ${need}`);
      }
    } catch (error) {
      for (const { id } of wrappers) context.report('tool-missing', SETTING, `${id}: ${describeError(error)}`);
    }
  }
  return planned;
}

function listBundledIds({ toolbox }: GalaxySetupContext): Set<string> {
  return new Set(toolbox.tools().flatMap(({ id, bundled }) => (bundled ? id : [])));
}

/** Whether the administrator or another import added this version. Of two such wrappers, one would hide the other. */
function hasOtherWrapper({ toolbox, label }: GalaxySetupContext, id: string, version: string): boolean {
  const tool = toolbox.tool(id, version);
  return tool?.id === id && tool.version === version && !tool.bundled && !tool.file.includes(`/${label}-`);
}

function isStock({ settings }: GalaxySetupContext, file: string): boolean {
  // The root folder itself is often called galaxy.
  const path = isOutsideFolder(settings.root, file) ? file : `/${relative(settings.root, file)}`;
  return STOCK_PATH.test(path);
}

function readRootAttributes(bytes: Buffer, file: string): Readonly<Record<string, string | undefined>> {
  try {
    return parseXml(bytes, file).attributes;
  } catch {
    return {};
  }
}

/** Returns the configuration file of each local data manager, by its wrapper. */
async function listDataManagers(context: GalaxySetupContext): Promise<Map<string, string>> {
  const { settings } = context;
  const lists = await readEachFile(context, 'data_manager_config_file', async (config) => {
    const root = await readConfigXml(config);
    const { tool_path: path } = root.attributes;
    const base = path ? resolveServerPath(settings, path) : (settings.paths('tool_path')[0] ?? settings.root);
    return childElements(root, 'data_manager').flatMap((entry) => {
      const tool = childElement(entry, 'tool')?.attributes;
      const file = entry.attributes.tool_file ?? tool?.file;
      return file && !tool?.guid ? [[resolveServerPath(settings, file, base), config] as const] : [];
    });
  });
  return new Map(lists.flat());
}

/** Lists what the wrappers of one folder need, by absolute path. */
async function listGroupFiles(
  context: GalaxySetupContext,
  folder: string,
  wrappers: readonly LocalWrapper[],
): Promise<FileTree> {
  const { settings } = context;
  const files: FileTree = new Map();
  const text = wrappers.map((one) => one.text).join('\n');
  const guarded = [settings.file, ...PRIVATE_FOLDERS.flatMap((name) => settings.paths(name))];
  const secrets = await Promise.all(guarded.map((one) => realpath(one).catch(() => one)));
  const add = async (path: string) => {
    const real = await realpath(path);
    if (!(await stat(path)).isDirectory()) files.set(path, await describeFile(path));
    // Every job can read the copy, so a folder with secrets or users' data gives only the files that a wrapper names.
    else if (secrets.some((one) => !isOutsideFolder(real, one))) {
      context.report('tool-file-left-out', SETTING, `Of ${path}, only the files that a wrapper names are copied.`);
      for (const [name] of text.matchAll(/\w[\w.-]*\.\w+/g)) {
        if (name !== basename(settings.file) && existsSync(join(path, name))) await add(join(path, name));
      }
    } else {
      const tree = await listTree(path, (link) => context.report('tool-file-left-out', SETTING, link));
      for (const [name, file] of tree) {
        if (!/(?:^|\/)\./.test(name) && !(await isWrapper(join(path, name)))) files.set(join(path, name), file);
      }
    }
  };
  await add(folder);
  for (const [, path = ''] of text.matchAll(/__tool_directory__\}?['"]?\/((?:\.\.\/)+\w[\w.-]*)/g)) {
    if (existsSync(resolve(folder, path))) await add(resolve(folder, path));
  }
  for (const path of wrappers.flatMap(({ file, imports }) => [file, ...imports])) await add(path);
  return files;
}

async function isWrapper(file: string): Promise<boolean> {
  if (!isToolWrapperFileName(basename(file)) || /\/test[-_]data\//.test(file)) return false;
  const head = await readHead(file);
  return hasYamlExtension(file) ? looksLikeUserTool(head) : /<tool\s[^>]*\bname\s*=/.test(head);
}

async function readHead(file: string): Promise<string> {
  const handle = await open(file);
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return buffer.toString('utf8', 0, bytesRead);
  } finally {
    await handle.close();
  }
}

async function findNeedOfGalaxy(
  { settings }: GalaxySetupContext,
  { text }: LocalWrapper,
  files: FileTree,
): Promise<string | undefined> {
  if (text.includes(`${settings.root}/`)) return `Its wrapper names ${settings.root}.`;
  for (const path of files.keys()) {
    if (!path.endsWith('.py') || !text.includes(basename(path))) continue;
    const [, module] = /^\s*(?:from|import) (galaxy|galaxy_utils|bx)\b/m.exec(await readHead(path)) ?? [];
    if (module) return `${basename(path)} imports the Python package ${module}.`;
  }
  return undefined;
}
