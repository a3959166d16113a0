/** Compares the results of the `grow` benchmark with the performance targets. */
import type { BenchResultRow } from '../rows.js';

const GROWTH_MAX = 3;
const FIRST_PAGE_GROWTH_MAX = 5;
/** The part and the metric that each ratio row compares. */
const RATIOS = {
  first_request: ['history', 'first_request'],
  first_page_after_start: ['start', 'first_page'],
  first_page_after_move: ['move', 'first_page'],
} as const;
/** How much more ten times the work may cost. */
const TENFOLD_GROWTH_MAX = 12;
const ADMIN_PAGE_GROWTH_MAX = 2;
const WAIT_MS_MAX = 50;
/** No request within the limits may block another user for longer. */
const BLOCKED_MS_MAX = 2000;
const P99_MS_MAX = 20;
const FLAT = {
  history: ['page', 'poll', 'change_and_poll'],
  accounts: ['start', 'start_cpu', 'foreign_id', 'unknown_id'],
  create: ['library_page'],
};

export const getBenchPartName = (row: BenchResultRow) => row.case.split('-')[0];
const sizeOf = (row: BenchResultRow) => Number(row.case.split('-')[1]);

/** Returns a metric's rows for the smallest and the largest case of a part. */
function findEndCases(rows: readonly BenchResultRow[], part: string, metric: string) {
  const [least, ...others] = rows
    .filter((row) => getBenchPartName(row) === part && row.metric === metric)
    .sort((a, b) => sizeOf(a) - sizeOf(b));
  return { least, most: others.at(-1) };
}

/** Returns how many times longer the first page of the largest history takes than that of the smallest. */
export function computeFirstPageRatios(rows: readonly BenchResultRow[]): BenchResultRow[] {
  return Object.entries(RATIOS).flatMap(([name, [part, metric]]) => {
    const { least, most } = findEndCases(rows, part, metric);
    if (least === undefined || most === undefined) return [];
    return { case: 'ratio', metric: name, value: Number((most.value / least.value).toFixed(2)), unit: 'ratio' };
  });
}

/** Returns how many times more CPU time ten times as many created items, a form's steps or datasets, or a site's datasets take. */
export function computeWorkRatios(rows: readonly BenchResultRow[]): BenchResultRow[] {
  return ['create', 'form', 'admin'].flatMap((part) => {
    const metrics = new Set(rows.filter((row) => getBenchPartName(row) === part).map(({ metric }) => metric));
    return [...metrics].flatMap((metric) => {
      const { least, most } = findEndCases(rows, part, metric);
      if (least === undefined || most === undefined) return [];
      return { case: 'tenfold', metric, value: Number((most.value / least.value).toFixed(2)), unit: 'ratio' };
    });
  });
}

export function listMissedTargets(rows: readonly BenchResultRow[]): string[] {
  const missed: string[] = [];
  for (const [part, metrics] of Object.entries(FLAT)) {
    for (const metric of metrics) {
      const { least, most } = findEndCases(rows, part, metric);
      if (least === undefined || most === undefined || most.value <= least.value * GROWTH_MAX) continue;
      const times = (most.value / least.value).toFixed(1);
      missed.push(
        `Missed: ${metric} of ${most.case} is ${times} × that of ${least.case}; the target is ${GROWTH_MAX} ×.`,
      );
    }
  }
  for (const { case: name, metric, value } of rows) {
    const tenfold = metric.startsWith('admin_page') ? ADMIN_PAGE_GROWTH_MAX : TENFOLD_GROWTH_MAX;
    const growthMax = { ratio: FIRST_PAGE_GROWTH_MAX, tenfold }[name];
    if (growthMax !== undefined && value > growthMax)
      missed.push(`Missed: ${metric} grows ${value} ×; the target is ${growthMax} ×.`);
    const waitMax = name.startsWith('form-') ? BLOCKED_MS_MAX : WAIT_MS_MAX;
    const max = metric.endsWith('_wait') ? waitMax : metric === 'p99' ? P99_MS_MAX : Number.POSITIVE_INFINITY;
    if (value > max) missed.push(`Missed: ${metric} of ${name} is ${value} ms; the target is ${max} ms.`);
  }
  return missed;
}
