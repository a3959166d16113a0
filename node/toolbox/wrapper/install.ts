/**
 * Installs local wrappers into the node's tool folder, with their macros, scripts and test data. Files are copied to a
 * staging folder, test-loaded and moved into place by one rename. Wrappers that fail to load are reported and skipped.
 * Links are never followed outside the wrapper's folder or repository.
 */
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, realpath, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, extname, join, relative, resolve, sep } from 'node:path';
import { stringify } from 'yaml';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { DATA_TABLE_SAMPLE_CONFIG_FILE } from '../data-tables/sample-tables.js';
import { toolErrors } from '../errors.js';
import type { ToolLoadProblem } from '../problem.js';
import type { Tool } from '../tool.js';
import { createToolbox } from '../toolbox.js';
import {
  getMacroImportRootFolder,
  readToolMacroImports,
  type ToolWrapperSourceFiles,
  ToolXmlFileReadCache,
} from './sources.js';
import { readToolPanelSections, type ToolboxSection } from './tool-folder.js';
import { hasYamlExtension } from './wrapper-file.js';
import { parseXml } from './wrapper-xml.js';

export interface LocalWrapperInstallResult {
  /** The folder that the tools were installed into. */
  folder: string;
  tools: Tool[];
  /** Whether an earlier installation with the same name was replaced. */
  replaced: boolean;
  /** Wrappers that failed to load and were not installed. */
  refused: ToolLoadProblem[];
  /** Absolute paths of the installed sample data table configurations. */
  sampleTables: string[];
}

/** The `cause` of a failed installation, listing each wrapper's problem for callers that can display them all. */
export class InvalidWrappersError extends Error {
  constructor(readonly problems: readonly ToolLoadProblem[]) {
    super(problems.map(({ message }) => message).join('\n'));
  }
}

const FILES_MAX = 20_000;
const BYTES_MAX = 2 * 2 ** 30;
const LEVELS_MAX = 20;
/** Files and folders that are skipped when a wrapper is installed, because tools do not need them. */
const EXCLUDED_NAMES = new Set(['node_modules', '__pycache__', 'tool_test_output.html', 'tool_test_output.json']);

/**
 * Installs the wrapper or folder `source` into the node's tool folder `tools`.
 * @throws `toolbox/install` (with the loader's message, file and line), `toolbox/folder`
 */
export async function installLocalToolWrappers(
  deps: { datatypes: Pick<Datatypes, 'accepts' | 'get'>; log: Logger },
  source: string,
  tools: string,
): Promise<LocalWrapperInstallResult> {
  const path = resolve(source);
  const stats = await stat(path).catch(() => undefined);
  if (stats === undefined) throw installError(source, 'there is no such file or folder');
  // Load the wrappers from their source first, so that error messages name the author's files rather than the installed
  // copies.
  const { tools: before, problems } = await loadWrappers(deps, path, source);
  const plan = stats.isDirectory() ? await planFolder(path) : await planWrapperInstall(path);
  const refusedFiles = new Set(problems.map(({ file, wrapper }) => wrapper ?? file));
  plan.files = plan.files.filter((file) => !refusedFiles.has(file));
  await mkdir(tools, { recursive: true, mode: 0o700 });
  const staging = join(tools, `.installing-${process.pid}`);
  const previous = join(tools, `.replaced-${process.pid}`);
  await rm(staging, { recursive: true, force: true });
  await rm(previous, { recursive: true, force: true });
  try {
    await copyAll(plan, staging);
    const { tools: copied } = await loadWrappers(deps, staging, source);
    if (copied.length < before.length) throw installError(source, 'some of its tools fail to load after being copied');
    const folder = join(tools, plan.name);
    const replaced = existsSync(folder);
    if (replaced) await rename(folder, previous);
    try {
      await rename(staging, folder);
    } catch (error) {
      if (replaced) await rename(previous, folder);
      throw error;
    }
    const sampleTables = plan.files
      .filter((file) => basename(file) === DATA_TABLE_SAMPLE_CONFIG_FILE)
      .map((file) => join(folder, relative(plan.base, file)));
    return { folder, tools: copied, replaced, refused: problems, sampleTables };
  } finally {
    await rm(staging, { recursive: true, force: true });
    await rm(previous, { recursive: true, force: true });
  }
}

/** Moves tools to a panel section in `sections.yml`, appending the section if it does not exist. */
export async function moveToolsToSection(
  tools: string,
  ids: readonly string[],
  section: string,
): Promise<ToolboxSection> {
  const before = await readToolPanelSections(tools);
  const id = section.toLowerCase().replace(/[^a-z0-9]+/g, '_');
  const known = before.find((one) => one.id === section || one.name.toLowerCase() === section.toLowerCase());
  const chosen: ToolboxSection = known ?? { id, name: section, tools: [] };
  const others = before.map((one) => ({ ...one, tools: one.tools.filter((tool) => !ids.includes(tool)) }));
  const placed = { ...chosen, tools: [...chosen.tools.filter((tool) => !ids.includes(tool)), ...ids] };
  const after = known ? others.map((one) => (one.id === chosen.id ? placed : one)) : [...others, placed];
  writeDurably(tools, 'sections.yml', stringify(after));
  return placed;
}

