/**
 * Computes a run's fingerprint: digests of all that decides its result, without the paths and ids of its node and
 * account. Any text that is not recognised as such a path stays in the digest, and so can only prevent a match.
 */

import { hash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, extname, isAbsolute, join } from 'node:path';
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { JobFingerprint } from '../../../protocol/account/kinds/job.js';
import { UNHASHED_FILES_DIGEST_PREFIX } from '../../../protocol/account/needs.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { resolveDatasetExtension } from '../../data/datasets/item-info.js';
import { type DataTableLookup, findDataTable, groupRowsByKey } from '../../toolbox/data-tables/line-files.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import {
  mayUseNetwork,
  mayVaryBetweenRuns,
  withoutMarkupLinks,
  withoutShownLinks,
} from '../../toolbox/repeatability.js';
import {
  listPossiblePrograms,
  listProgramCalls,
  type ProgramCall,
} from '../../toolbox/requirements/called-programs.js';
import { filterProgramNames, identifyPrograms } from '../../toolbox/requirements/program-identity.js';
import type { ToolDependencyResolution } from '../../toolbox/requirements/requirements.js';
import { getTabularToolsLaunchCommand } from '../../toolbox/table-program/launch.js';
import type { Tool } from '../../toolbox/tool.js';
import { listToolDigestFiles } from '../../toolbox/tool-digest.js';
import type { JobDestination } from '../destination.js';
import type { ReuseObstacle } from '../rules/reuse-obstacles.js';
import type { JobRunSpec, JobRunWorkload } from '../run-spec.js';

export interface FingerprintedRun {
  tool: Tool;
  toolDigest: string;
  job: Pick<JobRecord, 'params' | 'outputs' | 'references'>;
  /** The datasets that the run reads, after conversions, in order. */
  inputs: readonly { id: string; extension: string; content: DatasetContent }[];
  /** The paths of all blobs that the templates were given. */
  reads: ReadonlySet<string>;
  run: Pick<JobRunSpec, 'folder' | 'cores' | 'batch' | 'datatypes'>;
  work: Extract<JobRunWorkload, { kind: 'command' }>;
  destination: Pick<JobDestination, 'env' | 'setUp'> | undefined;
  resolution: ToolDependencyResolution;
  searchPath: string;
}

interface FingerprintDeps {
  blobs: Pick<BlobStore, 'path'>;
  tables: DataTableLookup;
}

