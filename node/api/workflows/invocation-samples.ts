/** The route that shows a run by sample, as JSON or as TSV. */

import { z } from 'zod';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import {
  formatTsvHeader,
  formatTsvRow,
  SAMPLE_STATES,
  type SampleTableAnswer,
} from '../../workflows/samples/answer.js';
import { loadIndexedRun } from '../../workflows/samples/job-index.js';
import { createSampleNameMatcher } from '../../workflows/samples/sample-names.js';
import { buildSampleTable, type SampleRow } from '../../workflows/samples/table.js';
import { formatContentDisposition } from '../datasets/display.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, integerParam, parseRequestInput } from '../http/validation.js';
import { SampleTableSerializer } from '../serializers/sample-table.js';
import { loadReadableInvocation } from './invocation-links.js';

const ROWS_DEFAULT = 50;
const ROWS_MAX = 1000;

const tableQuery = z.object({
  format: z.enum(['json', 'tsv']).nullish(),
  state: z.enum(SAMPLE_STATES).nullish(),
  search: z.string().max(1024).nullish(),
  name: z.string().max(1024).nullish(),
  details: booleanParam.nullish(),
  limit: integerParam({ min: 0, max: ROWS_MAX }).nullish(),
  offset: integerParam({ min: 0, max: 1_000_000 }).nullish(),
});

type Uses = 'invocations' | 'histories' | 'jobs' | 'toolbox' | 'blobs';

export const invocationSampleRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  app.get('/api/invocations/:invocation/samples', reads({ historyUse: 'progress' }), async (request, reply) => {
    const run = await loadReadableInvocation(deps, request);
    const query = parseRequestInput(tableQuery, request.query);
    const isTsv = query.format === 'tsv';
    const table = buildSampleTable(await loadIndexedRun(run), (job) => deps.jobs.local(job));
    const serializer = new SampleTableSerializer(deps, table, !isTsv && query.details === true);
    const summary = await serializer.summarise();
    const matches = table.rows.filter(createFilter(query, table.rows));
    const page = matches.slice(query.offset ?? 0).slice(0, query.limit ?? (isTsv ? undefined : ROWS_DEFAULT));
    const slices = new EventLoopYielder('serialising the samples of a run');
    const samples: SampleTableAnswer['samples'] = [];
    const lines = [formatTsvHeader(summary.steps)];
    for (const row of page) {
      const sample = await serializer.serializeRow(row);
      if (isTsv) lines.push(formatTsvRow(summary.steps, sample));
      else samples.push(sample);
      if (slices.isDue(query.details ? row.jobs.length : 1)) await slices.pause();
    }
    if (!isTsv) return { ...summary, total_matches: matches.length, samples } satisfies SampleTableAnswer;
    reply.header('content-disposition', formatContentDisposition(`${summary.workflow_name.slice(0, 150)}-samples.tsv`));
    return reply.type('text/tab-separated-values; charset=utf-8').send(lines.join(''));
  });
};

function createFilter({ state, search, ...query }: z.output<typeof tableQuery>, rows: readonly SampleRow[]) {
  const name = query.name && createSampleNameMatcher(rows.map((row) => row.name))(query.name);
  const text = search?.normalize().toLowerCase();
  return (row: SampleRow) =>
    (state ?? row.state) === row.state &&
    (name ?? row.name) === row.name &&
    (!text || row.name.normalize().toLowerCase().includes(text));
}
