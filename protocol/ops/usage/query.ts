/** Queries the usage tables of a data folder. It only reads, so it works whether or not the program is running. */
import { isDomainError } from '../../runtime/errors.js';
import type { UsageStatisticsQueryEngine, UsageStatisticsQueryLimits } from './engine.js';
import { usageStatisticsErrors } from './errors.js';
import { readUsageStatsFolderState, type UsageStatsFolderState } from './files.js';
import { listUsageBatches, takeBatchesWithinLimit } from './layout.js';
import type { UsageQueryResultTable } from './report.js';
import { USAGE_FILE_FORMAT_VERSION } from './tables.js';

/**
 * Maximum amount of unmerged batches that a query loads. More accumulate only during a backfill or when merges fail.
 */
export const USAGE_QUERY_BATCH_LOAD_LIMITS = { count: 500, bytes: 8 * 2 ** 20 };
const ATTEMPTS_MAX = 3;
/** A start date later than any record, which makes the tables appear empty. */
const NEVER = '9999-01-01';

export interface LocalUsageStatsSqlQuery {
  folder: string;
  sql: string;
  /** The first day to include, as YYYY-MM-DD. */
  from: string;
  limits: UsageStatisticsQueryLimits;
}

export interface UsageStatsQueryResult {
  table: UsageQueryResultTable;
  /** The state of the usage folder. Undefined if it has no readable records, in which case the tables were empty. */
  state: UsageStatsFolderState | undefined;
  /** Whether the query left out some batches of usage rows that have not been merged into the tables yet. */
  isBehind: boolean;
}

/**
 * Runs an SQL query on the usage tables.
 * @throws The errors of `UsageStatisticsQueryEngine.query`.
 */
export async function queryUsageStatsTables(
  engine: Pick<UsageStatisticsQueryEngine, 'query'>,
  request: LocalUsageStatsSqlQuery,
  signal?: AbortSignal,
): Promise<UsageStatsQueryResult> {
  const { folder, sql, from, limits } = request;
  for (let attempt = 1; ; attempt++) {
    const { state, batches } = await readPendingBatches(folder);
    const loaded = takeBatchesWithinLimit(batches, USAGE_QUERY_BATCH_LOAD_LIMITS);
    const work = { folder, sql, from: state ? from : NEVER, batches: loaded.map(({ path }) => path) };
    try {
      return { table: await engine.query(work, limits, signal), state, isBehind: loaded.length < batches.length };
    } catch (error) {
      // Retry the query, because a concurrent merge of usage batches may have removed a file after it was listed.
      if (attempt === ATTEMPTS_MAX || !isDomainError(error, 'usage/unreadable')) throw error;
    }
  }
}

async function readPendingBatches(folder: string) {
  try {
    // Read the usage folder's state after listing its batch files, so that a batch merged and removed in between is not
    // mistaken for a pending one.
    const batches = await listUsageBatches(folder);
    const found = await readUsageStatsFolderState(folder);
    const state = found?.format === USAGE_FILE_FORMAT_VERSION ? found : undefined;
    return { state, batches: batches.filter(({ number }) => state !== undefined && number > state.merged) };
  } catch (cause) {
    throw usageStatisticsErrors('unreadable', { folder, reason: (cause as Error).message }, { cause });
  }
}
