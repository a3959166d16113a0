/** Fetches the table of a run's samples, and formats it for a terminal. */
import {
  findFirstFailure,
  type SampleAnswer,
  type SampleCellAnswer,
  type SampleTableAnswer,
  type TotalsAnswer,
} from '../../../node/workflows/samples/answer.js';
import { sanitiseListForDisplay } from '../../../protocol/runtime/errors.js';
import { formatBytes, formatDuration, formatUtcDateTime, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../../cli/columns.js';
import { type GalaxyApiClient, GalaxyApiRequestError } from '../api-client.js';

const ROWS_PER_REQUEST = 1000;
const FAILED_SHOWN_MAX = 20;

/** Returns all matching rows, or undefined if the node is of release 0.6.0 and has no such table. */
export async function fetchSampleTable(
  client: GalaxyApiClient,
  run: string,
  filter: Record<string, string> = {},
): Promise<SampleTableAnswer | undefined> {
  const samples: SampleAnswer[] = [];
  for (;;) {
    const query = new URLSearchParams({ ...filter, limit: `${ROWS_PER_REQUEST}`, offset: `${samples.length}` });
    const answer = await client.fetch(`/api/invocations/${run}/samples?${query}`);
    if (answer.status >= 400) {
      // This throws if it is the run that the node does not have.
      await client.api(`/api/invocations/${run}?view=collection`);
      if (answer.status === 404 || answer.status === 501) return undefined;
      throw new GalaxyApiRequestError(answer, 'listing the samples');
    }
    const table = answer.json<SampleTableAnswer>();
    samples.push(...table.samples);
    if (table.samples.length < ROWS_PER_REQUEST) return { ...table, samples };
  }
}

export function formatSampleTable(table: SampleTableAnswer): string[] {
  const { steps, counts, totals } = table;
  const columns = steps.flatMap((step, at) => (step.per_sample ? { step, at } : []));
  const rows = table.samples.map((sample) => [
    ...[sample.name, sample.state.replace('_', ' '), ...columns.map(({ at }) => formatCell(sample.cells[at]))],
    ...formatFigures(sample.totals),
    describeSample(table, sample),
  ]);
  const others = steps
    .filter((step) => step.shared || !step.per_sample)
    .map(({ number, label, shared, awaits_review: awaitsReview, totals: own }) => [
      `${number}: ${label}`,
      shared ? formatCell(shared) : awaitsReview ? 'awaits review' : 'no jobs',
      ...formatFigures(own),
      shared?.jobs[0]?.error ?? '',
    ]);
  const figures = ['TIME', 'CPU', 'MEMORY', 'WRITTEN'];
  const header = ['SAMPLE', 'STATE', ...columns.map(({ step }) => `${step.number}: ${step.label}`), ...figures, 'NOTE'];
  const states = Object.entries(counts).flatMap(([state, count]) =>
    count ? `${count} ${state.replace('_', ' ')}` : [],
  );
  const [time, cpu, memory, written] = formatFigures(totals);
  const reused =
    totals.reused_count > 0
      ? ` That includes the originals of ${pluralise(totals.reused_count, 'reused result')}.`
      : '';
  return [
    sanitiseListForDisplay(`${table.workflow_name}: ${table.state}. Samples: ${states.join(', ') || 'none'}.`),
    ...(rows.length > 0 ? ['', ...formatColumns([header, ...rows])] : []),
    ...(others.length > 0 ? ['', ...formatColumns([['STEP', 'STATE', ...figures, 'NOTE'], ...others])] : []),
    '',
    `${pluralise(totals.job_count, 'job')}: time ${time}, CPU ${cpu}, peak memory ${memory}, written ${written}.${reused}`,
  ];
}

/** Names the failed steps and the samples of a table that has only failed ones, and says what to do. */
export function formatFailures(table: SampleTableAnswer): string[] {
  const { id, samples } = table;
  const more = samples.length - FAILED_SHOWN_MAX;
  return [
    ...table.steps
      .filter(({ shared }) => shared?.state === 'error')
      .map(({ number, tool_id: tool, shared }) => `step ${number}, ${tool}, failed: ${shared?.jobs[0]?.error ?? ''}`),
    `${pluralise(samples.length, 'sample')} failed:`,
    ...samples
      .slice(0, FAILED_SHOWN_MAX)
      .map((sample) => `  ${sample.name}, ${describeSample(table, sample) || 'cancelled'}`),
    ...(more > 0 ? [`  and ${more} more`] : []),
    `Give new files with \`galaxy-node workflow replace-samples ${id} --input NAME=FILE\`, or continue without them with \`galaxy-node workflow leave-out ${id} --failed\`.`,
    ...(samples.some(({ input_error: error }) => !error)
      ? [
          'If the files are good, as after a lack of memory, open the job on the run\'s page and run it again with "Resume dependencies".',
        ]
      : []),
  ];
}

function describeSample({ steps }: SampleTableAnswer, sample: SampleAnswer): string {
  if (sample.left_out) {
    const { user, time, reason } = sample.left_out;
    return `by ${user}, ${formatUtcDateTime(Date.parse(`${time}Z`))}${reason ? `: ${reason}` : ''}`;
  }
  const failure = findFirstFailure(steps, sample);
  return [failure?.step && `step ${failure.step}`, failure?.error].filter(Boolean).join(': ');
}

function formatCell(cell: SampleCellAnswer | null | undefined): string {
  if (!cell) return '-';
  return cell.job_count > 1 ? `${cell.state} ${cell.jobs_in_state}/${cell.job_count}` : cell.state;
}

function formatFigures(totals: TotalsAnswer): string[] {
  const time = (seconds: number | null) => {
    if (seconds === null) return '-';
    return seconds < 10 ? `${seconds.toFixed(1)} s` : formatDuration(seconds * 1000);
  };
  const size = (bytes: number | null) => (bytes === null ? '-' : formatBytes(bytes));
  return [
    time(totals.runtime_seconds),
    time(totals.cpu_seconds),
    size(totals.memory_peak_bytes),
    size(totals.output_bytes),
  ];
}
