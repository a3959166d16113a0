/**
 * The tools of this node: loads wrappers from folders and answers everything the rest of the node asks of a tool.
 * Loading is all or nothing per tool, never per toolbox: what cannot be used is a problem with file, line and reason,
 * and the others work. `reload` builds a new set and then swaps it; a `Tool` from before goes on working.
 */

import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { conversionsOf, converters, convertersOf, foreseen, hopelessFor, withConversions } from './conversions.js';
import { withWords } from './data-source.js';
import { describeTool } from './describe.js';
import { toolErrors } from './errors.js';
import { toolIcon } from './icon.js';
import type { LoadedTool } from './loaded.js';
import { planOutputs } from './outputs/outputs.js';
import { toolForm } from './parameters/form.js';
import { currentState, isFormerVersion, parametersFor } from './parameters/former.js';
import { parameterDefinitions } from './parameters/parameter-definitions.js';
import { expand } from './parameters/parameters.js';
import { RemoteChoices } from './parameters/remote-choices.js';
import { requestEffort } from './parameters/scope.js';
import { problemOf, type ToolProblem } from './problem.js';
import { hookErrors } from './rendering/code-hooks.js';
import { prepareCommand } from './rendering/command.js';
import { shownWithLack } from './requirements/requirement-shown.js';
import type { RequirementResolver } from './requirements/requirements.js';
import { type InstalledRepository, type SectionWish, ShedFolder } from './shed/installed.js';
import { byShortId, fromRepository, lineageKey, meantBy, shedSections } from './shed-tools.js';
import type { ExpandedJob, OutputPlan, Tool, Toolbox, ToolContext } from './tool.js';
import { toolAddress } from './tool-address.js';
import { AdoptedTools } from './user-tool/adopted.js';
import { checkExpressions, prepareUserCommand } from './user-tool/command.js';
import { nameOf, ofOneClass } from './user-tool/dynamic-tools.js';
import type { Isolate } from './user-tool/evaluation.js';
import { computeOutputs } from './user-tool/expression-tool.js';
import { ThreadIsolate } from './user-tool/isolate.js';
import { DATA_MANAGERS_SECTION, dataManagerOf } from './wrapper/data-manager-conf.js';
import { importBoundary, type SourceFile, SourceLibrary } from './wrapper/sources.js';
import { mergedSections, OTHER_SECTION, readSections, type Section, wrapperFiles } from './wrapper/tool-folder.js';
import { VerdictCache } from './wrapper/verdict-cache.js';
import { Bodies, readWrapper, toolFrom } from './wrapper/wrapper-file.js';

export interface ToolboxDeps {
  datatypes: Pick<Datatypes, 'accepts' | 'get'>;
  log: Logger;
  /** What tools need and this node does not have is shown with them. */
  programs?: Pick<RequirementResolver, 'lacks' | 'resolve'> & Partial<Pick<RequirementResolver, 'packageImage'>>;
  /** Where expressions of user tools are evaluated; by default a thread that begins when it is needed. */
  isolate?: Isolate;
  /** Lists the environments again, so that a tool that was just installed finds its programs at once. */
  beforeReload?(): Promise<void>;
  afterReload?(): void;
}

export interface ToolboxOptions {
  /** After the bundled one; a later one's tool of the same id and version replaces an earlier one. A wrapper may be named alone. */
  folders: string[];
  /** Last of all, when it is there: what `galaxy-node tool install` put into the data folder. */
  installed?: string;
  /** Revisions from Tool Sheds, besides those that `installed` has. */
  repositories?: readonly InstalledRepository[];
  /** False: without the tools that this product brings. */
  bundled?: boolean;
  /** A file that may remember what was found out about wrappers until the next start. */
  cache?: string;
  /** False: what `cache` holds is used, and the file left as it is: a node may write it at the same time. */
  keepsCache?: boolean;
  /** False: no tools that users write for themselves. */
  userTools?: boolean;
  /** The hosts in private networks that `<options from_url>` may reach. */
  privateHosts?: readonly string[];
}

interface LoadDeps {
  cache: VerdictCache;
  bodies: Bodies;
}

/** What one loading gave. */
interface Stock {
  /** Id → versions, newest first. The id of a tool from a Tool Shed stands here without its version. */
  versions: Map<string, LoadedTool[]>;
  /** Those from Tool Sheds once more, by the id in their wrappers. */
  ofSheds: Map<string, LoadedTool[]>;
  sections: Section[];
  problems: ToolProblem[];
}

