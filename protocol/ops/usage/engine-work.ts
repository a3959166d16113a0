/** Runs one request on an in-memory database in the DuckDB process, and reduces its errors to one line. */
import { DuckDBInstance } from '@duckdb/node-api';
import { mergeUsageBatches } from './engine-merge.js';
import type { DuckDbFailure, DuckDbRequest, DuckDbResponse } from './engine-messages.js';
import { runSandboxedUsageQuery, UsageQueryRejectedError } from './engine-query.js';

export async function executeDuckDbRequest(request: DuckDbRequest): Promise<DuckDbResponse> {
  try {
    return { result: await work(request) };
  } catch (error) {
    return { refusal: toFailure(error, request) };
  }
}

async function work(request: DuckDbRequest) {
  const instance = await DuckDBInstance.create(':memory:', {
    memory_limit: `${request.memoryMb}MiB`,
    threads: String(request.threads),
    // Queries get no spill folder, so one that exceeds the memory limit fails instead of writing to disk.
    temp_directory: 'merge' in request ? `${request.merge.work}/spill` : '',
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
    allow_community_extensions: 'false',
    allow_persistent_secrets: 'false',
    // Disable the cache, because a merge can replace a file under the same name at any time.
    enable_external_file_cache: 'false',
  });
  const connection = await instance.connect();
  try {
    return await ('merge' in request
      ? mergeUsageBatches(connection, request.merge)
      : runSandboxedUsageQuery(connection, request.query));
  } finally {
    // Interrupt the query, because a truncated one is still producing rows.
    connection.interrupt();
    connection.closeSync();
    instance.closeSync();
  }
}

function toFailure(error: unknown, request: DuckDbRequest): DuckDbFailure {
  if (error instanceof UsageQueryRejectedError) return error.refusal;
  const message = error instanceof Error ? error.message : String(error);
  // Drop the part of DuckDB's message that quotes the query and points to the error.
  const reason = (message.split(/\n+LINE \d+:/)[0] ?? '').replace(/\s+/g, ' ').replace(/[.!? ]+$/, '');
  if (/^Out of Memory Error/.test(reason)) return { code: 'too-big', reason };
  if (/^Permission Error/.test(reason)) return { code: 'forbidden', reason: 'files' };
  const { folder } = 'merge' in request ? request.merge : request.query;
  if (reason.includes(folder)) return { code: 'unreadable', reason: reason.replaceAll(`${folder}/`, '') };
  return { code: 'merge' in request ? 'engine' : 'bad-sql', reason };
}
