/** Finds a program for the node's own use, such as samtools for an index, among those that tools have brought. */
import { access, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { PathLookup } from './path-lookup.js';

/** How long the result of a search is used. An imported server can have thousands of environments. */
const SEARCH_VALID_MS = 60_000;

export class AnyProgramFinder {
  private readonly path: PathLookup;
  private readonly searches = new Map<string, { at: number; count: number; found: Promise<string | undefined> }>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; listEnvironments(): string[] },
    options: { path: string },
  ) {
    this.path = new PathLookup(deps, options);
  }

  /** Returns the program on the PATH of jobs, or else that of the conda environment with its package's newest version. */
  async find(name: string): Promise<string | undefined> {
    const onPath = this.path.locate(name);
    if (onPath !== '') return onPath;
    const environments = this.deps.listEnvironments();
    const at = this.deps.clock.monotonic();
    const last = this.searches.get(name);
    if (last?.count === environments.length && at - last.at < SEARCH_VALID_MS) return last.found;
    const found = findNewest(name, environments);
    this.searches.set(name, { at, count: environments.length, found });
    return found;
  }
}

async function findNewest(name: string, environments: readonly string[]): Promise<string | undefined> {
  let newest: { file: string; version: string } | undefined;
  for (const environment of environments) {
    const file = join(environment, 'bin', name);
    const records = await access(file)
      .then(() => readdir(join(environment, 'conda-meta')))
      .catch((): string[] => []);
    // A package's record is named NAME-VERSION-BUILD.json.
    const version = records.map((one) => one.split('-')).find((parts) => parts.length === 3 && parts[0] === name)?.[1];
    if (version && version.localeCompare(newest?.version ?? '', 'en', { numeric: true }) > 0)
      newest = { file, version };
  }
  return newest?.file;
}
