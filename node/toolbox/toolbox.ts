/**
 * This folder loads Galaxy tool wrappers and turns them into forms, output plans and commands. This file creates the
 * `Toolbox`, through which the rest of the node uses tools.
 * An invalid wrapper is reported with file, line and reason, and does not affect other tools. `reload` builds a new set
 * of tools and swaps it in; `Tool` objects from before the reload remain usable.
 */

import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import type { SiteDatatypes } from '../formats/datatypes/site-datatypes.js';
import {
  createConverterFinder,
  findRequiredConversions,
  listConverters,
  predictConvertedDataset,
  substituteConvertedInputs,
} from './conversions.js';
import { addDataSourceInputs } from './data-source.js';
import { serializeToolForApi } from './describe.js';
import { toolErrors } from './errors.js';
import { readToolIcon } from './icon.js';
import { createInputRule } from './input-rule.js';
import type { LoadedTool } from './loaded.js';
import { planOutputs } from './outputs/outputs.js';
import { buildToolForm } from './parameters/form.js';
import {
  getInputsWithLegacyOptions,
  isLegacyToolVersion,
  isOptInVersion,
  migrateToolState,
} from './parameters/former.js';
import { buildParameterDefinitions } from './parameters/parameter-definitions.js';
import { expandToolRequest } from './parameters/parameters.js';
import { UrlSelectOptionsLoader } from './parameters/remote-choices.js';
import { createToolRequestInterpreterBudget } from './parameters/scope.js';
import { type ToolLoadProblem, toToolLoadProblem } from './problem.js';
import { runValidationHooks } from './rendering/code-hooks.js';
import { renderJobCommand } from './rendering/command.js';
import { listUnpinnedPrograms } from './requirements/pinned-versions.js';
import { chooseDefaultVersion } from './requirements/readiness.js';
import { addMissingSoftwareNotice } from './requirements/requirement-notice.js';
import type { ToolDependencyResolver } from './requirements/requirements.js';
import {
  type InstalledShedRepository,
  InstalledShedRepositoryStore,
  type RequestedPanelSection,
} from './shed/installed.js';
import {
  assignShedToolSections,
  findToolsMatchingId,
  getShedToolIdentity,
  getVersionlessToolId,
  indexToolsByShortId,
} from './shed-tools.js';
import type { ExpandedJobParameters, JobOutputPlan, Tool, Toolbox, ToolParameterDataLookup } from './tool.js';
import { parseShedToolId } from './tool-address.js';
import { checkUserToolExpressionSyntax, prepareUserToolCommand } from './user-tool/command.js';
import { getDynamicToolId, rewriteClassToGalaxyUserTool } from './user-tool/dynamic-tools.js';
import type { JavaScriptIsolate } from './user-tool/evaluation.js';
import { evaluateExpressionTool } from './user-tool/expression-tool.js';
import { WorkerJsIsolate } from './user-tool/isolate.js';
import { UserDefinedToolCache } from './user-tool/user-tool-cache.js';
import { compareToolVersions } from './version-order.js';
import { DATA_MANAGERS_SECTION, readDataManagerConfig } from './wrapper/data-manager-conf.js';
import { ToolWrapperLoadCache } from './wrapper/load-cache.js';
import { getMacroImportRootFolder, ToolXmlFileReadCache, type WrapperSourceFile } from './wrapper/sources.js';
import {
  arrangePanelSections,
  DEFAULT_PANEL_SECTION,
  listWrapperFiles,
  mergePanelSections,
  readToolPanelLayout,
  readToolPanelSections,
  type ToolboxSection,
  type ToolPanelLayout,
} from './wrapper/tool-folder.js';
import { createLazyTool, readWrapper, ToolBodyCache } from './wrapper/wrapper-file.js';

export interface ToolboxDeps {
  datatypes: Pick<Datatypes, 'accepts' | 'get'> & { site?: SiteDatatypes };
  log: Logger;
  /** Resolves tool requirements, so that missing ones can be shown with each tool. */
  programs?: Pick<ToolDependencyResolver, 'lacks' | 'resolve'> &
    Partial<Pick<ToolDependencyResolver, 'packageImage' | 'learnVersions'>>;
  /** Evaluates the expressions of user-defined tools. Defaults to a worker thread that starts on demand. */
  isolate?: JavaScriptIsolate;
  /** Called before a reload to rescan environments, so that a newly installed tool finds its programs immediately. */
  beforeReload?(): Promise<void>;
  afterReload?(): void;
}

