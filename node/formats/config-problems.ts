/**
 * Problems in Galaxy's configuration files, such as entries that have no effect on a node. Every reader of such a file
 * collects them here, so that `config validate` and the log name them in the same way.
 */
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { findClosestName } from '../../protocol/runtime/text/near-miss.js';

const PROBLEMS_LOGGED_MAX = 20;

export interface ConfigFilePlace {
  file: string;
  line?: number;
  /** The entry, such as `file source "nextcloud"`. */
  entity: string;
}

export interface ConfigFileProblem extends ConfigFilePlace {
  /** Full sentences that name keys but not their values, which may be secret. */
  message: string;
  /**
   * `error`: invalid. `waits`: a routing rule that is valid in Galaxy but unsupported, so that its jobs wait. `note`:
   * the entry or key has no effect, and the rest works. `warning`: it works, but less safely or for fewer users than
   * its author may expect. Only notes and warnings leave a configuration valid.
   */
  level: 'error' | 'waits' | 'warning' | 'note';
}

export function formatConfigPlace({ file, line, entity }: ConfigFilePlace): string {
  return `${entity} (${file}${line === undefined ? '' : `:${line}`})`;
}

export function formatConfigProblem(problem: ConfigFilePlace & { message: string }): string {
  return `${formatConfigPlace(problem)}: ${problem.message}`;
}

export function formatIgnoredKeys(names: readonly string[]): string {
  return `Not supported and ignored: ${names.join(', ')}.`;
}

/** Returns the known key that a written one stands for, despite a typo, its case, its separators or its word order. */
export function findMeantKey(written: string, known: readonly string[]): string | undefined {
  const toWords = (key: string) => key.toLowerCase().split(/[^a-z0-9]+/);
  const isClose = (a: string[], b: string[]) => findClosestName(a.join(''), [b.join('')]) !== undefined;
  const words = toWords(written);
  return known.find((key) => isClose(words, toWords(key)) || isClose(words.toSorted(), toWords(key).toSorted()));
}

export class ConfigProblemCollector {
  private readonly found = new Map<string, ConfigFileProblem>();

  /** Records a problem. Duplicates, such as one inherited by many entities, are reported once. */
  add(level: ConfigFileProblem['level'], place: ConfigFilePlace, message: string): ConfigFileProblem {
    const problem = { ...place, message, level };
    this.found.set(formatConfigProblem(problem), problem);
    return problem;
  }

  /** Records the keys of an entry that have no effect, if there are any. */
  addIgnoredKeys(place: ConfigFilePlace, names: readonly string[]): void {
    if (names.length > 0) this.add('note', place, formatIgnoredKeys(names));
  }

  list(): ConfigFileProblem[] {
    return [...this.found.values()];
  }
}

/** Logs the first problems of a file, errors before notes. Call it whenever the file takes effect. */
export function logConfigProblems(log: Pick<Logger, 'warn' | 'info'>, problems: readonly ConfigFileProblem[]): void {
  const sorted = problems.toSorted((a, b) => Number(a.level === 'note') - Number(b.level === 'note'));
  for (const problem of sorted.slice(0, PROBLEMS_LOGGED_MAX)) {
    const data = { problem: formatConfigProblem(problem) };
    if (problem.level === 'note') log.info(data, 'an entry of a configuration file has no effect');
    else if (problem.level === 'warning') log.warn(data, 'an entry of a configuration file needs attention');
    else log.warn(data, 'an entry of a configuration file cannot be applied');
  }
  const more = sorted.length - PROBLEMS_LOGGED_MAX;
  if (more > 0) log.info({ more }, 'further entries have no effect: run `galaxy-node config validate` to list all');
}
