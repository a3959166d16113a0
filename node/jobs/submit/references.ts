/** Pins a job's tool code and reference data at submission. */
import { REFERENCES_MAX, type Reference } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import type { Capabilities } from '../../toolbox/capabilities.js';
import type { DataTable } from '../../toolbox/data-tables/data-tables.js';
import { keyOfLine, type TableSource } from '../../toolbox/data-tables/line-files.js';
import {
  chosenLines,
  distinctLines,
  lineId,
  lookedUpLines,
  looksUpLines,
  readsTables,
} from '../../toolbox/data-tables/used-lines.js';
import { genomeBuildOf } from '../../toolbox/dataset-facts.js';
import { datasetsOf } from '../../toolbox/rendering/names.js';
import type { ExpandedJob, PreparedCommand, Tool, Toolbox, ToolContext } from '../../toolbox/tool.js';
import { jobErrors } from '../errors.js';
import { referenceFiles } from '../isolation/reference-files.js';
import type { Submission } from '../job.js';
import { type ToolContextDeps, toolContext } from './tool-context.js';

export interface ReferencesDeps extends ToolContextDeps {
  toolbox: Pick<Toolbox, 'tool'> & Partial<Pick<Toolbox, 'prepare'>>;
  capabilities?: Capabilities | undefined;
}

/** Records the identity of this node's tool code in each submission that does not have one. */
export function withToolCode(
  { capabilities, toolbox }: ReferencesDeps,
  submissions: readonly Submission[],
): Submission[] {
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
export async function withReferences(
  deps: ReferencesDeps,
  view: AccountView,
  submissions: readonly Submission[],
  fixed: readonly Reference[] = [],
): Promise<Submission[]> {
  const { capabilities, toolbox } = deps;
  const identified = new Map(
    fixed.map(({ table, key, digest }): [string, Reference] => [
      lineId({ table, key }),
      { table, key, ...(digest && { digest }) },
    ]),
  );
  const slices = new Slices('finding the reference data of jobs');
  const all = [...submissions];
  let context: ToolContext | undefined;
  for (const [index, submission] of submissions.entries()) {
    const tool = capabilities && toolbox.tool(submission.tool, submission.toolVersion);
    if (!capabilities || !tool || submission.known || submission.references || !readsTables(tool)) continue;
    if (slices.isDue()) await slices.pause();
    context ??= toolContext(view, submission.history, deps);
    const lines = linesOfJob(deps, tool, submission, context);
    if (lines.length > REFERENCES_MAX)
      throw jobErrors('too-many-references', { count: lines.length, max: REFERENCES_MAX });
    const fresh = lines.filter((line) => !identified.has(lineId(line)));
    for (const line of await capabilities.references.pin(fresh)) identified.set(lineId(line), line);
    all[index] = { ...submission, references: lines.flatMap((line) => identified.get(lineId(line)) ?? []) };
  }
  return all;
}

function linesOfJob(deps: ReferencesDeps, tool: Tool, job: ExpandedJob, context: ToolContext): Reference[] {
  const tables = context.tables ?? deps.tables;
  const chosen = chosenLines(tool, job.state, tables);
  if (!looksUpLines(tool)) return chosen;
  const builds = datasetsOf(job, context).map(genomeBuildOf);
  const likely = [...chosen, ...lookedUpLines(tool, job.state, builds, tables)];
  // A trial rendering also finds rows whose key the template computes.
  const recorded = recordingTables(tables);
  const files = { inputPath: () => '/job/input', outputPath: () => '/job/output', workFolder: '/job', now: 0 };
  try {
    const command = deps.toolbox.prepare?.(tool, job, { ...context, tables: recorded.tables }, files);
    return distinctLines([...likely, ...(command ? otherLinesIn(command, recorded.read, likely) : [])]);
  } catch {
    // The template may need an input that is unfinished. If it has a real error, the run reports that.
    return distinctLines(likely);
  }
}

/** Wraps a table source so that every data table accessed is added to `read`. */
export function recordingTables(all: TableSource): { tables: TableSource; read: Set<DataTable> } {
  const read = new Set<DataTable>();
  const table = (name: string) => {
    const found = all.table(name);
    if (found) read.add(found);
    return found;
  };
  return { tables: { table, file: (name, separator) => all.file?.(name, separator) }, read };
}

/** Returns the data table rows whose paths occur in the command and are not covered by a `known` row. */
export function otherLinesIn(
  command: PreparedCommand,
  tables: Iterable<DataTable>,
  known: readonly Reference[],
): Reference[] {
  const ids = new Set(known.map(lineId));
  const lines = [...tables].flatMap((table) =>
    table.rows.map((fields) => ({ fields, line: { table: table.name, key: keyOfLine(table, fields) } })),
  );
  const explained = lines.flatMap(({ fields, line }) => (ids.has(lineId(line)) ? fields : []));
  const paths = referenceFiles([lines.map(({ fields }) => fields)], command).filter(
    (path) => !explained.some((field) => field.startsWith(path)),
  );
  return lines.flatMap(({ fields, line }) => (paths.some((path) => fields.includes(path)) ? [line] : []));
}
