/** Compares the results of the `grow` benchmark with the performance targets. */
import type { BenchResultRow } from '../rows.js';

const GROWTH_MAX = 3;
const WAIT_MS_MAX = 50;
const P99_MS_MAX = 20;
const FLAT = {
  history: ['page', 'poll', 'change_and_poll'],
  accounts: ['start', 'start_cpu', 'foreign_id', 'unknown_id'],
};

export const getBenchPartName = (row: BenchResultRow) => row.case.split('-')[0];
const sizeOf = (row: BenchResultRow) => Number(row.case.split('-')[1]);

export function listMissedTargets(rows: readonly BenchResultRow[]): string[] {
  const missed: string[] = [];
  for (const [part, metrics] of Object.entries(FLAT)) {
    for (const metric of metrics) {
      const [least, ...others] = rows
        .filter((row) => getBenchPartName(row) === part && row.metric === metric)
        .sort((a, b) => sizeOf(a) - sizeOf(b));
      const most = others.at(-1);
      if (least === undefined || most === undefined || most.value <= least.value * GROWTH_MAX) continue;
      const times = (most.value / least.value).toFixed(1);
      missed.push(
        `Missed: ${metric} of ${most.case} is ${times} × that of ${least.case}; the target is ${GROWTH_MAX} ×.`,
      );
    }
  }
  for (const { case: name, metric, value } of rows) {
    const max = metric.endsWith('_wait') ? WAIT_MS_MAX : metric === 'p99' ? P99_MS_MAX : Number.POSITIVE_INFINITY;
    if (value > max) missed.push(`Missed: ${metric} of ${name} is ${value} ms; the target is ${max} ms.`);
  }
  return missed;
}