interface Plan {
  /** Name of the destination folder. */
  name: string;
  /** The source folder that the files' destination paths are relative to. */
  base: string;
  files: string[];
}

async function loadWrappers(
  deps: { datatypes: Pick<Datatypes, 'accepts' | 'get'>; log: Logger },
  path: string,
  displayPath: string,
): Promise<{ tools: Tool[]; problems: ToolLoadProblem[] }> {
  const toolbox = await createToolbox(deps, { folders: [path], bundled: false });
  const tools = toolbox.tools();
  const problems = toolbox.problems();
  if (tools.length > 0) return { tools, problems };
  const [first, second] = problems;
  if (first === undefined) throw installError(displayPath, 'it contains no tool wrapper');
  if (second === undefined) throw installError(displayPath, first.message.replace(/\.$/, ''));
  const reason = `none of its ${problems.length} wrappers can be used`;
  throw toolErrors('install', { path: displayPath, reason }, { cause: new InvalidWrappersError(problems) });
}

async function planFolder(path: string): Promise<Plan> {
  return { name: safeName(basename(path)), base: path, files: await listToolFilesToInstall(path) };
}

/**
 * Lists the files to install for a single wrapper: the wrapper, its imports, and adjacent files other than wrappers.
 */
export async function planWrapperInstall(path: string): Promise<Plan & { imports: string[] }> {
  const library = new ToolXmlFileReadCache();
  const wrapper = await library.read(path);
  const sources: ToolWrapperSourceFiles = { wrapper, imports: new Map(), absent: [] };
  if (!hasYamlExtension(path))
    await readToolMacroImports(parseXml(wrapper.bytes, path), sources, getMacroImportRootFolder(path, 'file'), library);
  const folder = dirname(path);
  const imports = [...sources.imports.values()].map((one) => one.path);
  const files = new Set([path, ...imports]);
  const above = dirname(folder);
  const beside = await readdir(folder, { withFileTypes: true });
  // If several wrappers share a folder, copy every file that could belong to this one.
  for (const entry of beside) {
    const full = join(folder, entry.name);
    if (entry.name.startsWith('.') || EXCLUDED_NAMES.has(entry.name)) continue;
    if (entry.isDirectory() && !(await hasWrapper(full)))
      for (const file of await listToolFilesToInstall(full)) files.add(file);
    else if (entry.isFile() && !entry.name.endsWith('.xml')) files.add(full);
  }
  if (!existsSync(join(folder, 'test-data')) && existsSync(join(above, 'test-data'))) {
    for (const file of await listToolFilesToInstall(join(above, 'test-data'))) files.add(file);
  }
  return {
    name: safeName(basename(path, extname(path))),
    base: findCommonParentFolder([...files]),
    files: [...files],
    imports,
  };
}

async function hasWrapper(folder: string): Promise<boolean> {
  for (const file of await listToolFilesToInstall(folder)) {
    if (file.endsWith('.xml') && /<tool[\s>]/.test((await readFile(file, 'utf8')).slice(0, 4096))) return true;
  }
  return false;
}

export async function listToolFilesToInstall(folder: string, level = 0): Promise<string[]> {
  if (level > LEVELS_MAX) throw installError(folder, `it is more than ${LEVELS_MAX} folders deep`);
  const files: string[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.name.startsWith('.') || EXCLUDED_NAMES.has(entry.name)) continue;
    const full = join(folder, entry.name);
    const stats = entry.isSymbolicLink() ? await stat(full).catch(() => undefined) : entry;
    if (stats?.isDirectory()) files.push(...(await listToolFilesToInstall(full, level + 1)));
    else if (stats?.isFile()) files.push(full);
    if (files.length > FILES_MAX) throw installError(folder, `it contains more than ${FILES_MAX} files`);
  }
  return files;
}

async function copyAll({ base, files }: Plan, target: string): Promise<void> {
  const boundary = await realpath(getMacroImportRootFolder(base, 'folder'));
  let bytes = 0;
  for (const file of files) {
    const real = await realpath(file);
    if (!`${real}${sep}`.startsWith(`${boundary}${sep}`)) {
      throw installError(file, 'it is a link that points outside the folder');
    }
    bytes += (await stat(real)).size;
    if (bytes > BYTES_MAX) throw installError(base, `its files exceed ${BYTES_MAX / 2 ** 30} GiB in total`);
    const to = join(target, relative(base, file));
    await mkdir(dirname(to), { recursive: true, mode: 0o700 });
    await cp(real, to, { dereference: true });
  }
}

export function findCommonParentFolder(files: readonly string[]): string {
  let common = dirname(files[0] as string);
  while (files.some((file) => !file.startsWith(`${common}${sep}`) && common !== dirname(common))) {
    common = dirname(common);
  }
  return common;
}

function safeName(name: string): string {
  return name.replace(/[^\w.-]+/g, '_').replace(/^\.+/, '') || 'tool';
}

function installError(path: string, reason: string) {
  return toolErrors('install', { path, reason });
}
