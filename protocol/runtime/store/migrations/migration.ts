/** What a migration is, and which ones a data folder needs. Pure. Each program has its list in `migrations.ts`. */
import type { Clock } from '../../clock.js';
import type { DataFolder } from '../../data-folder.js';
import type { Logger } from '../../logging/logger.js';
import type { Store } from '../store.js';

export interface StepDeps {
  store: Store;
  folder: Pick<DataFolder, 'path' | 'file'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
  progress(done: number, total: number): void;
}

/**
 * A step changes the store, and no file but to make it as the store says. It is not journalled: after a crash all steps run
 * again, in either direction. So it must do right on a store in which it, or a step of the other direction, was cut short at any commit.
 */
export interface Step {
  /** For people: "indexing the accounts". */
  doing: string;
  run(deps: StepDeps): Promise<void>;
}

export interface Migration {
  /** It leads from the format before this one. */
  to: number;
  /** The last version of the program that has the format before. */
  versionBefore: string;
  forward: readonly Step[];
  back: readonly Step[];
  /** Why the older program would not find the folder's files, each with its mend. */
  filesAway(folder: StepDeps['folder']): Promise<string[]>;
  /** What the store holds that the older program would get wrong, each with its mend. */
  obstacles(store: Store): Promise<string[]>;
}

export async function obstaclesIn(store: Store, checks: readonly Migration['obstacles'][]): Promise<string[]> {
  return (await Promise.all(checks.map((check) => check(store)))).flat();
}

/** A migration raises `folder` before its first change, and `store` after its last. Going back lowers them in reverse. */
export interface Formats {
  /** From `folder.json`: programs that read less refuse the folder. */
  folder: number;
  /** From the store: what its contents are known to have. */
  store: number;
}

/** In the order in which they run. Undefined: the list does not reach back so far. */
export function pendingOf(migrations: readonly Migration[], formats: Formats): Migration[] | undefined {
  const whole = Math.min(formats.folder, formats.store);
  const pending = migrations.filter(({ to }) => to > whole).sort((a, b) => a.to - b.to);
  return pending.every(({ to }, index) => to === whole + 1 + index) ? pending : undefined;
}

/** Whether a change between this format and the one before has begun, in either direction, and has not ended. */
export function isUnderWay({ to }: Pick<Migration, 'to'>, formats: Formats): boolean {
  return formats.folder === to && formats.store < to;
}
