/**
 * Discovers datasets: files in the working folder that match the wrapper's `discover_datasets` rules. They are moved to
 * the run's output folder, where nothing can modify them, and inspected like declared outputs. A result that
 * cannot be collected throws, so that no later step takes the rest for the whole.
 */
import { mkdir, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../../toolbox/cheetah/pattern.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import type { DatasetDiscoveryRule } from '../../toolbox/tool.js';
import { type DiskSpaceGuard, isOutOfSpaceError, noopDiskSpaceGuard } from '../disk-space.js';
import {
  type BeforeOutputFileMoveHook,
  isRealSubfolder,
  isSafeRelativePath,
  listJobFolderFiles,
  MovedJobOutputFileTracker,
  replaceWithCopy,
  resolvesOutsideFolder,
} from '../run-folder/work-files.js';
import {
  type DiscoveredCollectionSpec,
  type DiscoveredJobOutputFile,
  getJobRunFolderPaths,
  type JobRunOutputResult,
  type JobRunOutputSpec,
} from '../run-spec.js';
import { describeJobOutputError, extraFilesFolder, inspectOutput } from './collect.js';
import { DISCOVERED_NAME_CHARS_MAX, DiscoveredElementList, getElementIdentifiers } from './discovered-elements.js';
import { EXTRA_FILES_PER_JOB_MAX } from './discovered-list.js';
import {
  PROVIDED_METADATA_ANY_OUTPUT_KEY,
  type ToolProvidedFileMetadata,
  type ToolProvidedMetadata,
} from './provided-metadata.js';

export interface DiscoveredOutputs {
  files: DiscoveredJobOutputFile[];
  /** Discovered elements, by output collection name. */
  elements: Record<string, { identifiers: string[]; key: string }[]>;
  /** Outputs whose primary file was replaced by the first discovered file, with that file's details. */
  primaries: Map<string, Primary>;
  /** Messages for the job's owner about matches that are no results or no elements. */
  notes: string[];
  /** Files already moved out of the working folder, which `from_work_dir` outputs may also refer to. */
  taken: MovedJobOutputFileTracker;
}

interface Primary {
  extension: string;
  name: string | undefined;
  genomeBuild: string | undefined;
  said?: ToolProvidedFileMetadata | undefined;
  /** Extra files that the tool declared for the dataset. */
  extra?: ExtraFiles;
}

type ExtraFiles = NonNullable<JobRunOutputResult['extra']>;

interface Match {
  path: string;
  groups: Record<string, string | undefined>;
  /** The tool's description of this file in `galaxy.json`. */
  said?: ToolProvidedFileMetadata | undefined;
}

const NOTES_MAX = 20;
/** Maximum number of pattern matching steps for one file name. */
const NAME_STEPS_MAX = 50_000;
/** Maximum number of regex steps for matching all file names of one job run. Reaching it takes a few seconds. */
const STEPS_MAX = 10_000_000;

export async function discoverDatasets(
  deps: { datatypes: Datatypes; inRoom?: DiskSpaceGuard; beforeMove?: BeforeOutputFileMoveHook },
  folder: string,
  work: { outputs: readonly JobRunOutputSpec[]; collections: readonly DiscoveredCollectionSpec[] },
  provided: ToolProvidedMetadata,
  taken = new MovedJobOutputFileTracker(folder, deps.inRoom, deps.beforeMove),
): Promise<DiscoveredOutputs> {
  const finder = new DatasetFinder(deps, folder, provided, taken);
  await finder.open();
  for (const output of work.outputs) await finder.data(output);
  for (const collection of work.collections) await finder.collection(collection);
  return finder.result;
}

class DatasetFinder {
  readonly result: DiscoveredOutputs;
  private readonly keys = new Set<string>();
  /** Cached folder listings, as of the end of the run. */
  private readonly listings = new Map<string, string[]>();
  private readonly effort = new PythonInterpreterStepBudget(STEPS_MAX);
  private count = 0;
  private extraCount = 0;

  constructor(
    private readonly deps: { datatypes: Datatypes; inRoom?: DiskSpaceGuard; beforeMove?: BeforeOutputFileMoveHook },
    private readonly folder: string,
    private readonly provided: ToolProvidedMetadata,
    taken: MovedJobOutputFileTracker,
  ) {
    this.result = { files: [], elements: {}, primaries: new Map(), notes: [], taken };
  }

  /** Creates the folder for discovered files. This happens after the run, so the tool cannot replace it with a link. */
  async open(): Promise<void> {
    const { outputs, found } = getJobRunFolderPaths(this.folder);
    if (!(await isRealSubfolder(this.folder, outputs))) {
      throw new Error('The tool replaced its output folder, so no outputs were collected.');
    }
    await rm(found, { recursive: true, force: true });
    const { inRoom = noopDiskSpaceGuard } = this.deps;
    await inRoom(() => mkdir(found, { mode: 0o700 }));
  }

  async data(output: JobRunOutputSpec): Promise<void> {
    let hasPrimary = false;
    const own = new Set<string>();
    for (const rule of output.discover ?? []) {
      for (const match of await this.matches(rule, output.name, datasetIdIn(output.file))) {
        if (own.has(match.path)) continue;
        own.add(match.path);
        const { groups } = match;
        const designation = groups.designation ?? groups.name ?? match.path.split('/').at(-1) ?? '';
        const extension = this.extensionOf(match, rule);
        if (rule.assignPrimary && !hasPrimary) {
          hasPrimary = await this.take(match, output.file);
          if (!hasPrimary) continue;
          const { said } = match;
          const genomeBuild = genomeBuildOf(match, rule);
          const extra = await this.extraFilesOf(match, this.nextFile());
          const primary = { extension, name: groups.name, genomeBuild, said };
          this.result.primaries.set(output.name, extra.length > 0 ? { ...primary, extra } : primary);
          continue;
        }
        const name = groups.name ?? `${output.label ?? output.name} (${designation})`;
        const visible = groups.visible === undefined ? rule.visible : /^(?:visible|true)$/i.test(groups.visible);
        await this.addDataset(match, `${output.name}/${designation}`, {
          name,
          extension,
          visible,
          genomeBuild: genomeBuildOf(match, rule),
        });
      }
    }
  }

  async collection(collection: DiscoveredCollectionSpec): Promise<void> {
    const elements = new DiscoveredElementList(collection);
    const own = new Set<string>();
    for (const rule of collection.discover) {
      const matches = await this.matches(rule, collection.name, '[0-9a-f]+');
      // Fail before thousands of files are inspected in vain.
      assertDatasetCount(new Set(matches.map((match) => getElementIdentifiers(match).join('/'))).size);
      for (const match of matches) {
        const { path, groups } = match;
        if (own.has(path)) continue;
        own.add(path);
        const identifiers = getElementIdentifiers(match);
        elements.assertFits(path, identifiers);
        const dataset = await this.addDataset(match, `${collection.name}/${identifiers.join('/')}`, {
          name: groups.name || groups.designation || identifiers.at(-1) || basename(path),
          extension: this.extensionOf(match, rule),
          visible: false,
          genomeBuild: genomeBuildOf(match, rule),
        });
        if (dataset === undefined) continue;
        const replaced = elements.add({ path, identifiers, dataset });
        if (replaced === undefined) continue;
        Object.assign(replaced.dataset, { name: basename(replaced.path), visible: true });
        this.note(`${replaced.path} is a dataset of its own, because ${path} has its place in ${collection.name}.`);
      }
    }
    this.result.elements[collection.name] = elements.list();
  }

  private async addDataset(
    match: Match,
    wanted: string,
    details: { name: string; extension: string; visible: boolean; genomeBuild: string | undefined },
  ): Promise<DiscoveredJobOutputFile | undefined> {
    assertDatasetCount(this.result.files.length + 1);
    const file = this.nextFile();
    if (!(await this.take(match, file))) return undefined;
    const key = this.freeKey(wanted.slice(0, 2000));
    const inspection = await inspectOutput(this.deps, { name: key, file, extension: details.extension }, '');
    const dataset = {
      ...inspection,
      ...(await this.described(match, file, inspection)),
      file,
      key,
      name: details.name.slice(0, DISCOVERED_NAME_CHARS_MAX),
      visible: details.visible,
      ...(details.genomeBuild ? { genomeBuild: details.genomeBuild.slice(0, DISCOVERED_NAME_CHARS_MAX) } : {}),
    };
    this.result.files.push(dataset);
    return dataset;
  }

  private async described(
    { said }: Match,
    file: string,
    inspection: JobRunOutputResult,
  ): Promise<Partial<JobRunOutputResult>> {
    if (said === undefined) return {};
    const extra = await this.extraFilesOf({ said }, file);
    return {
      metadata: { ...inspection.metadata, ...said.metadata },
      ...(inspection.info === '' && said.info !== undefined ? { info: said.info } : {}),
      ...(said.createdFrom === undefined ? {} : { createdFrom: said.createdFrom }),
      ...(extra.length > 0 ? { extra, state: inspection.state === 'empty' ? 'ok' : inspection.state } : {}),
    };
  }

  private nextFile(): string {
    const number = this.count;
    this.count += 1;
    return join(getJobRunFolderPaths(this.folder).found, String(number));
  }

  /** Moves the extra files that the tool declared for a dataset to the extra files folder of `file`. */
  private async extraFilesOf({ said }: Pick<Match, 'said'>, file: string): Promise<ExtraFiles> {
    if (said?.extraFiles === undefined) return [];
    const directory = this.insideWorking(said.extraFiles);
    const extra: ExtraFiles = [];
    const root = join(getJobRunFolderPaths(this.folder).working, directory);
    for (const path of await this.filesBelow(root, { recurse: true, shown: directory })) {
      if (this.extraCount >= EXTRA_FILES_PER_JOB_MAX)
        throw new Error(`The job produced more than the limit of ${EXTRA_FILES_PER_JOB_MAX} extra files.`);
      const target = join(extraFilesFolder(file), path);
      if (!(await this.take({ path: `${directory}/${path}`, groups: {} }, target))) continue;
      this.extraCount += 1;
      extra.push({ path, file: target });
    }
    return extra;
  }

  /** Chooses a discovered file's datatype. If its file extension is not a known datatype, the content is sniffed. */
  private extensionOf({ groups }: Match, rule: DatasetDiscoveryRule): string {
    if (rule.fixedFormat !== undefined) return rule.fixedFormat;
    if (!groups.ext) return rule.format === '' ? 'auto' : rule.format;
    return this.deps.datatypes.get(groups.ext) === undefined ? 'auto' : groups.ext;
  }

  private freeKey(wanted: string): string {
    let key = wanted;
    for (let number = 2; this.keys.has(key); number++) key = `${wanted}#${number}`;
    this.keys.add(key);
    return key;
  }

  /** Moves a match to `file`. Returns false if the match is no result of the tool. */
  private async take({ path }: Match, file: string): Promise<boolean> {
    const { taken } = this.result;
    const source = join(getJobRunFolderPaths(this.folder).working, path);
    // Wrappers stage their inputs and reference data as links directly in the working folder.
    const mayBeStaged = !path.includes('/');
    const input = mayBeStaged ? undefined : await taken.findLinkedInput(source);
    try {
      if (input !== undefined) await replaceWithCopy(this.folder, input, file, this.deps.inRoom);
      if (input !== undefined || (await taken.take(path, file))) return true;
    } catch (error) {
      const isFile = (await stat(source).catch(() => undefined))?.isFile();
      if (getErrnoCode(error) !== undefined || isOutOfSpaceError(error) || (isFile && !mayBeStaged)) throw error;
      this.note(describeJobOutputError(error));
      return false;
    }
    throw new Error(`The tool lists ${path} as an output, but did not write it.`);
  }

  private async matches(rule: DatasetDiscoveryRule, output: string, datasetId: string): Promise<Match[]> {
    if (!isSafeRelativePath(rule.directory)) return [];
    if (rule.fromProvidedMetadata) {
      const files = (this.provided.get(output) ?? this.provided.get(PROVIDED_METADATA_ANY_OUTPUT_KEY))?.files ?? [];
      return files.map(({ filename, groups }) => ({
        ...this.match(this.insideWorking(filename), groups, output),
        groups,
      }));
    }
    const pattern = this.patternOf(rule.pattern.replaceAll('DATASET_ID', datasetId));
    const root = join(getJobRunFolderPaths(this.folder).working, rule.directory);
    const found: Match[] = [];
    for (const relative of await this.listing(root, rule)) {
      const name = rule.matchRelativePath ? relative : (relative.split('/').at(-1) ?? '');
      const path = rule.directory === '' ? relative : `${rule.directory}/${relative}`;
      const groups = this.groupsIn(name, pattern, path);
      if (groups) found.push(this.match(path, groups, output));
    }
    return found.sort(orderOf(rule));
  }

  private match(path: string, groups: Match['groups'], output: string): Match {
    const all = [this.provided.get(output)?.described, this.provided.get(PROVIDED_METADATA_ANY_OUTPUT_KEY)?.described];
    const names = [path, path.split('/').at(-1) ?? ''];
    const details = all.flatMap((described) => names.flatMap((name) => described?.get(name) ?? []))[0];
    return details === undefined ? { path, groups } : { path, groups: { ...groups, ...details.groups }, said: details };
  }

  private patternOf(source: string): StepLimitedRegex {
    try {
      return new StepLimitedRegex(source);
    } catch (error) {
      if (!(error instanceof InvalidPythonRegexError)) throw error;
      throw new Error(`The pattern ${source} could not be used to discover datasets: ${error.message}.`, {
        cause: error,
      });
    }
  }

  private groupsIn(name: string, pattern: StepLimitedRegex, path: string): Match['groups'] | undefined {
    try {
      return pattern.match(name, new PythonInterpreterStepBudget(NAME_STEPS_MAX, this.effort));
    } catch (error) {
      if (!(error instanceof RegexStepLimitError)) throw error;
      throw new Error(`Matching ${path} against the pattern ${pattern.source} takes too long.`, { cause: error });
    }
  }

  private async listing(root: string, rule: DatasetDiscoveryRule): Promise<readonly string[]> {
    const key = `${rule.recurse ? 'below' : 'in'} ${root}`;
    const cached = this.listings.get(key);
    if (cached !== undefined) return cached;
    const shown = rule.directory === '' ? 'the working folder' : rule.directory;
    const paths = await this.filesBelow(root, { recurse: rule.recurse, shown });
    this.listings.set(key, paths);
    return paths;
  }

  private async filesBelow(root: string, options: { recurse: boolean; shown: string }): Promise<string[]> {
    if (await resolvesOutsideFolder(this.folder, root))
      throw new Error(`The folder ${options.shown} links to a location outside the job's folder.`);
    const { paths, notes } = await listJobFolderFiles(root, options);
    if (notes.length > 0) throw new Error(notes.join(' '));
    return paths;
  }

  /** Converts a relative or absolute file name to a path relative to the working folder. */
  private insideWorking(filename: string): string {
    const working = `${getJobRunFolderPaths(this.folder).working}/`;
    const relative = filename.startsWith(working) ? filename.slice(working.length) : filename;
    if (isSafeRelativePath(relative)) return relative;
    throw new Error(`The tool lists ${filename} as an output, but it is outside the working folder.`);
  }

  private note(sentence: string): void {
    if (this.result.notes.length < NOTES_MAX && !this.result.notes.includes(sentence)) this.result.notes.push(sentence);
  }
}

/** Returns the value for DATASET_ID in a discovery pattern, which distinguishes the files of different outputs. */
function datasetIdIn(file: string): string {
  return /dataset_([0-9a-f]+)\.dat$/.exec(file)?.[1] ?? '[0-9a-f]+';
}

function genomeBuildOf({ groups }: Match, rule: DatasetDiscoveryRule): string | undefined {
  return groups.dbkey || rule.genomeBuild;
}

function orderOf(rule: DatasetDiscoveryRule): (a: Match, b: Match) => number {
  const { sortBy, sortReverse, sortNumeric, matchRelativePath } = rule;
  const fileNameOf = (path: string) => (matchRelativePath ? path : path.split('/').at(-1));
  const keyOf = ({ path, groups }: Match) => (sortBy === 'filename' ? fileNameOf(path) : groups[sortBy]) ?? '';
  const compare = (a: Match, b: Match) => {
    const [x, y] = [keyOf(a), keyOf(b)];
    const order = sortNumeric ? number(x) - number(y) : 0;
    if (order !== 0 && !Number.isNaN(order)) return order;
    if (x !== y) return x < y ? -1 : 1;
    return a.path < b.path ? -1 : 1;
  };
  return sortReverse ? (a, b) => compare(b, a) : compare;
}

function number(text: string): number {
  return Number.parseFloat(text);
}

function assertDatasetCount(count: number): void {
  if (count <= DISCOVERED_DATASETS_MAX) return;
  throw new Error(
    `The tool produced more than the limit of ${DISCOVERED_DATASETS_MAX} datasets. Run it on parts of the input, or let it write fewer files.`,
  );
}
