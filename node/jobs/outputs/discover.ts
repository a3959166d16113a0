/**
 * Datasets that a tool made without having said so before: files of its working folder that fit a rule of the wrapper.
 * They are moved to the run's outputs, so that nothing can write them any more, and looked at like any output.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { BoundedPattern, Effort, PatternExhausted, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import type { DiscoverRule } from '../../toolbox/tool.js';
import { atOnce, type InRoom, isNoRoom } from '../room.js';
import { type FoundFile, type RunCollection, type RunOutput, type RunOutputResult, runPaths } from '../run-spec.js';
import { explain, filesFolder, inspectOutput } from './collect.js';
import { DEPTH_MAX, EXTRA_FILES_MAX, FOUND_MAX } from './found.js';
import { ANY_OUTPUT, type DescribedFile, type Provided } from './provided-metadata.js';
import { type BeforeMove, filesIn, isOwnFolder, leadsOutside, staysInside, TakenFiles } from './work-files.js';

export interface Discovered {
  files: FoundFile[];
  /** By collection. */
  elements: Record<string, { identifiers: string[]; key: string }[]>;
  /** Outputs whose own file is now the first that was found, with what was said of it. */
  primaries: Map<string, Primary>;
  /** What was left out, in sentences for the job's owner. */
  notes: string[];
  /** Files that outputs with `from_work_dir` may ask for as well. */
  taken: TakenFiles;
}

interface Primary {
  extension: string;
  name: string | undefined;
  genomeBuild: string | undefined;
  said?: DescribedFile | undefined;
  /** Files that the tool says belong to it. */
  extra?: ExtraFiles;
}

type ExtraFiles = NonNullable<RunOutputResult['extra']>;

interface Match {
  path: string;
  groups: Record<string, string | undefined>;
  /** By the tool, of this file. */
  said?: DescribedFile | undefined;
}

/** Names of things made by tools are shown, and end in URLs and files. */
const NAME_MAX = 255;
const NOTES_MAX = 20;
/** Steps of matching: for one name, and for all names of a run, which is some seconds. */
const NAME_STEPS_MAX = 50_000;
const STEPS_MAX = 10_000_000;

export async function discover(
  deps: { datatypes: Datatypes; inRoom?: InRoom; beforeMove?: BeforeMove },
  folder: string,
  work: { outputs: readonly RunOutput[]; collections: readonly RunCollection[] },
  provided: Provided,
): Promise<Discovered> {
  const finder = new Finder(deps, folder, provided);
  await finder.open();
  for (const output of work.outputs) await finder.data(output);
  for (const collection of work.collections) await finder.collection(collection);
  return finder.result;
}

class Finder {
  readonly result: Discovered;
  private readonly keys = new Set<string>();
  /** What was there at the end of the run, by folder. */
  private readonly listings = new Map<string, string[]>();
  private readonly effort = new Effort(STEPS_MAX);
  private count = 0;
  private extraCount = 0;

  constructor(
    private readonly deps: { datatypes: Datatypes; inRoom?: InRoom; beforeMove?: BeforeMove },
    private readonly folder: string,
    private readonly provided: Provided,
  ) {
    const taken = new TakenFiles(folder, deps.inRoom, deps.beforeMove);
    this.result = { files: [], elements: {}, primaries: new Map(), notes: [], taken };
  }

  /** What is found goes to a folder that is made now, when no process of the tool is left to put a link in its place. */
  async open(): Promise<void> {
    const { outputs, found } = runPaths(this.folder);
    if (!(await isOwnFolder(this.folder, outputs))) {
      throw new Error('The tool replaced its folder of outputs; nothing was taken from there.');
    }
    await rm(found, { recursive: true, force: true });
    const { inRoom = atOnce } = this.deps;
    await inRoom(() => mkdir(found, { mode: 0o700 }));
  }

