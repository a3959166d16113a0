/** Builds the e-mail with which a user reports a failed invocation. No I/O. */
import { type ErrorReportField, type ErrorReportSection, formatErrorReport } from '../../jobs/rules/error-report.js';
import { getAllInvocationJobs, type ResolvedWorkflowInvocation } from './progress.js';

/** Maximum number of failed jobs described in the report. Any others are only counted. */
const JOBS_SHOWN = 10;

export function buildInvocationErrorReport(
  invocation: ResolvedWorkflowInvocation,
  { message, url }: { message: string; url: string },
): { subject: string; text: string } {
  const { view, record, definition } = invocation;
  const owner = view.get('account', view.account);
  const failed = getAllInvocationJobs(invocation).flatMap((id) => {
    const job = view.get('job', id);
    return job?.outcome && !['ok', 'skipped', 'deleted'].includes(job.outcome.state) ? [job] : [];
  });
  const reasons = (record.ended?.messages ?? []).map((one) => JSON.stringify(one));
  const facts: ErrorReportField[] = [
    ['User', `${owner?.username} <${owner?.email}>`],
    ['Galaxy', url],
    ['Workflow', `${definition.name} (${record.workflow})`],
    ['Invocation', record.id],
    ['History', `${view.get('history', record.history)?.name} (${record.history})`],
    ['State', record.ended?.state ?? 'in progress'],
    ['Failed jobs', failed.length],
  ];
  const texts: ErrorReportSection[] = [
    ['Message', message],
    ['Reasons', reasons.join('\n')],
    ...failed.slice(0, JOBS_SHOWN).map(({ id, tool, toolVersion, outcome }): ErrorReportSection => {
      const lines = [outcome?.message, outcome?.commandLine, outcome?.stderr].filter((text) => text);
      return [
        `Job ${id}: ${tool}, version ${toolVersion}`,
        lines.join('\n') || `The job finished in the state "${outcome?.state}".`,
      ];
    }),
  ];
  return {
    subject: `Galaxy: error report for the workflow ${definition.name.slice(0, 200)} from ${owner?.username}`,
    text: formatErrorReport(facts, texts),
  };
}
