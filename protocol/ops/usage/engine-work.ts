/** Inside the process of DuckDB: a database in memory for one request, and its errors in one line. */
import { DuckDBInstance } from '@duckdb/node-api';
import { mergeBatches } from './engine-merge.js';
import type { EngineAnswer, EngineRequest, Refusal } from './engine-messages.js';
import { Refused, runQuery } from './engine-query.js';

export async function workOn(request: EngineRequest): Promise<EngineAnswer> {
  try {
    return { result: await work(request) };
  } catch (error) {
    return { refusal: refusalOf(error, request) };
  }
}

async function work(request: EngineRequest) {
  const instance = await DuckDBInstance.create(':memory:', {
    memory_limit: `${request.memoryMb}MiB`,
    threads: String(request.threads),
    // Without a folder for it, a query that does not fit into memory fails and writes nothing.
    temp_directory: 'merge' in request ? `${request.merge.work}/spill` : '',
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
    allow_community_extensions: 'false',
    allow_persistent_secrets: 'false',
    // A day can be replaced under the same name at each moment.
    enable_external_file_cache: 'false',
  });
  const connection = await instance.connect();
  try {
    return await ('merge' in request ? mergeBatches(connection, request.merge) : runQuery(connection, request.query));
  } finally {
    // A query that was cut still works on further rows.
    connection.interrupt();
    connection.closeSync();
    instance.closeSync();
  }
}

function refusalOf(error: unknown, request: EngineRequest): Refusal {
  if (error instanceof Refused) return error.refusal;
  const message = error instanceof Error ? error.message : String(error);
  // After its first sentences DuckDB repeats the query and draws an arrow under it.
  const reason = (message.split(/\n+LINE \d+:/)[0] ?? '').replace(/\s+/g, ' ').replace(/[.!? ]+$/, '');
  if (/^Out of Memory Error/.test(reason)) return { code: 'too-big', reason };
  if (/^Permission Error/.test(reason)) return { code: 'forbidden', reason: 'files' };
  const { folder } = 'merge' in request ? request.merge : request.query;
  if (reason.includes(folder)) return { code: 'unreadable', reason: reason.replaceAll(`${folder}/`, '') };
  return { code: 'merge' in request ? 'engine' : 'bad-sql', reason };
}
