/** What the commands that run a workflow print while they work, and at its end. */
import { sanitiseForDisplay, sanitiseListForDisplay } from '../../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { printNotice } from '../../cli/printed-commands.js';
import { createProgressBar, type ProgressBar } from '../../cli/progress.js';
import type { PlannedWorkflowInputPair } from './inputs.js';
import type { DownloadedWorkflowOutput } from './outputs.js';

export interface CliWorkflowRunResult {
  ok: boolean;
  invocation: string;
  workflow: string;
  history: string;
  state: string;
  /** URL of the invocation's page. */
  url: string;
  outputs: DownloadedWorkflowOutput[];
  values: Record<string, unknown>;
  /** Messages that explain why the run failed. */
  problems: string[];
  /** The names of the samples that have a failed job or input. Absent if there are none. */
  failedSamples?: string[];
  /** Set if the run has work left that waits for its owner. */
  isBlocked?: true;
}

export interface CliWorkflowProgressReporter {
  bar(title: string, unit: 'bytes' | 'steps'): ProgressBar;
  say(line: string): void;
}

export const TERMINAL_REPORTER: CliWorkflowProgressReporter = {
  say: (line) => printNotice(sanitiseForDisplay(line)),
  bar: (title, unit) => createProgressBar(sanitiseForDisplay(title), unit),
};

export function reportPairs(pairs: readonly PlannedWorkflowInputPair[]): void {
  for (const { name, forward, reverse } of pairs)
    TERMINAL_REPORTER.say(`Pair ${name}: ${forward} (forward), ${reverse} (reverse)`);
}

export function formatRunResult(result: CliWorkflowRunResult): string[] {
  const { ok, url, outputs, values, problems } = result;
  const files = outputs.map(({ output, element = [], file, bytes, state: outputState }) =>
    file === undefined
      ? `${[output, ...element].join(' / ')}: not written, because its state is ${outputState}`
      : `${file} (${formatBytes(bytes ?? 0)})`,
  );
  const valueLines = Object.entries(values).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
  const end = ok ? 'All steps succeeded' : `The workflow did not succeed (${describeEnd(result)})`;
  const lines = [`${end}: ${url}`, ...problems, ...files, ...valueLines];
  if (ok && outputs.length > 0) lines.push(`${pluralise(outputs.length, 'file')} written.`);
  return lines.map(sanitiseListForDisplay);
}

/** An invocation is `scheduled` or `completed` whatever has become of its jobs. */
function describeEnd({ state, isBlocked }: CliWorkflowRunResult): string {
  if (isBlocked) return 'blocked';
  return state === 'scheduled' || state === 'completed' ? 'failed' : state;
}
