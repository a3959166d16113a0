/** Imports a user's stored workflows with all their versions. A subworkflow is embedded in each version that uses it. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { markAsForeign } from '../../workflows/authorship.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import { parseGaWorkflow } from '../../workflows/ga.js';
import { readWorkflow } from '../../workflows/read.js';
import { buildUnreadableWorkflowStep } from '../../workflows/unsupported.js';
import { buildWorkflowVersionDrafts } from '../../workflows/versions.js';
import type { UserImportPart } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import type { IdTranslator } from './document-ids.js';
import { readText } from './document-rows.js';
import { createRowReporter, type DocumentReporter, tryBuildDrafts } from './document-rules.js';
import { importRevisedItems } from './revised-items.js';
import { getTime, listNumbers, tryReadJsonColumn } from './row-values.js';
import { describeWorkflowVersion, readWorkflowRows, WorkflowFileBuilder, type WorkflowRows } from './workflow-files.js';

const SOURCE_CHARS_MAX = 4096;

export const importWorkflows: UserImportPart = async function* (context, user) {
  const { database } = context;
  const entries = await database.select('stored_workflow_menu_entry', { user_id: user.row.id });
  const bookmarks = new Set(listNumbers(entries, 'stored_workflow_id'));
  const unclaimed = new Set(bookmarks);
  yield* importRevisedItems(context, user, {
    kind: 'workflow',
    table: 'stored_workflow',
    revisionTable: 'workflow',
    currentColumn: 'latest_workflow_id',
    async readDetails(rows, current) {
      const columns = database.has('workflow', 'source_metadata') ? ['id', 'source_metadata'] : ['id'];
      const versions = await database.select('workflow', { id: [...current.values()] }, columns);
      const sources = new Map(versions.map((version) => [version.id, formatImportSource(version)]));
      for (const { id } of rows) unclaimed.delete(id);
      return rows.map(({ id }) => ({ source: sources.get(current.get(id) ?? 0), showInToolPanel: bookmarks.has(id) }));
    },
    buildRecord: (row, common, { source, showInToolPanel }) =>
      createDraftEntry('workflow.created', {
        ...common,
        name: readText(row.name) ?? 'Unnamed workflow',
        hidden: Boolean(row.hidden),
        showInToolPanel,
        ...(source === undefined ? {} : { source }),
      }),
    async prepareRevisions(versions) {
      const rows = await readWorkflowRows(database, listNumbers(versions, 'id'), user.row.id);
      return (row, { id, item }, report) =>
        buildImportedVersion(context, rows, row, { id, workflow: item }, report).drafts;
    },
  });
  if (unclaimed.size === 0) return;
  yield {
    key: `workflow-bookmarks/${user.row.id}`,
    source: [...unclaimed],
    async build(_view, report) {
      for (const row of unclaimed) createRowReporter(report, 'stored_workflow', row)('workflow-bookmark');
      return [];
    },
  };
};

/** Builds a version, or one that only holds its file if that cannot be read. `adapt` changes it before it is stored. */
export function buildImportedVersion(
  ids: IdTranslator,
  rows: WorkflowRows,
  row: GalaxyRow,
  place: { id: string; workflow: string },
  report: DocumentReporter,
  adapt = (definition: WorkflowDefinition) => definition,
): { definition: WorkflowDefinition; drafts: DraftLogEntry[] } {
  const version = { ...place, createdAt: getTime(row.create_time) };
  const header = describeWorkflowVersion(ids, row);
  let reason = '';
  const tryStore = (read: () => WorkflowDefinition) => {
    let definition: WorkflowDefinition | undefined;
    const build = () => {
      // Galaxy does not record whether a workflow is a copy, so its fixed ids may be another author's.
      definition = adapt(markAsForeign(read()));
      return buildWorkflowVersionDrafts(version, definition);
    };
    const drafts = tryBuildDrafts(build, (cause) => {
      reason ||= cause.replace(/^The workflow cannot be saved: (.*)\. Correct that step.*/s, '$1');
    });
    return drafts && definition && { definition, drafts };
  };
  const whole = tryStore(() => readWorkflow(new WorkflowFileBuilder({ ids, rows, report }).build(row)));
  if (whole) return whole;
  const wrapped = tryStore(() => {
    const file = new WorkflowFileBuilder({ ids, rows, report: () => {} }, { isLenient: true }).build(row);
    const step = buildUnreadableWorkflowStep(file, reason);
    // As text, the state must pass the limits that apply when the stored version is read.
    return parseGaWorkflow({ ...header, steps: [{ ...step, tool_state: JSON.stringify(step.tool_state) }] });
  });
  report(wrapped ? 'workflow-unreadable' : 'workflow-lost', reason);
  const empty = readWorkflow({ ...header, steps: {} });
  return wrapped ?? { definition: empty, drafts: buildWorkflowVersionDrafts(version, empty) };
}

/** Returns the address from which a version was imported into Galaxy, in the form of a workflow's `source`. */
function formatImportSource(version: GalaxyRow): string | undefined {
  const given = tryReadJsonColumn(version.source_metadata);
  if (!isObject(given)) return undefined;
  const { trs_server: server, trs_tool_id: tool, trs_version_id: release } = given;
  const source = server && tool ? `trs:${server}:${tool}:${release ?? ''}` : (given.trs_url ?? given.url);
  return typeof source === 'string' && source.length <= SOURCE_CHARS_MAX ? source : undefined;
}