/** Replaced paths are put between two of these. Templates cannot produce it. */
const MARK = '\0';
const TOOL_FOLDER = `${MARK}tool${MARK}`;
const DATASET_FILE = /(?<=\0run\0\/(?:in|out)puts\/dataset_)[0-9a-f]{16}/g;
const TOOL_FILE = /\0tool\0['"]?\/([\w./+-]*)/g;
const ABSOLUTE_PATH = /(?<=^|[\s=<(,:]['"]?|\s-\w)(?!\/dev\/|\/(?:usr\/)?bin\/)\/[\w.-]+(?=\/)/g;
const CODE_CHARS_MAX = 2 * 2 ** 20;

/** The variables with which a command can bring in other programs or libraries. */
const SEARCH_PATH = /\b(?:LD_LIBRARY_|DYLD_\w+|PYTHON|CLASS|NODE_|GEM_|JULIA_LOAD_)?PATH[=\n]/;
/** Names of programs that scripts quote far more often as keys. */
const COMMON_KEY = /^(?:id|host|stat|df|ps)$/;
/** A listing that only goes to the job's log. */
const FINAL_LISTING = /(?:&&|;)\s*ls(?:\s+-\w+)*\s*$/;

/** A fingerprint comes with an obstacle if that is only a guess, which an administrator may overrule. */
export type FingerprintOrObstacle =
  { fingerprint: JobFingerprint; obstacle?: 'network' | 'random' } | { obstacle: ReuseObstacle };

/** Returns the fields that the run's outcome adds to the job cache's digests. */
export async function computeFingerprint(deps: FingerprintDeps, run: FingerprintedRun): Promise<FingerprintOrObstacle> {
  // A job must not fail because it cannot be reused.
  const found = findDeclaredObstacle(run) ?? (await inspectRun(deps, run).catch((): ReuseObstacle => 'unreadable'));
  return typeof found === 'string' ? { obstacle: found } : found;
}

function findDeclaredObstacle({ tool, job, inputs, destination }: FingerprintedRun): ReuseObstacle | undefined {
  if (tool.confine !== undefined) return 'user-tool';
  if (tool.credentials) return 'credentials';
  if (tool.dataManager || tool.entryPoints) return 'side-effects';
  if (inputs.some(({ content }) => content.linked)) return 'file';
  if (job.references?.some(({ digest }) => digest?.startsWith(UNHASHED_FILES_DIGEST_PREFIX) ?? true))
    return 'reference';
  // A variable such as BLASTDB names data that no digest covers.
  const variables = Object.entries(destination?.env ?? {});
  if (variables.some(([name, value]) => /[/$~]/.test(value) && !/^(?:TMP|TEMP)(?:_?DIR)?$/.test(name))) return 'file';
  const changesPrograms = variables.some(([name]) => /PATH$|^LD_|LIB|HOME$|ENV$/.test(name));
  return destination?.setUp || changesPrograms ? 'set-up' : undefined;
}

async function inspectRun(
  deps: FingerprintDeps,
  given: FingerprintedRun,
): Promise<FingerprintOrObstacle | ReuseObstacle> {
  const { tool, job, inputs, run, work, resolution } = given;
  const { script, commandLine = script, configFiles, environment, isVarying } = work.command;
  const configs = configFiles.map(({ text }) => withoutMarkupLinks(text));
  const texts = [commandLine.replace(FINAL_LISTING, ''), ...configs, ...Object.entries(environment).flat()];
  const rendered = texts.join('\n');
  const own = readToolCode(tool, given.toolDigest);
  if (own === undefined || rendered.length > CODE_CHARS_MAX) return 'size';
  const inputPaths = new Set(inputs.flatMap(({ content }) => content.files.map(({ blob }) => deps.blobs.path(blob))));
  // Such as the lengths of a custom genome build, which are never published.
  if ([...given.reads].some((path) => !inputPaths.has(path) && rendered.includes(path))) return 'file';
  const referencePaths = listReferencePaths(deps.tables, job);
  if (referencePaths.some(([path]) => !existsSync(dirname(path)))) return 'reference';

  const mask = createMask(given, inputPaths, referencePaths);
  const code = `${mask(rendered)}\n${own.scripts}`;
  const calls = [...listCommandCalls(work.command, mask), ...own.calls];
  const possible = tool.bundled ? [] : listPossiblePrograms(code);
  const names = [...calls.map(({ program }) => basename(program)), ...possible.filter((one) => !COMMON_KEY.test(one))];
  const inspected = { tool, state: job.params, code, programs: names, drawsSeeds: own.drawsSeeds };
  // Installing other programs would not make a download reusable, so that is the reason to report.
  const network = mayUseNetwork(inspected) ? 'network' : undefined;
  // That the template has read the clock or drawn a number is no guess.
  if (isVarying) return network ?? 'random';
  if (!tool.bundled && readsOtherFiles(code, given, own.files)) return network ?? 'file';
  if (!tool.bundled && SEARCH_PATH.test(code)) return network ?? 'program PATH';
  const indirect = filterProgramNames(possible, given.searchPath);
  const searchPath = run.batch ? undefined : given.searchPath;
  const isBundled = tool.bundled === true;
  const programs = await identifyPrograms({ resolution, calls, indirect, searchPath, isBundled });
  if ('unknown' in programs) return network ?? `program ${programs.unknown.replace(/[^\w.+:$-]/g, '').slice(0, 50)}`;

  const command = [
    mask(script),
    configFiles.map(({ path, text }) => [mask(path), mask(text)]),
    Object.entries({ ...work.environment, ...environment }).map(([name, value]) => [name, mask(value)]),
    work.outputs.map(({ file: _file, label: _label, ...output }) => output),
    listUsedSiteDatatypes(given),
    [work.collections, work.validates, work.place?.kind === 'container' ? work.place.arguments : undefined],
  ];
  const fingerprint = {
    data: computeDataDigest(inputs),
    programs: digestOf(programs),
    command: digestOf(command),
    ...(job.references?.length && {
      references: digestOf(job.references.map((row) => [row.table, row.key, row.digest]).sort()),
    }),
    ...(code.includes('GALAXY_SLOTS') && { cores: run.cores }),
  };
  if (network) return { fingerprint, obstacle: network };
  return mayVaryBetweenRuns(inspected) ? { fingerprint, obstacle: 'random' } : { fingerprint };
}

export function computeDataDigest(inputs: FingerprintedRun['inputs']): string {
  return digestOf(inputs.map(({ extension, content }) => [extension, listContentFiles(content)]));
}

export function toFingerprintedInput(
  view: AccountView,
  dataset: DatasetRecord | undefined,
): FingerprintedRun['inputs'] {
  const content = dataset && getDatasetContent(view, dataset);
  if (dataset === undefined || content === undefined) return [];
  return [{ id: dataset.id, content, extension: resolveDatasetExtension(dataset.extension, content) }];
}

const digestOf = (value: unknown) => hash('sha256', JSON.stringify(value), 'base64url').slice(0, 27);

/** Leaves out indexes, which count through their paths if the command uses them. */
function listContentFiles({ files }: DatasetContent): string[] {
  return files.flatMap(({ role, path, blob }) => (role === 'metadata' ? [] : `${blob} ${path}`)).sort();
}

/** A site's datatype takes its metadata from its ancestors, which another site may declare differently. */
function listUsedSiteDatatypes({ tool, run, work }: FingerprintedRun): string[] {
  if (run.datatypes === undefined) return [];
  const parents = new Map(run.datatypes.map(({ extension, parent }) => [extension, parent]));
  const formats = JSON.stringify([
    work.outputs.map(({ extension, discover }) => [extension, discover]),
    work.collections,
  ]);
  const words = new Set(`${formats} ${tool.source}`.toLowerCase().match(/[\w.+-]+/g));
  const used: string[] = [];
  for (const word of words) {
    const parent = parents.get(word);
    if (parent === undefined) continue;
    used.push(`${word} ${parent}`);
    words.add(parent);
  }
  return used;
}

type NamedPath = [path: string, name: string];

function listReferencePaths(tables: DataTableLookup, { references = [] }: FingerprintedRun['job']): NamedPath[] {
  return references.flatMap(({ table: name, key }) => {
    const table = findDataTable(tables, name);
    const fields = (table && groupRowsByKey(table).get(key)?.flat()) ?? [];
    return fields.flatMap((field, index): NamedPath[] =>
      isAbsolute(field) ? [[field, digestOf([name, key, index])]] : [],
    );
  });
}

/** A blob keeps the last two parts of its path, which are derived from its content. */
function createMask({ tool, job, inputs, run }: FingerprintedRun, blobs: Iterable<string>, references: NamedPath[]) {
  const stores = new Set(Array.from(blobs, (path) => dirname(dirname(path))));
  const paths: NamedPath[] = [
    [getTabularToolsLaunchCommand(), 'tables'],
    [run.folder, 'run'],
    [dirname(tool.file), 'tool'],
    ...Array.from(stores, (store): NamedPath => [store, 'blobs']),
    ...references,
  ];
  paths.sort(([a], [b]) => b.length - a.length);
  const names = new Map([...inputs.map(({ id }) => id), ...Object.values(job.outputs)].map((id, index) => [id, index]));
  return (text: string) =>
    paths
      .reduce((rest, [path, name]) => rest.replaceAll(path, MARK + name + MARK), text)
      .replace(DATASET_FILE, (id) => MARK + (names.get(id) ?? id) + MARK);
}

/** Lists the command's calls. A shell script of the tool or the job counts through its own calls. */
function listCommandCalls(
  { script, commandLine = script, configFiles }: FingerprintedRun['work']['command'],
  mask: (text: string) => string,
): ProgramCall[] {
  const configs = new Map(configFiles.map(({ path, text }) => [mask(path), text]));
  return listProgramCalls(mask(commandLine)).flatMap((call) => {
    const isShell = /^(?:ba)?sh$/.test(call.program);
    const file = isShell ? (call.firstArgument ?? '') : call.program;
    const config = isShell ? configs.get(file) : undefined;
    if (config !== undefined) return listProgramCalls(mask(config));
    return file.startsWith(TOOL_FOLDER) && file.endsWith('.sh') ? [] : call;
  });
}

/** Whether the code names a path on this machine, or a file beside the wrapper that the tool's digest does not cover. */
function readsOtherFiles(code: string, { tool, run, work }: FingerprintedRun, digested: ReadonlySet<string>): boolean {
  const folders = code.match(ABSOLUTE_PATH) ?? [];
  // Looking up a folder itself would block on a stalled mount.
  const existing = new Set(folders.length === 0 ? [] : ['.', '..', ...readdirSync('/')]);
  // A pattern of awk or sed looks like a path too, but this node cannot see which folders a cluster has.
  if (folders.some((folder) => run.batch || existing.has(folder.slice(1)))) return true;
  if (work.command.home === 'shared' && /\bHOME\b|~\//.test(code)) return true;
  const named = Array.from(code.matchAll(TOOL_FILE), ([, path = '']) => join(dirname(tool.file), path));
  return named.length < code.split(TOOL_FOLDER).length - 1 || named.some((path) => !digested.has(path));
}

interface ToolCode {
  files: ReadonlySet<string>;
  /** The text of the tool's scripts, without comment lines. */
  scripts: string;
  calls: ProgramCall[];
  drawsSeeds: boolean;
}

const BUNDLED_CODE: ToolCode = { files: new Set(), scripts: '', calls: [], drawsSeeds: false };
const toolCodes = new WeakMap<Tool, { digest: string; code: ToolCode | undefined }>();

/** Returns undefined if the files are too large. The bundled tools show all that matters in their commands. */
function readToolCode(tool: Tool, digest: string): ToolCode | undefined {
  if (tool.bundled) return BUNDLED_CODE;
  const known = toolCodes.get(tool);
  if (known?.digest === digest) return known.code;
  const files = listToolDigestFiles(tool);
  const scripts = files.filter((file) => !/^\.(?:xml|md|rst|png|jpe?g|svg|pdf|gz|zip|jar)$/.test(extname(file)));
  const read = (file: string) => readFileSync(file, 'utf8').replace(/^[ \t]*#.*/gm, '');
  const isSmall = scripts.reduce((sum, file) => sum + statSync(file).size, 0) <= CODE_CHARS_MAX;
  const code = isSmall
    ? {
        files: new Set(files),
        scripts: scripts.map((file) => withoutShownLinks(read(file))).join('\n'),
        calls: scripts.filter((file) => file.endsWith('.sh')).flatMap((file) => listProgramCalls(read(file))),
        drawsSeeds: /\bseed\w*\s*=\s*\$?random\.rand/i.test(asLoadedTool(tool).templateText ?? ''),
      }
    : undefined;
  toolCodes.set(tool, { digest, code });
  return code;
}
