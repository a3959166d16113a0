/** Asking the usage tables of a data folder. It only reads, so it works beside a running process and beside a stopped one. */
import { isDomainError } from '../../runtime/errors.js';
import type { Engine, QueryLimits } from './engine.js';
import { usageErrors } from './errors.js';
import { stateOf, type UsageState } from './files.js';
import { batchesOf, firstBatches } from './layout.js';
import type { Table } from './report.js';
import { USAGE_FORMAT } from './tables.js';

/** A query loads so much of the batches. More wait only while an old log is being read, or while merges fail. */
export const LOADED_MAX = { count: 500, bytes: 8 * 2 ** 20 };
const TRIES_MAX = 3;
/** It sorts after every day. */
const NEVER = '9999-01-01';

export interface Question {
  folder: string;
  sql: string;
  /** The first day of the tables. */
  from: string;
  limits: QueryLimits;
}

export interface Answer {
  table: Table;
  /** Undefined: there are no records that this program can read, and the tables were empty. */
  state: UsageState | undefined;
  /** Some batches were left out. */
  isBehind: boolean;
}

/** Errors: those of `Engine.query`. */
export async function answerOf(
  engine: Pick<Engine, 'query'>,
  question: Question,
  signal?: AbortSignal,
): Promise<Answer> {
  const { folder, sql, from, limits } = question;
  for (let tries = 1; ; tries++) {
    const { state, batches } = await look(folder);
    const loaded = firstBatches(batches, LOADED_MAX);
    const work = { folder, sql, from: state ? from : NEVER, batches: loaded.map(({ path }) => path) };
    try {
      return { table: await engine.query(work, limits, signal), state, isBehind: loaded.length < batches.length };
    } catch (error) {
      // A merge may have removed a file between the look and the reading.
      if (tries === TRIES_MAX || !isDomainError(error, 'usage/unreadable')) throw error;
    }
  }
}

async function look(folder: string) {
  try {
    // The state is read last, so that a batch that was merged and removed in between is not taken for one that waits.
    const batches = await batchesOf(folder);
    const found = await stateOf(folder);
    const state = found?.format === USAGE_FORMAT ? found : undefined;
    return { state, batches: batches.filter(({ number }) => state !== undefined && number > state.merged) };
  } catch (cause) {
    throw usageErrors('unreadable', { folder, reason: (cause as Error).message }, { cause });
  }
}