export interface ToolboxOptions {
  /**
   * Folders or single wrapper files to load after the bundled tools. For the same id and version, the last one wins.
   */
  folders: string[];
  /** The folder written by `galaxy-node tool install`. Loaded last, if it exists. */
  installed?: string;
  /** Tool Shed revisions to load in addition to those in `installed`. */
  repositories?: readonly InstalledShedRepository[];
  /** Whether to load the bundled tools. Default: true. */
  bundled?: boolean;
  /** Path of a file that caches the results of loading wrappers across restarts. */
  cache?: string;
  /** Whether to update the `cache` file. Set to false if a running node may be writing it concurrently. */
  keepsCache?: boolean;
  /** Whether user-defined tools are allowed. Default: true. */
  userTools?: boolean;
  /** The hosts in private networks that `<options from_url>` may reach. */
  privateHosts?: readonly string[];
}

interface LoadDeps {
  cache: ToolWrapperLoadCache;
  bodies: ToolBodyCache;
}

/** The tools, panel sections and problems from one load of the toolbox. */
interface ToolCatalogue {
  /** Tool versions by versionless id, newest first. */
  versions: Map<string, LoadedTool[]>;
  /** A second index of the Tool Shed tools, by the id in their wrappers. */
  ofSheds: Map<string, LoadedTool[]>;
  sections: ToolboxSection[];
  problems: ToolLoadProblem[];
}

const PROBLEMS_MAX = 1000;
/** Folder of the bundled wrappers. It is in the source tree, because the build does not copy XML. */
export const BUNDLED_TOOLS_FOLDER = join(packageRoot(), 'node', 'toolbox', 'tools');
/** Cache of the load results of the bundled wrappers, written during `npm ci`. */
export const BUNDLED_TOOL_LOAD_CACHE_PATH = join(packageRoot(), '.cache', 'bundled-tools');

