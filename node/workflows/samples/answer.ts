/** The table of a run's samples as the API sends it and the command line reads it, and its form as TSV. Pure. */
import { escapeFormula, withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { JobState } from '../../data/datasets/job-state.js';

export const SAMPLE_STATES = ['failed', 'paused', 'running', 'ok', 'cancelled', 'left_out'] as const;
export type SampleState = (typeof SAMPLE_STATES)[number];

/** A `blocked` run has work left, and can do none of it without its owner. A `failed` one has ended. */
export type RunState = 'running' | 'blocked' | 'ok' | 'failed' | 'cancelled';

const FIGURE_FIELDS = ['runtime_seconds', 'cpu_seconds', 'memory_peak_bytes', 'input_bytes', 'output_bytes'] as const;

/** A figure is null if it was not measured. */
export type TotalsAnswer = Record<(typeof FIGURE_FIELDS)[number], number | null> & {
  job_count: number;
  reused_count: number;
};

export interface SampleJobAnswer {
  id: string;
  state: JobState;
  error: string | null;
  reused: boolean;
  attempt_count: number;
  /** This field and those below are sent with `details`. */
  waiting_reason?: string | null;
  totals?: TotalsAnswer;
  outputs?: { id: string; name: string; purged: boolean; recomputable: boolean }[];
  earlier_attempts?: { id: string; error: string | null }[];
}

export interface SampleCellAnswer {
  /** The state of the job that most needs attention. */
  state: JobState;
  job_count: number;
  jobs_in_state: number;
  jobs: SampleJobAnswer[];
}

export interface SampleStepAnswer {
  number: string;
  label: string;
  tool_id: string | null;
  per_sample: boolean;
  awaits_review: boolean;
  states: Partial<Record<JobState, number>>;
  totals: TotalsAnswer;
  /** The jobs that belong to no single sample. */
  shared: SampleCellAnswer | null;
}

export interface SampleAnswer {
  name: string;
  state: SampleState;
  /** The indices of the input steps that have the sample. */
  inputs: number[];
  left_out: { user: string; time: string; reason: string | null } | null;
  /** Why one of the sample's own files has failed, as an upload can. */
  input_error: string | null;
  /** One for each of `steps`. */
  cells: (SampleCellAnswer | null)[];
  totals: TotalsAnswer;
}

export interface SampleTableAnswer {
  id: string;
  workflow_name: string;
  history_id: string;
  state: RunState;
  read_only: boolean;
  inputs: {
    step: number;
    label: string;
    id: string;
    collection_type: string;
    columns: { name: string; type: string; optional: boolean }[];
  }[];
  steps: SampleStepAnswer[];
  counts: Record<SampleState, number>;
  totals: TotalsAnswer;
  total_matches: number;
  samples: SampleAnswer[];
}

/** Returns the step and the error line of a sample's first failure. A failed input has no step. */
export function findFirstFailure(steps: readonly SampleStepAnswer[], { cells, input_error: error }: SampleAnswer) {
  if (error) return { step: undefined, error };
  const at = cells.findIndex((cell) => cell?.state === 'error' || cell?.state === 'failed');
  const step = steps[at];
  return step && { step: `${step.number}: ${step.label}`, error: cells[at]?.jobs[0]?.error ?? null };
}

export function formatTsvHeader(steps: readonly SampleStepAnswer[]): string {
  const columns = steps.flatMap(({ per_sample, number, label }) => (per_sample ? `${number}: ${label}` : []));
  const leftOut = ['left_out_by', 'left_out_time', 'left_out_reason'];
  return formatTsvLine([
    'sample',
    'state',
    ...columns,
    'failed_step',
    'error',
    ...FIGURE_FIELDS,
    'reused_jobs',
    ...leftOut,
  ]);
}

export function formatTsvRow(steps: readonly SampleStepAnswer[], sample: SampleAnswer): string {
  const { name, state, cells, totals, left_out: leftOut } = sample;
  const failure = findFirstFailure(steps, sample);
  return formatTsvLine([
    ...[name, state, ...cells.filter((_, at) => steps[at]?.per_sample).map((cell) => cell?.state)],
    ...[failure?.step, failure?.error, ...FIGURE_FIELDS.map((field) => totals[field]), totals.reused_count],
    ...[leftOut?.user, leftOut?.time, leftOut?.reason],
  ]);
}

function formatTsvLine(fields: readonly (string | number | null | undefined)[]): string {
  const format = (field: (typeof fields)[number]) => {
    if (typeof field !== 'string') return String(field ?? '');
    const text = escapeFormula(withoutControlCharacters(field));
    // Spreadsheets and R read a quotation mark as the start of a field that can span lines.
    return text.includes('"') ? `"${text.replaceAll('"', '""')}"` : text;
  };
  return `${fields.map(format).join('\t')}\n`;
}
