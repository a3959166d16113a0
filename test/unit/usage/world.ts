/** Usage tables over a real log and store, with DuckDB in this process, and entries as nodes write them. */
import { dirname } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { answerOf } from '../../../protocol/ops/usage/answers.js';
import { Engine, QUERY_LIMITS } from '../../../protocol/ops/usage/engine.js';
import { workOn } from '../../../protocol/ops/usage/engine-work.js';
import type { Cell } from '../../../protocol/ops/usage/report.js';
import { Usage, type UsageDeps, type UsageOptions } from '../../../protocol/ops/usage/usage.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { derivedId, ID_EPOCH_MS } from '../../../protocol/wire/ids.js';
import { ManualClock } from '../../support/manual-clock.js';
import { ACCOUNT, datasetCreated, HISTORY, holding, jobEnded, type TestLog } from '../log/fixture.js';

/** What the clocks of the test logs say: 2025-10-09 08:53:20. */
export const NOW = 1_760_000_000_000;
export const DAY = 86_400_000;
export const engine = new Engine(workOn);

export function usageOn(at: TestLog, deps: Partial<UsageDeps> = {}, options: Partial<UsageOptions> = {}) {
  const path = dirname(at.folder);
  const info = { kind: 'node', peerId: 'node-a', storeId: '0'.repeat(32), createdAt: '' } as const;
  const folder = DataFolder.exists(path) ? DataFolder.open(path, 'node') : DataFolder.create(path, info);
  const clock = new ManualClock(NOW);
  const usage = new Usage(
    {
      ...{ folder, clock, random: systemRandom, logger: silentLogger, runner: workOn, self: undefined },
      store: at.store,
      log: () => at.log,
      key: () => Buffer.alloc(32, 1),
      storeId: () => 'store',
      nameOf: (peer) => ({ 'node-a': 'Uppsala', 'node-b': 'Freiburg' })[peer],
      ...deps,
    },
    { keepDays: null, isEager: false, ...options },
  );
  onTestFinished(() => usage.stop());
  const files = folder.file('usage');
  return {
    usage,
    clock,
    files,
    /** As the command asks a running program. */
    async rows(sql: string): Promise<Cell[][]> {
      const { lacking } = await usage.refresh();
      if (lacking !== null) throw new Error(lacking);
      return rowsIn(files, sql);
    },
  };
}

export async function rowsIn(folder: string, sql: string): Promise<Cell[][]> {
  return (await answerOf(engine, { folder, sql, from: '', limits: QUERY_LIMITS })).table.rows;
}

export const EVERYTHING = `SELECT j::VARCHAR AS r FROM jobs j UNION ALL SELECT s::VARCHAR FROM storage s
  UNION ALL SELECT a::VARCHAR FROM accounts a UNION ALL SELECT w::VARCHAR FROM workflow_runs w ORDER BY r`;

export function idAt(ms: number, number = 0): string {
  return ((BigInt(ms - ID_EPOCH_MS) << 23n) | BigInt(number)).toString(16).padStart(16, '0');
}

export const outputOf = (job: string) => derivedId(job, 'out');

export function write(at: TestLog, ...drafts: (Draft | Draft[])[]): Promise<unknown> {
  return at.log.append(ACCOUNT, () => drafts.flat());
}

export const signedUp: Draft = {
  type: 'account.created',
  payload: { id: ACCOUNT, email: 'secret@example.org', username: 'secret', passwordHash: 'secret', createdAt: NOW },
};

export function submitted(id: string, more: JsonObject = {}): Draft[] {
  const job = { id, tool: 'cat', toolVersion: '1', history: HISTORY, params: { text: 'secret' }, inputs: {} };
  return [
    { type: 'job.submitted', payload: { ...job, outputs: { out: outputOf(id) }, createdAt: NOW, ...more } },
    datasetCreated(outputOf(id), 1, { job: id, output: 'out', name: 'secret' }),
  ];
}

export function started(id: string, more: JsonObject = {}): Draft {
  return { type: 'job.started', payload: { id, attempt: 1, executor: 'node-a', startedAt: NOW + 2000, ...more } };
}

export function ended(id: string, bytes: number, more: JsonObject = {}): Draft {
  return jobEnded(id, {
    ...{ commandLine: 'secret', stdout: 'secret', stderr: 'secret', startedAt: NOW + 2000, endedAt: NOW + 5000 },
    outputs: { out: { ...holding('blob', bytes), peek: 'secret' } },
    metrics: { galaxy_slots: 2, galaxy_memory_mb: 512 },
    ...more,
  });
}

export const ran = (id: string, bytes: number, more: JsonObject = {}) => [
  ...submitted(id, more),
  started(id),
  ended(id, bytes),
];

export const purged = (kind: string, id: string): Draft => ({ type: `${kind}.purged`, payload: { id } });