export async function createToolbox(deps: ToolboxDeps, options: ToolboxOptions): Promise<Toolbox> {
  const { log } = deps;
  const accepts = (formats: readonly string[], extension: string) => deps.datatypes.accepts(formats, extension);
  accepts.baseOf = (extension: string) => deps.datatypes.get(extension)?.base;
  const isolate = deps.isolate ?? new WorkerJsIsolate({ clock: systemClock });
  const remoteChoices = new UrlSelectOptionsLoader({
    clock: systemClock,
    isolate,
    privateHosts: () => options.privateHosts ?? [],
  });
  const adopted = new UserDefinedToolCache();
  const known = new WeakMap<Tool, LoadedTool>();
  let installed: ToolCatalogue = { versions: new Map(), ofSheds: new Map(), sections: [], problems: [] };
  /** Tools that administrators added through the API, by UUID. */
  let added = new Map<string, LoadedTool>();
  /** The installed and the added tools combined. */
  let catalogue = installed;
  let loading: Promise<void> | undefined;
  /** Each installation loads all tools again, which must not repeat their warnings. */
  const loadDeps: LoadDeps = {
    cache: await ToolWrapperLoadCache.open(log, options.cache, {
      writes: options.keepsCache ?? true,
      seed: BUNDLED_TOOL_LOAD_CACHE_PATH,
    }),
    bodies: new ToolBodyCache(),
  };

  async function load(): Promise<void> {
    const { installed: own, bundled = true } = options;
    const folders = [...(bundled ? [BUNDLED_TOOLS_FOLDER] : []), ...options.folders];
    if (own !== undefined && existsSync(own)) folders.push(own);
    const unread: ToolLoadProblem[] = [];
    const failed = (file: string, error: unknown) => unread.push(toToolLoadProblem(file, error));
    const repositories = own === undefined ? [] : await new InstalledShedRepositoryStore(own).all(failed);
    const layout =
      own === undefined ? undefined : await readToolPanelLayout(own).catch((error) => void failed(own, error));
    const next = await loadCatalogue(folders, [...repositories, ...(options.repositories ?? [])], layout, loadDeps);
    next.problems.push(...unread.slice(0, PROBLEMS_MAX));
    for (const tool of [...next.versions.values()].flat()) known.set(tool, tool);
    await deps.programs?.learnVersions?.([...next.versions.values()].flat());
    installed = next;
    catalogue = mergeAddedTools(installed, added);
    for (const problem of next.problems) log.warn({ ...problem }, 'failed to load a tool');
    log.debug({ tools: next.versions.size, problems: next.problems.length }, 'tools loaded');
  }

  function loaded(tool: Tool): LoadedTool {
    const found = known.get(tool);
    if (!found) throw toolErrors('foreign', { tool: tool.id });
    return found;
  }

  const isInstalled = (tool: string) => catalogue.versions.has(tool);
  const findDefault = (matches: readonly LoadedTool[]) => {
    const newest = matches.find((tool) => !isOptInVersion(tool));
    if (newest?.repository === undefined || deps.programs === undefined) return newest;
    return chooseDefaultVersion(catalogue.versions.get(getVersionlessToolId(newest)) ?? [newest], deps.programs);
  };
  const converterFor = createConverterFinder(deps.datatypes, isInstalled);
  const listVersions = (tool: Tool) => {
    const all = (catalogue.versions.get(getVersionlessToolId(tool)) ?? [tool]).toReversed();
    return {
      versions: all.map(({ version }) => version),
      hidden_versions: all.filter(({ hidden }) => hidden).map(({ version }) => version),
    };
  };
  const conversions = (tool: Tool, job: ExpandedJobParameters, context: ToolParameterDataLookup) => {
    const rule = createInputRule({ datatypes: deps.datatypes, converterFor }, tool, job.state, context);
    return findRequiredConversions(loaded(tool).inputs, job, context, rule);
  };
  const edamFormat = (extension: string) => deps.datatypes.get(extension)?.edamFormat;
  const planDeps = (context: ToolParameterDataLookup) => ({ context, accepts, edamFormat, log });
  const outputPlan = (tool: Tool, job: ExpandedJobParameters, context: ToolParameterDataLookup): JobOutputPlan => {
    if (tool.dataSource) return planOutputs(addDataSourceInputs(loaded(tool), job.state), job, planDeps(context));
    const expected = conversions(tool, job, context);
    const given = substituteConvertedInputs(job, context, expected, predictConvertedDataset);
    return planOutputs(loaded(tool), given.job, planDeps(given.context));
  };
  await load();
  return {
    siteDatatypes: deps.datatypes.site,
    tools: () => [...catalogue.versions.values()].flat(),
    sections: () => catalogue.sections,
    lacks: (tool) => deps.programs?.lacks(tool),
    packages: (tool) => deps.programs?.resolve(tool).packages ?? [],
    unpinned: (tool) => (deps.programs ? listUnpinnedPrograms(tool, deps.programs.resolve(tool)) : []),
    packageImage: (tool) => deps.programs?.packageImage?.(tool),
    tool(id, version) {
      const one = added.get(id);
      if (one) return one;
      const address = catalogue.versions.has(id) ? undefined : parseShedToolId(id);
      const versions = findToolsMatchingId(id, catalogue);
      const named = (wanted: string | undefined) => versions.find((tool) => tool.version === wanted);
      if (version === undefined) return named(address?.version) ?? findDefault(versions);
      return named(version) ?? versions.find((tool) => isLegacyToolVersion(tool, version));
    },
    problems: () => catalogue.problems,
    async reload() {
      await deps.beforeReload?.();
      // Serialise reloads, so that an earlier one cannot overwrite the result of a later one.
      while (loading) await loading.catch(() => {});
      loading = load();
      try {
        await loading;
      } finally {
        loading = undefined;
      }
      deps.afterReload?.();
    },
    tests: (tool) => loaded(tool).tests,
    expand(
      tool,
      inputs,
      context,
      { effort = createToolRequestInterpreterBudget(), keepsInvalid = false, isWorkflowStep, firstJob } = {},
    ) {
      const expansion = expandToolRequest(
        getInputsWithLegacyOptions(loaded(tool), inputs),
        migrateToolState(tool, inputs),
        context,
        converterFor,
        {
          effort,
          keepsInvalid,
          firstJob,
          isWorkflowStep,
        },
      );
      if (isWorkflowStep) return expansion;
      for (const job of Object.keys(expansion.errors).length === 0 ? expansion.jobs : []) {
        const errors = runValidationHooks(loaded(tool), job, { context, accepts }, effort);
        if (Object.keys(errors).length > 0) return { jobs: keepsInvalid ? [job] : [], errors };
      }
      return expansion;
    },
    loadChoices: (tool, run) => remoteChoices.load(loaded(tool).inputs, run),
    outputPlan,
    plan: (...job) => outputPlan(...job).outputs,
    planCollections: (...job) => outputPlan(...job).collections,
    conversions,
    converterFor,
    convertersOf: (extension) => listConverters(deps.datatypes, isInstalled, extension),
    prepare: (tool, job, context, files) => renderJobCommand(loaded(tool), job, planDeps(context), files),
    evaluate(tool, job, context, files) {
      const loadedTool = loaded(tool);
      const { userCommand } = loadedTool;
      return userCommand && prepareUserToolCommand(isolate, loadedTool, userCommand, job, context, files);
    },
    compute: (tool, ...job) => evaluateExpressionTool(isolate, loaded(tool), ...job),
    ofUser(uuid, representation, origin) {
      if (options.userTools === false) return undefined;
      const tool = adopted.get(uuid, representation, origin);
      known.set(tool, tool);
      return tool;
    },
    place(tools) {
      const entries = tools.flatMap(({ uuid, hidden, representation }): [string, LoadedTool][] => {
        try {
          const tool = {
            ...adopted.get(uuid, rewriteClassToGalaxyUserTool(representation), { isFromAdmin: true }),
            hidden,
            section: ADDED_SECTION,
          };
          return [[uuid, { ...tool, id: getDynamicToolId({ uuid, representation }) }]];
        } catch (error) {
          log.warn({ uuid, error }, 'failed to load a tool added by an administrator');
          return [];
        }
      });
      added = new Map(entries);
      for (const tool of added.values()) known.set(tool, tool);
      catalogue = mergeAddedTools(installed, added);
    },
    async checkExpressions(tool) {
      const { userCommand } = loaded(tool);
      if (userCommand) await checkUserToolExpressionSyntax(isolate, userCommand);
    },
    form: (tool, context, inputs) => {
      const { datatypes } = deps;
      const form = buildToolForm(loaded(tool), { datatypes, converterFor, context }, inputs);
      return addMissingSoftwareNotice({ ...form, ...listVersions(tool) }, deps.programs?.lacks(tool));
    },
    definitions: (tool) => buildParameterDefinitions(loaded(tool).inputs),
    icon: readToolIcon,
    describe: (tool, shown) =>
      addMissingSoftwareNotice(
        { ...serializeToolForApi(loaded(tool), deps, shown), ...listVersions(tool) },
        deps.programs?.lacks(tool),
      ),
  };
}