  async data(output: RunOutput): Promise<void> {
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
        await this.found(match, `${output.name}/${designation}`, {
          name,
          extension,
          visible,
          genomeBuild: genomeBuildOf(match, rule),
        });
      }
    }
  }

  async collection(collection: RunCollection): Promise<void> {
    const depth = collection.collectionType.split(':').length;
    const elements: Discovered['elements'][string] = [];
    this.result.elements[collection.name] = elements;
    const seen = new Set<string>();
    const own = new Set<string>();
    for (const rule of collection.discover) {
      for (const match of await this.matches(rule, collection.name, '[0-9a-f]+')) {
        if (own.has(match.path)) continue;
        own.add(match.path);
        const identifiers = identifiersOf(match).map((one) => one.slice(0, NAME_MAX));
        const shown = match.path;
        if (identifiers.length !== depth || depth > DEPTH_MAX || identifiers.some((one) => one === '')) {
          this.note(`${shown} was left out: ${collection.name} is a ${collection.collectionType}.`);
          continue;
        }
        const place = JSON.stringify(identifiers);
        if (seen.has(place)) {
          this.note(`${shown} was left out: there is another ${identifiers.join(', ')} in ${collection.name}.`);
          continue;
        }
        seen.add(place);
        const name = match.groups.name ?? match.groups.designation ?? identifiers.at(-1) ?? '';
        const extension = this.extensionOf(match, rule);
        const key = await this.found(match, `${collection.name}/${identifiers.join('/')}`, {
          name,
          extension,
          visible: false,
          genomeBuild: genomeBuildOf(match, rule),
        });
        if (key !== undefined) elements.push({ identifiers, key });
      }
    }
  }

  private async found(
    match: Match,
    wanted: string,
    said: { name: string; extension: string; visible: boolean; genomeBuild: string | undefined },
  ): Promise<string | undefined> {
    if (this.result.files.length >= FOUND_MAX) {
      this.note(`More than ${FOUND_MAX} datasets were found; the rest was left out.`);
      return undefined;
    }
    const file = this.nextFile();
    if (!(await this.take(match, file))) return undefined;
    const key = this.freeKey(wanted.slice(0, 2000));
    const seen = await inspectOutput(this.deps, { name: key, file, extension: said.extension }, '');
    this.result.files.push({
      ...seen,
      ...(await this.described(match, file, seen)),
      file,
      key,
      name: said.name.slice(0, NAME_MAX),
      visible: said.visible,
      ...(said.genomeBuild ? { genomeBuild: said.genomeBuild.slice(0, NAME_MAX) } : {}),
    });
    return key;
  }

  private async described({ said }: Match, file: string, seen: RunOutputResult): Promise<Partial<RunOutputResult>> {
    if (said === undefined) return {};
    const extra = await this.extraFilesOf({ said }, file);
    return {
      metadata: { ...seen.metadata, ...said.metadata },
      ...(seen.info === '' && said.info !== undefined ? { info: said.info } : {}),
      ...(said.createdFrom === undefined ? {} : { createdFrom: said.createdFrom }),
      ...(extra.length > 0 ? { extra, state: seen.state === 'empty' ? 'ok' : seen.state } : {}),
    };
  }

  private nextFile(): string {
    const number = this.count;
    this.count += 1;
    return join(runPaths(this.folder).found, String(number));
  }

  /** Files of a folder of the tool's, moved beside `file`. */
  private async extraFilesOf({ said }: Pick<Match, 'said'>, file: string): Promise<ExtraFiles> {
    const directory = said?.extraFiles === undefined ? undefined : this.insideWorking(said.extraFiles);
    if (directory === undefined) return [];
    const extra: ExtraFiles = [];
    const root = join(runPaths(this.folder).working, directory);
    for (const path of await this.filesBelow(root, { recurse: true, shown: directory })) {
      if (this.extraCount >= EXTRA_FILES_MAX) {
        this.note(`More than ${EXTRA_FILES_MAX} extra files were found; the rest was left out.`);
        break;
      }
      const target = join(filesFolder(file), path);
      if (!(await this.take({ path: `${directory}/${path}`, groups: {} }, target))) continue;
      this.extraCount += 1;
      extra.push({ path, file: target });
    }
    return extra;
  }

  /** What the wrapper says stands; a file's ending is no promise: if no datatype is called so, the bytes decide. */
  private extensionOf({ groups }: Match, rule: DiscoverRule): string {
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

  private async take(match: Match, file: string): Promise<boolean> {
    try {
      return await this.result.taken.take(match.path, file);
    } catch (error) {
      if (isNoRoom(error)) throw error;
      this.note(explain(error));
      return false;
    }
  }

  private async matches(rule: DiscoverRule, output: string, datasetId: string): Promise<Match[]> {
    if (!staysInside(rule.directory)) return [];
    if (rule.fromProvidedMetadata) {
      const files = (this.provided.get(output) ?? this.provided.get(ANY_OUTPUT))?.files ?? [];
      return files.flatMap(({ filename, groups }) => {
        const path = this.insideWorking(filename);
        return path === undefined ? [] : [{ ...this.match(path, groups, output), groups }];
      });
    }
    const pattern = this.patternOf(rule.pattern.replaceAll('DATASET_ID', datasetId));
    if (pattern === undefined) return [];
    const root = join(runPaths(this.folder).working, rule.directory);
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
    const all = [this.provided.get(output)?.described, this.provided.get(ANY_OUTPUT)?.described];
    const names = [path, path.split('/').at(-1) ?? ''];
    const said = all.flatMap((described) => names.flatMap((name) => described?.get(name) ?? []))[0];
    return said === undefined ? { path, groups } : { path, groups: { ...groups, ...said.groups }, said };
  }

  private patternOf(source: string): BoundedPattern | undefined {
    try {
      return new BoundedPattern(source);
    } catch (error) {
      if (!(error instanceof PatternRefused)) throw error;
      this.note(`Nothing was looked for by the pattern ${source}: ${error.message}.`);
      return undefined;
    }
  }

  private groupsIn(name: string, pattern: BoundedPattern, path: string): Match['groups'] | undefined {
    try {
      return pattern.match(name, new Effort(NAME_STEPS_MAX, this.effort));
    } catch (error) {
      if (!(error instanceof PatternExhausted)) throw error;
      this.note(`${path} was left out: to match it with ${pattern.source} takes too many steps.`);
      return undefined;
    }
  }

  private async listing(root: string, rule: DiscoverRule): Promise<readonly string[]> {
    const key = `${rule.recurse ? 'below' : 'in'} ${root}`;
    const held = this.listings.get(key);
    if (held !== undefined) return held;
    const shown = rule.directory === '' ? 'the working folder' : rule.directory;
    const paths = await this.filesBelow(root, { recurse: rule.recurse, shown });
    this.listings.set(key, paths);
    return paths;
  }

  private async filesBelow(root: string, options: { recurse: boolean; shown: string }): Promise<string[]> {
    if (await leadsOutside(this.folder, root)) {
      this.note(`${options.shown} is a link out of the job's folder; it was not followed.`);
      return [];
    }
    const { paths, notes } = await filesIn(root, options);
    for (const sentence of notes) this.note(sentence);
    return paths;
  }

  /** Tools write absolute paths there as well. */
  private insideWorking(filename: string): string | undefined {
    const working = `${runPaths(this.folder).working}/`;
    const relative = filename.startsWith(working) ? filename.slice(working.length) : filename;
    if (staysInside(relative)) return relative;
    this.note(`${filename} is outside the working folder; it was not taken.`);
    return undefined;
  }

  private note(sentence: string): void {
    if (this.result.notes.length < NOTES_MAX && !this.result.notes.includes(sentence)) this.result.notes.push(sentence);
  }
}

/** What stands for DATASET_ID in a pattern: files of several outputs are told apart by it. */
function datasetIdIn(file: string): string {
  return /dataset_([0-9a-f]+)\.dat$/.exec(file)?.[1] ?? '[0-9a-f]+';
}

function genomeBuildOf({ groups }: Match, rule: DiscoverRule): string | undefined {
  return groups.dbkey || rule.genomeBuild;
}

/** `identifier_0`, `identifier_1`, …; else the designation or the name is the only one. */
function identifiersOf({ groups, path }: Match): string[] {
  const identifiers: string[] = [];
  for (let level = 0; level < DEPTH_MAX; level++) {
    const one = groups[`identifier_${level}`];
    if (one === undefined) break;
    identifiers.push(one);
  }
  if (identifiers.length > 0) return identifiers;
  return [groups.designation ?? groups.name ?? path.split('/').at(-1) ?? ''];
}

function orderOf({ sortBy, sortReverse, sortNumeric }: DiscoverRule): (a: Match, b: Match) => number {
  const keyOf = ({ path, groups }: Match) => (sortBy === 'filename' ? path.split('/').at(-1) : groups[sortBy]) ?? '';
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
