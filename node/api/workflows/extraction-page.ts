/** Renders the server-side page for "Extract Workflow" in the history menu. */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { renderFormPage } from '../http/form-page.js';
import type { WorkflowExtractionJob } from '../serializers/extraction.js';

export interface WorkflowExtractionPageData {
  history: { id: string; name: string };
  jobs: readonly WorkflowExtractionJob[];
  /** Whether `jobs` was truncated. */
  isCut: boolean;
  message?: string;
  /** The submitted form, whose names are shown again. */
  form?: Readonly<Record<string, unknown>>;
}

export function renderWorkflowExtractionPage({
  history,
  jobs,
  isCut,
  message,
  form = {},
}: WorkflowExtractionPageData): string {
  const steps = jobs.filter(({ step_type: type }) => type === 'tool').map(toolRow);
  const inputs = jobs.filter(({ step_type: type }) => type !== 'tool').flatMap((job) => inputRows(job, form));
  const name = String(form.workflow_name || `Workflow constructed from history '${history.name}'`);
  const list = (rows: string[], emptyText: string) =>
    `<ul class="choices">${rows.join('\n') || `<li>${emptyText}</li>`}</ul>`;
  return renderFormPage(
    'Extract a workflow',
    `${message === undefined ? '' : `<p role="alert">${escapeHtml(message)}</p>`}
<p>Select the datasets in the history "${escapeHtml(history.name)}" to use as workflow inputs, and the tool runs to use as steps.</p>
<form method="post" action="/workflow/build_from_current_history">
<input type="hidden" name="history_id" value="${escapeHtml(history.id)}">
<p><label>Workflow name <input type="text" name="workflow_name" size="60" maxlength="1024" required value="${escapeHtml(name)}"></label></p>
<fieldset><legend>Inputs</legend>${list(inputs, 'This history has no input datasets.')}</fieldset>
<fieldset><legend>Steps</legend>${list(steps, 'No tool was run in this history.')}</fieldset>
${isCut ? `<p>Only the first ${jobs.length} are shown.</p>` : ''}
<p><button type="submit">Create the workflow</button>
<button type="submit" name="check" value="all" formnovalidate>Check all</button>
<button type="submit" name="check" value="none" formnovalidate>Uncheck all</button></p>
</form>`,
  );
}

function toolRow(job: WorkflowExtractionJob): string {
  const {
    id,
    implicit_collection_jobs_id: mapped,
    invalid,
    checked,
    tool_name: name,
    tool_version_warning: warning,
  } = job;
  const [field, value] = mapped ? ['implicit_collection_jobs_ids', mapped] : ['job_ids', id ?? ''];
  const outputs = (job.outputs ?? []).map(({ hid, name: output }) => `${hid}: ${output}`).join(', ');
  const state = invalid ? ' disabled' : checked ? ' checked' : '';
  const notes = [invalid ? 'this tool is not installed here' : undefined, warning ?? undefined].filter(Boolean);
  const text = `${name ?? job.tool_id ?? ''} → ${outputs}${notes.length > 0 ? ` (${notes.join('; ')})` : ''}`;
  return `<li><label><input type="checkbox" name="${field}" value="${escapeHtml(value)}"${state}> ${escapeHtml(text)}</label></li>`;
}

function inputRows(
  { outputs = [], checked }: WorkflowExtractionJob,
  form: Readonly<Record<string, unknown>>,
): string[] {
  return outputs.map(({ id, hid, name, history_content_type: type }) => {
    const field = type === 'dataset' ? 'hda_ids' : 'hdca_ids';
    const box = `<input type="checkbox" name="${field}" value="${escapeHtml(id)}"${checked ? ' checked' : ''}>`;
    return `<li><label>${box} ${escapeHtml(`${hid}: ${name}`)}</label>
<label class="detail">Label in the workflow <input type="text" name="name|${escapeHtml(id)}" maxlength="1024" value="${escapeHtml(String(form[`name|${id}`] ?? name))}"></label></li>`;
  });
}

export function renderWorkflowCreatedPage({ id, name }: { id: string; name: string }): string {
  return renderFormPage(
    'Extract a workflow',
    `<p role="status">The workflow "${escapeHtml(name)}" was created.</p>
<p><a target="_top" href="/workflows/edit?id=${escapeHtml(id)}">Edit it</a>,
<a target="_top" href="/workflows/run?id=${escapeHtml(id)}">run it</a>, or see
<a target="_top" href="/workflows/list">all workflows</a>.</p>`,
  );
}