const ADDED_SECTION = { id: 'dynamic_tools', name: 'Added tools' };

/** Merges administrator-added tools into the catalogue. An installed tool with the same id and version wins. */
function mergeAddedTools(catalogue: ToolCatalogue, added: ReadonlyMap<string, LoadedTool>): ToolCatalogue {
  if (added.size === 0) return catalogue;
  const versions = new Map(catalogue.versions);
  for (const tool of added.values()) {
    const existing = versions.get(tool.id) ?? [];
    if (existing.some(({ version }) => version === tool.version)) continue;
    versions.set(
      tool.id,
      [...existing, tool].sort((a, b) => compareToolVersions(b.version, a.version)),
    );
  }
  const shown = [...added.values()].filter(({ hidden }) => !hidden).map(({ id }) => id);
  const section = { ...ADDED_SECTION, tools: [...new Set(shown)] };
  return { ...catalogue, versions, sections: shown.length > 0 ? [...catalogue.sections, section] : catalogue.sections };
}

/** Maximum number of wrapper files read concurrently. */
const READS_MAX = 16;

/**
 * Loads all tools from the folders and repositories. Revisions must be ordered oldest first, so that a later revision
 * replaces a tool of the same version.
 */
async function loadCatalogue(
  folders: readonly string[],
  repositories: readonly InstalledShedRepository[],
  layout: ToolPanelLayout | undefined,
  { cache, bodies }: LoadDeps,
): Promise<ToolCatalogue> {
  const problems: ToolLoadProblem[] = [];
  const note = (problem: ToolLoadProblem) => {
    if (problems.length < PROBLEMS_MAX) problems.push(problem);
  };
  const library = new ToolXmlFileReadCache();
  const tools = new Map<string, LoadedTool>();
  const panel: Record<'bundled' | 'added', ToolboxSection[]> = { bundled: [], added: [] };
  const hiddenTools = new Set(layout?.hiddenTools);
  const sectionRequests = new Map<string, RequestedPanelSection | undefined>();
  const revisionNumbers = new Map<LoadedTool, number>();
  const locations = [
    ...folders.map((folder) => ({ folder, repository: undefined })),
    ...repositories.map((repository) => ({ folder: repository.files, repository })),
  ];
  for (const { folder, repository } of locations) {
    try {
      // The path may also name a single wrapper file.
      const kind = statSync(folder, { throwIfNoEntry: false })?.isFile() ? 'file' : 'folder';
      if (kind === 'folder' && !repository)
        panel[folder === BUNDLED_TOOLS_FOLDER ? 'bundled' : 'added'].push(...(await readToolPanelSections(folder)));
      const boundary = repository ? folder : getMacroImportRootFolder(folder, kind);
      const files = kind === 'file' ? [folder] : await listWrapperFiles(folder);
      for await (const wrapper of readAll(files, library, (file, error) => note(toToolLoadProblem(file, error)))) {
        const known = await cache.find(wrapper, boundary, library);
        const read = known ?? (await readWrapper(wrapper, boundary, library));
        if (!known) cache.put(read, boundary);
        const { verdict, sources } = read;
        if (verdict.kind === 'problem') note(verdict.problem);
        if (verdict.kind !== 'tool') continue;
        const tool = createLazyTool(verdict.head, sources, bodies);
        if (folder === BUNDLED_TOOLS_FOLDER) tool.bundled = true;
        try {
          if (tool.managesData) tool.dataManager = readDataManagerConfig(tool.managesData, boundary);
          if (repository) Object.assign(tool, getShedToolIdentity(tool, repository));
        } catch (error) {
          note(toToolLoadProblem(wrapper.path, error));
          continue;
        }
        if (hiddenTools.has(tool.id) || hiddenTools.has(getVersionlessToolId(tool))) tool.hidden = true;
        if (repository) sectionRequests.set(getVersionlessToolId(tool), repository.section);
        if (repository?.isUpdate) tool.isUpdate = true;
        if (repository) revisionNumbers.set(tool, repository.number);
        tools.set(JSON.stringify([tool.id, tool.version]), tool);
      }
    } catch (error) {
      note(toToolLoadProblem(folder, error));
    }
  }
  await cache.save();
  const versions = new Map<string, LoadedTool[]>();
  for (const tool of tools.values()) {
    const list = versions.get(getVersionlessToolId(tool));
    if (list) list.push(tool);
    else versions.set(getVersionlessToolId(tool), [tool]);
  }
  // The tools of one list come from one repository or from none. Its history knows the order better than their names.
  const numberOf = (tool: LoadedTool) => revisionNumbers.get(tool) ?? 0;
  for (const list of versions.values())
    list.sort((a, b) => numberOf(b) - numberOf(a) || compareToolVersions(b.version, a.version));
  const managers = [...versions].filter(([, [newest]]) => newest?.dataManager).map(([id]) => id);
  for (const id of managers) sectionRequests.delete(id);
  const sections = arrangePanelSections(layout?.sections ?? [], panel.bundled, panel.added);
  const all = [
    ...sections,
    ...assignShedToolSections(sectionRequests, sections),
    { ...DATA_MANAGERS_SECTION, tools: managers },
  ];
  return { versions, ofSheds: indexToolsByShortId(versions), sections: assignSections(versions, all), problems };
}

