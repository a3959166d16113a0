/** Formats the e-mail with which a user reports a failed job. */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';

const LOG_CHARS_MAX = 8192;

export function buildJobErrorReport(
  view: AccountView,
  job: JobRecord,
  { message, dataset: id, url }: { message: string; dataset: string | undefined; url: string },
): { subject: string; text: string } {
  const owner = view.get('account', view.account);
  const dataset = id === undefined ? undefined : view.get('dataset', id);
  const { outcome } = job;
  const fields: ErrorReportField[] = [
    ['User', `${owner?.username} <${owner?.email}>`],
    ['Galaxy', url],
    ['Tool', `${job.tool}, version ${job.toolVersion}`],
    ['Job', job.id],
    ['Dataset', dataset && `${dataset.hid}: ${dataset.name} (${dataset.id})`],
    ['History', `${view.get('history', job.history)?.name ?? 'not created'} (${job.history})`],
    ['State', outcome?.state],
    ['Exit code', outcome?.exitCode],
    ['Node', outcome?.executor],
  ];
  const logs: ErrorReportSection[] = [
    ['Message', message],
    ['Reason', outcome?.message],
    ['Command line', outcome?.commandLine],
    ['Standard error', outcome?.stderr],
    ['Standard output', outcome?.stdout],
  ];
  return {
    subject: `Galaxy: error report for ${job.tool.slice(0, 200)} from ${owner?.username}`,
    text: formatErrorReport(fields, logs),
  };
}

export type ErrorReportField = [name: string, value: string | number | null | undefined];
export type ErrorReportSection = [title: string, text: string | undefined];

/**
 * Formats the fields and sections of a report as plain text, omitting those without a value. Fields and titles contain
 * names that users chose, and stay on one line so that a name cannot pass for another field.
 */
export function formatErrorReport(fields: readonly ErrorReportField[], texts: readonly ErrorReportSection[]): string {
  return [
    fields
      .flatMap(([name, value]) => (value == null ? [] : [withoutControlCharacters(`${name}: ${value}`)]))
      .join('\n'),
    ...texts.flatMap(([title, text]) =>
      text ? [`${withoutControlCharacters(title)}\n${'-'.repeat(20)}\n${text.slice(0, LOG_CHARS_MAX)}`] : [],
    ),
  ].join('\n\n');
}
