/** Pins a job's tool code and reference data at submission. */
import { REQUIRED_DATA_TABLE_ROWS_MAX, type RequiredDataTableRow } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { DataTable } from '../../toolbox/data-tables/data-tables.js';
import { type DataTableLookup, getTableRowKey } from '../../toolbox/data-tables/line-files.js';
import {
  dedupeTableRows,
  getDataTableRowId,
  getSelectedTableRows,
  hasTemplateTableLookups,
  predictTableRowsReadByTemplates,
  usesDataTables,
} from '../../toolbox/data-tables/used-lines.js';
import { getEffectiveGenomeBuild } from '../../toolbox/dataset-attributes.js';
import { resolveJobDatasets } from '../../toolbox/rendering/names.js';
import type {
  ExpandedJobParameters,
  RenderedJobCommand,
  Tool,
  Toolbox,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import { jobErrors } from '../errors.js';
import { findReferenceFiles } from '../isolation/reference-files.js';
import type { JobSubmission } from '../job.js';
import { createToolParameterDataLookup, type ToolParameterDataLookupDeps } from './tool-context.js';

export interface ReferenceDataPinningDeps extends ToolParameterDataLookupDeps {
  toolbox: Pick<Toolbox, 'tool'> & Partial<Pick<Toolbox, 'prepare'>>;
  capabilities?: ToolAndDataRequirementChecker | undefined;
}

/** Records the identity of this node's tool code in each submission that does not have one. */
export function pinToolCodeIdentity(
  { capabilities, toolbox }: ReferenceDataPinningDeps,
  submissions: readonly JobSubmission[],
): JobSubmission[] {
  const codes = new Map<Tool, string | undefined>();
  return submissions.map((submission) => {
    const tool = capabilities && toolbox.tool(submission.tool, submission.toolVersion);
    if (!capabilities || !tool || submission.toolCode) return submission;
    if (!codes.has(tool)) codes.set(tool, capabilities.codeOf(tool));
    return { ...submission, toolCode: codes.get(tool) };
  });
}

/**
 * Records the data table rows that each submission reads, unless it has them. The digests in `fixed`, pinned when a
 * workflow was invoked, override this node's.
 * @throws `toolbox/reference-unreadable`, `jobs/too-many-references`
 */
export async function pinReferenceData(
  deps: ReferenceDataPinningDeps,
  view: AccountView,
  submissions: readonly JobSubmission[],
  fixed: readonly RequiredDataTableRow[] = [],
): Promise<JobSubmission[]> {
  const { capabilities, toolbox } = deps;
  const identified = new Map(
    fixed.map(({ table, key, digest }): [string, RequiredDataTableRow] => [
      getDataTableRowId({ table, key }),
      { table, key, ...(digest && { digest }) },
    ]),
  );
  const slices = new EventLoopYielder('finding the reference data of jobs');
  const all = [...submissions];
  let context: ToolParameterDataLookup | undefined;
  for (const [index, submission] of submissions.entries()) {
    const tool = capabilities && toolbox.tool(submission.tool, submission.toolVersion);
    if (!capabilities || !tool || submission.known || submission.references || !usesDataTables(tool)) continue;
    if (slices.isDue()) await slices.pause();
    context ??= createToolParameterDataLookup(view, submission.history, deps);
    const lines = linesOfJob(deps, tool, submission, context);
    if (lines.length > REQUIRED_DATA_TABLE_ROWS_MAX)
      throw jobErrors('too-many-references', { count: lines.length, max: REQUIRED_DATA_TABLE_ROWS_MAX });
    const fresh = lines.filter((line) => !identified.has(getDataTableRowId(line)));
    for (const line of await capabilities.references.pin(fresh)) identified.set(getDataTableRowId(line), line);
    all[index] = { ...submission, references: lines.flatMap((line) => identified.get(getDataTableRowId(line)) ?? []) };
  }
  return all;
}

function linesOfJob(
  deps: ReferenceDataPinningDeps,
  tool: Tool,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
): RequiredDataTableRow[] {
  const tables = context.tables ?? deps.tables;
  const chosen = getSelectedTableRows(tool, job.state, tables);
  if (!hasTemplateTableLookups(tool)) return chosen;
  const builds = resolveJobDatasets(job, context).map(getEffectiveGenomeBuild);
  const likely = [...chosen, ...predictTableRowsReadByTemplates(tool, job.state, builds, tables)];
  // A trial rendering also finds rows whose key the template computes.
  const recorded = trackDataTableAccess(tables);
  const files = { inputPath: () => '/job/input', outputPath: () => '/job/output', workFolder: '/job', now: 0 };
  try {
    const command = deps.toolbox.prepare?.(tool, job, { ...context, tables: recorded.tables }, files);
    return dedupeTableRows([...likely, ...(command ? findUnpinnedTableRows(command, recorded.read, likely) : [])]);
  } catch {
    // Ignore a failure to render the command: its template may need an unfinished input. A real template error is
    // reported when the job runs.
    return dedupeTableRows(likely);
  }
}

/** Wraps a table source so that every data table accessed is added to `read`. */
export function trackDataTableAccess(all: DataTableLookup): { tables: DataTableLookup; read: Set<DataTable> } {
  const read = new Set<DataTable>();
  const table = (name: string) => {
    const found = all.table(name);
    if (found) read.add(found);
    return found;
  };
  return { tables: { table, file: (name, separator) => all.file?.(name, separator) }, read };
}

/** Returns the data table rows whose paths occur in the command and are not covered by a `known` row. */
export function findUnpinnedTableRows(
  command: RenderedJobCommand,
  tables: Iterable<DataTable>,
  known: readonly RequiredDataTableRow[],
): RequiredDataTableRow[] {
  const ids = new Set(known.map(getDataTableRowId));
  const lines = [...tables].flatMap((table) =>
    table.rows.map((fields) => ({ fields, line: { table: table.name, key: getTableRowKey(table, fields) } })),
  );
  const explained = lines.flatMap(({ fields, line }) => (ids.has(getDataTableRowId(line)) ? fields : []));
  const paths = findReferenceFiles([lines.map(({ fields }) => fields)], command).filter(
    (path) => !explained.some((field) => field.startsWith(path)),
  );
  return lines.flatMap(({ fields, line }) => (paths.some((path) => fields.includes(path)) ? [line] : []));
}