/** Yields the files in order, with read-ahead. An unreadable file is reported to `failed` and skipped. */
async function* readAll(
  files: readonly string[],
  library: ToolXmlFileReadCache,
  failed: (file: string, error: unknown) => void,
): AsyncGenerator<WrapperSourceFile> {
  const pending: Promise<WrapperSourceFile | undefined>[] = [];
  const begin = (file: string) =>
    library.read(file).catch((error: unknown) => {
      failed(file, error);
      return undefined;
    });
  for (let next = 0; next < files.length || pending.length > 0;) {
    while (next < files.length && pending.length < READS_MAX) pending.push(begin(files[next++] as string));
    const source = await pending.shift();
    if (source) yield source;
  }
}

/**
 * Assigns each tool its section and returns the panel's sections in order. Hidden tools get a section but are not
 * listed.
 */
function assignSections(versions: Map<string, LoadedTool[]>, given: readonly ToolboxSection[]): ToolboxSection[] {
  const merged = new Map(mergePanelSections(given).map((section) => [section.id, section]));
  const named = new Set([...merged.values()].flatMap(({ tools }) => tools));
  const rest = [...versions.keys()].filter((id) => !named.has(id));
  if (rest.length > 0) {
    const other = merged.get(DEFAULT_PANEL_SECTION.id);
    merged.set(DEFAULT_PANEL_SECTION.id, {
      ...other,
      ...DEFAULT_PANEL_SECTION,
      hidden: undefined,
      tools: [...(other?.tools ?? []), ...rest],
    });
  }
  for (const { id, name, tools } of merged.values()) {
    for (const tool of tools.flatMap((one) => versions.get(one) ?? [])) tool.section = { id, name };
  }
  const shown = (id: string) => versions.get(id)?.some(({ hidden }) => !hidden) ?? false;
  return [...merged.values()]
    .map((section) => ({ ...section, tools: [...new Set(section.tools)].filter(shown) }))
    .filter(({ tools }) => tools.length > 0);
}