const PROBLEMS_MAX = 1000;
/** Beside the sources and not beside the compiled code: XML is not compiled. */
export const BUNDLED_TOOLS = join(packageRoot(), 'node', 'toolbox', 'tools');
/** What `npm ci` has found out about them. */
export const BUNDLED_VERDICTS = join(packageRoot(), '.cache', 'bundled-tools');

export async function createToolbox(deps: ToolboxDeps, options: ToolboxOptions): Promise<Toolbox> {
  const { log } = deps;
  const accepts = (formats: readonly string[], extension: string) => deps.datatypes.accepts(formats, extension);
  const isolate = deps.isolate ?? new ThreadIsolate({ clock: systemClock });
  const remoteChoices = new RemoteChoices({
    clock: systemClock,
    isolate,
    privateHosts: () => options.privateHosts ?? [],
  });
  const adopted = new AdoptedTools();
  const known = new WeakMap<Tool, LoadedTool>();
  let installed: Stock = { versions: new Map(), ofSheds: new Map(), sections: [], problems: [] };
  /** By UUID. */
  let added = new Map<string, LoadedTool>();
  /** Both. */
  let stock = installed;
  let loading: Promise<void> | undefined;
  const loadDeps: LoadDeps = {
    cache: await VerdictCache.open(log, options.cache, { writes: options.keepsCache ?? true, seed: BUNDLED_VERDICTS }),
    bodies: new Bodies(),
  };

  async function load(): Promise<void> {
    const { installed: own, bundled = true } = options;
    const folders = [...(bundled ? [BUNDLED_TOOLS] : []), ...options.folders];
    if (own !== undefined && existsSync(own)) folders.push(own);
    const unread: ToolProblem[] = [];
    const failed = (file: string, error: unknown) => unread.push(problemOf(file, error));
    const repositories = own === undefined ? [] : await new ShedFolder(own).all(failed);
    const next = await loadStock(folders, [...repositories, ...(options.repositories ?? [])], loadDeps);
    next.problems.push(...unread.slice(0, PROBLEMS_MAX));
    for (const tool of [...next.versions.values()].flat()) known.set(tool, tool);
    installed = next;
    stock = withAdded(installed, added);
    for (const problem of next.problems) log.warn({ ...problem }, 'a tool was not loaded');
    log.debug({ tools: next.versions.size, problems: next.problems.length }, 'tools loaded');
  }

  function loaded(tool: Tool): LoadedTool {
    const found = known.get(tool);
    if (!found) throw toolErrors('foreign', { tool: tool.id });
    return found;
  }

  const isHere = (tool: string) => stock.versions.has(tool);
  const converterFor = converters(deps.datatypes, isHere);
  const hopeless = hopelessFor(deps.datatypes);
  const conversions = (tool: Tool, job: ExpandedJob, context: ToolContext) =>
    conversionsOf(loaded(tool).inputs, job, context, converterFor, hopeless);
  const edamFormat = (extension: string) => deps.datatypes.get(extension)?.edamFormat;
  const planDeps = (context: ToolContext) => ({ context, accepts, edamFormat, log });
  const outputPlan = (tool: Tool, job: ExpandedJob, context: ToolContext): OutputPlan => {
    if (tool.dataSource) return planOutputs(withWords(loaded(tool), job.state), job, planDeps(context));
    const given = withConversions(job, context, conversions(tool, job, context), foreseen);
    return planOutputs(loaded(tool), given.job, planDeps(given.context));
  };
  await load();
  return {
    tools: () => [...stock.versions.values()].flat(),
    sections: () => stock.sections,
    lacks: (tool) => deps.programs?.lacks(tool),
    packages: (tool) => deps.programs?.resolve(tool).packages ?? [],
    packageImage: (tool) => deps.programs?.packageImage?.(tool),
    tool(id, version) {
      const one = added.get(id);
      if (one) return one;
      const address = stock.versions.has(id) ? undefined : toolAddress(id);
      const versions = meantBy(id, stock);
      const named = (wanted: string | undefined) => versions.find((tool) => tool.version === wanted);
      if (version === undefined) return named(address?.version) ?? versions[0];
      return named(version) ?? versions.find((tool) => isFormerVersion(tool, version));
    },
    problems: () => stock.problems,
    async reload() {
      await deps.beforeReload?.();
      // Two at once would race to be the last: the second waits for the first and loads again.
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
    expand(tool, inputs, context, { effort = requestEffort(), keepsInvalid = false, isWorkflowStep } = {}) {
      const expansion = expand(parametersFor(loaded(tool), inputs), currentState(tool, inputs), context, converterFor, {
        effort,
        keepsInvalid,
      });
      if (isWorkflowStep) return expansion;
      for (const job of Object.keys(expansion.errors).length === 0 ? expansion.jobs : []) {
        const errors = hookErrors(loaded(tool), job, { context, accepts }, effort);
        if (Object.keys(errors).length > 0) return { jobs: keepsInvalid ? [job] : [], errors };
      }
      return expansion;
    },
    loadChoices: (tool, run) => remoteChoices.load(loaded(tool).inputs, run),
    outputPlan,
    plan: (...job) => outputPlan(...job).outputs,
    planCollections: (...job) => outputPlan(...job).collections,
    conversions,
    convertersOf: (extension) => convertersOf(deps.datatypes, isHere, extension),
    prepare: (tool, job, context, files) => prepareCommand(loaded(tool), job, planDeps(context), files),
    evaluate(tool, job, context, files) {
      const held = loaded(tool);
      const { userCommand } = held;
      return userCommand && prepareUserCommand(isolate, held, userCommand, job, context, files);
    },
    compute: (tool, ...job) => computeOutputs(isolate, loaded(tool), ...job),
    ofUser(uuid, representation) {
      if (options.userTools === false) return undefined;
      const tool = adopted.get(uuid, representation);
      known.set(tool, tool);
      return tool;
    },
    place(tools) {
      const entries = tools.flatMap(({ uuid, hidden, representation }): [string, LoadedTool][] => {
        try {
          const tool = { ...adopted.get(uuid, ofOneClass(representation)), hidden, section: ADDED_SECTION };
          return [[uuid, { ...tool, id: nameOf({ uuid, representation }) }]];
        } catch (error) {
          log.warn({ uuid, error }, 'a tool that an administrator added was not loaded');
          return [];
        }
      });
      added = new Map(entries);
      for (const tool of added.values()) known.set(tool, tool);
      stock = withAdded(installed, added);
    },
    async checkExpressions(tool) {
      const { userCommand } = loaded(tool);
      if (userCommand) await checkExpressions(isolate, userCommand);
    },
    form: (tool, context, inputs) => {
      const versions = (stock.versions.get(lineageKey(tool)) ?? [tool]).map(({ version }) => version);
      const { datatypes } = deps;
      const form = toolForm(loaded(tool), { datatypes, converterFor, context, versions: versions.reverse() }, inputs);
      return shownWithLack(form, deps.programs?.lacks(tool));
    },
    definitions: (tool) => parameterDefinitions(loaded(tool).inputs),
    icon: toolIcon,
    describe: (tool, shown) => shownWithLack(describeTool(loaded(tool), deps, shown), deps.programs?.lacks(tool)),
  };
}

const ADDED_SECTION = { id: 'dynamic_tools', name: 'Added tools' };

/** What was installed wins over what was added in the same version. */
function withAdded(stock: Stock, added: ReadonlyMap<string, LoadedTool>): Stock {
  if (added.size === 0) return stock;
  const versions = new Map(stock.versions);
  for (const tool of added.values()) {
    const there = versions.get(tool.id) ?? [];
    if (there.some(({ version }) => version === tool.version)) continue;
    versions.set(
      tool.id,
      [...there, tool].sort((a, b) => compareVersions(b.version, a.version)),
    );
  }
  const shown = [...added.values()].filter(({ hidden }) => !hidden).map(({ id }) => id);
  const section = { ...ADDED_SECTION, tools: [...new Set(shown)] };
  return { ...stock, versions, sections: shown.length > 0 ? [...stock.sections, section] : stock.sections };
}

/** Files being read at a time. */
const READS_MAX = 16;

/** `repositories`: of each the oldest revision first, so that a later one's tool of the same version takes the place. */
async function loadStock(
  folders: readonly string[],
  repositories: readonly InstalledRepository[],
  { cache, bodies }: LoadDeps,
): Promise<Stock> {
  const problems: ToolProblem[] = [];
  const note = (problem: ToolProblem) => {
    if (problems.length < PROBLEMS_MAX) problems.push(problem);
  };
  const library = new SourceLibrary();
  const tools = new Map<string, LoadedTool>();
  const sections: Section[] = [];
  const wishes = new Map<string, SectionWish | undefined>();
  const places = [
    ...folders.map((folder) => ({ folder, repository: undefined })),
    ...repositories.map((repository) => ({ folder: repository.files, repository })),
  ];
  for (const { folder, repository } of places) {
    try {
      // A wrapper alone may be named as well.
      const kind = statSync(folder, { throwIfNoEntry: false })?.isFile() ? 'file' : 'folder';
      if (kind === 'folder' && !repository) sections.push(...(await readSections(folder)));
      const boundary = repository ? folder : importBoundary(folder, kind);
      const files = kind === 'file' ? [folder] : await wrapperFiles(folder);
      for await (const wrapper of readAll(files, library, (file, error) => note(problemOf(file, error)))) {
        const known = await cache.find(wrapper, boundary, library);
        const read = known ?? (await readWrapper(wrapper, boundary, library));
        if (!known) cache.put(read, boundary);
        const { verdict, sources } = read;
        if (verdict.kind === 'problem') note(verdict.problem);
        if (verdict.kind !== 'tool') continue;
        const tool = toolFrom(verdict.head, sources, bodies);
        if (folder === BUNDLED_TOOLS) tool.bundled = true;
        try {
          if (tool.managesData) tool.dataManager = dataManagerOf(tool.managesData, boundary);
          if (repository) Object.assign(tool, fromRepository(tool, repository));
        } catch (error) {
          note(problemOf(wrapper.path, error));
          continue;
        }
        if (repository) wishes.set(lineageKey(tool), repository.section);
        tools.set(JSON.stringify([tool.id, tool.version]), tool);
      }
    } catch (error) {
      note(problemOf(folder, error));
    }
  }
  await cache.save();
  const versions = new Map<string, LoadedTool[]>();
  for (const tool of tools.values()) {
    const list = versions.get(lineageKey(tool));
    if (list) list.push(tool);
    else versions.set(lineageKey(tool), [tool]);
  }
  for (const list of versions.values()) list.sort((a, b) => compareVersions(b.version, a.version));
  const managers = [...versions].filter(([, [newest]]) => newest?.dataManager).map(([id]) => id);
  for (const id of managers) wishes.delete(id);
  const all = [...sections, ...shedSections(wishes, sections), { ...DATA_MANAGERS_SECTION, tools: managers }];
  return { versions, ofSheds: byShortId(versions), sections: placed(versions, all), problems };
}

/** In the order of `files`, a few ahead of whoever asks. A file that cannot be read is told and left out. */
async function* readAll(
  files: readonly string[],
  library: SourceLibrary,
  failed: (file: string, error: unknown) => void,
): AsyncGenerator<SourceFile> {
  const begun: Promise<SourceFile | undefined>[] = [];
  const begin = (file: string) =>
    library.read(file).catch((error: unknown) => {
      failed(file, error);
      return undefined;
    });
  for (let next = 0; next < files.length || begun.length > 0; ) {
    while (next < files.length && begun.length < READS_MAX) begun.push(begin(files[next++] as string));
    const source = await begun.shift();
    if (source) yield source;
  }
}

/** Tells each tool its section, and the panel its order; hidden tools stand in a section and not in the panel. */
function placed(versions: Map<string, LoadedTool[]>, given: readonly Section[]): Section[] {
  const merged = new Map(mergedSections(given).map((section) => [section.id, section]));
  const named = new Set([...merged.values()].flatMap(({ tools }) => tools));
  const rest = [...versions.keys()].filter((id) => !named.has(id));
  if (rest.length > 0) {
    const other = merged.get(OTHER_SECTION.id);
    merged.set(OTHER_SECTION.id, { ...OTHER_SECTION, tools: [...(other?.tools ?? []), ...rest] });
  }
  for (const { id, name, tools } of merged.values()) {
    for (const tool of tools.flatMap((one) => versions.get(one) ?? [])) tool.section = { id, name };
  }
  const shown = (id: string) => versions.get(id)?.some(({ hidden }) => !hidden) ?? false;
  return [...merged.values()]
    .map((section) => ({ ...section, tools: [...new Set(section.tools)].filter(shown) }))
    .filter(({ tools }) => tools.length > 0);
}

/** `1.0.10` after `1.0.9`, `1.0.0+galaxy1` after `1.0.0`. */
export function compareVersions(a: string, b: string): number {
  const parts = (version: string) => version.split(/[.+_-]/);
  const [left, right] = [parts(a), parts(b)];
  for (let i = 0; i < Math.max(left.length, right.length); i++) {
    const [x, y] = [left[i], right[i]];
    if (x === undefined || y === undefined) return x === undefined ? -1 : 1;
    const [m, n] = [Number(x), Number(y)];
    const order = Number.isNaN(m) || Number.isNaN(n) ? x.localeCompare(y, 'en', { numeric: true }) : m - n;
    if (order !== 0) return order;
  }
  return 0;
}
