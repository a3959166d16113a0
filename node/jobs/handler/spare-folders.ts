/**
 * Passes the emptied folders of a finished run to the next one, because making and removing a dozen folders is a tenth of
 * a short job's cost. They stay with one account: a tool can leave attributes on a folder, which cannot be seen from here.
 */
import { renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { getFirstPrivateFolder } from '../isolation/private-folders.js';
import { getJobRunStateFolder } from '../run-folder/run-state.js';
import { removeIfSmall } from '../run-folder/small-trees.js';
import { lstatIfExists } from '../run-folder/work-files.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../run-spec.js';

export const SPARE_FOLDERS_IDLE_MS = 1000;
const SPARES_MAX = 64;
const FINISHED_RUNS_MAX = 1000;

export class SpareRunFolders {
  /** By folder, the successful runs that have yet to be removed. */
  private readonly finished = new LruCache<string, { kind: string; kept: ReadonlySet<string> }>(FINISHED_RUNS_MAX);
  private readonly spares: { kind: string; folder: string }[] = [];
  private lastNumber = 0;
  private cancelClearing: Cancel = () => {};

  constructor(private readonly deps: { clock: Clock; listRunning(): Iterable<JobRunSpec> }) {}

  /** Notes a run whose sandbox has ended by itself, so that none of its processes can be left. */
  noteSuccess(spec: JobRunSpec): void {
    const kind = getFolderKind(spec);
    if (kind === undefined) return;
    const { folder } = spec;
    const { working, outputs, temporary, home } = getJobRunFolderPaths(folder);
    const privateFolders = listPrivateTargets(spec).map((at) => getFirstPrivateFolder(folder, at));
    const kept = new Set([folder, getJobRunStateFolder(folder), working, outputs, temporary, home, ...privateFolders]);
    this.finished.set(folder, { kind, kept });
  }

  /** Empties and takes away a run's folders if its account has another run. Returns whether they are gone. */
  keep(folder: string): boolean {
    const run = this.finished.get(folder);
    this.finished.delete(folder);
    if (run === undefined || this.spares.length >= SPARES_MAX) return false;
    if (!Iterator.from(this.deps.listRunning()).some((spec) => getFolderKind(spec) === run.kind)) return false;
    const spare = join(dirname(folder), `spare-${process.pid}-${++this.lastNumber}`);
    if (!removeIfSmall(listRunFolders(folder), run.kept) || !moveRun(folder, spare)) return false;
    this.spares.push({ kind: run.kind, folder: spare });
    this.cancelClearing();
    this.cancelClearing = this.deps.clock.after(SPARE_FOLDERS_IDLE_MS, () => this.clear());
    return true;
  }

  /** Gives the run empty folders, if there are any for it. */
  take(spec: JobRunSpec): boolean {
    const kind = getFolderKind(spec);
    const index = this.spares.findIndex((spare) => spare.kind === kind);
    if (index === -1 || listRunFolders(spec.folder).some((path) => lstatIfExists(path))) return false;
    return this.spares.splice(index, 1).every(({ folder }) => moveRun(folder, spec.folder));
  }

  clear(): void {
    this.cancelClearing();
    for (const { folder } of this.spares.splice(0)) removeIfSmall(listRunFolders(folder));
  }
}

const listRunFolders = (folder: string) => [getJobRunStateFolder(folder), folder];

const listPrivateTargets = ({ work }: JobRunSpec) => (work.kind === 'command' && work.isolation?.privateFolders) || [];

/** Runs of one kind can use each other's folders. Undefined for a run whose processes may outlive it. */
function getFolderKind(spec: JobRunSpec): string | undefined {
  const { account, work, folder } = spec;
  if (account === undefined || work.kind !== 'command' || work.isolation === undefined) return undefined;
  return [account, dirname(folder), ...listPrivateTargets(spec)].join('\0');
}

/** Moves empty folders. After a failure, none of them remains. */
function moveRun(from: string, to: string): boolean {
  try {
    renameSync(getJobRunStateFolder(from), getJobRunStateFolder(to));
    renameSync(from, to);
    return true;
  } catch {
    for (const folder of [from, to].flatMap(listRunFolders)) removeIfSmall([folder]);
    return false;
  }
}
