/** Imports the workflow invocations in a user's histories. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import { loadWorkflowDefinition } from '../../workflows/versions.js';
import { withholdWorkflowLinks } from '../../workflows/withheld-links.js';
import type { GalaxyImportContext, ImportedUser, UserImportPart } from '../context.js';
import { createRowReporter, type FindingReporter, tryBuildDrafts } from './document-rules.js';
import { InvocationDraftBuilder } from './invocation-drafts.js';
import { type InvocationRows, readInvocationRows, SUBINVOCATION_TABLE } from './invocation-rows.js';
import { listNumbers, splitIntoPages } from './row-values.js';
import { readWorkflowRows } from './workflow-files.js';
import { buildImportedVersion } from './workflows.js';

const HISTORIES_PER_READ = 1000;
const INVOCATIONS_PER_UNIT = 20;

interface InvokedVersion {
  workflow: string;
  version: string;
  definition: WorkflowDefinition;
  /** The entries that store the version, if the account lacks it. */
  drafts: DraftLogEntry[];
}

export const importInvocations: UserImportPart = async function* (context, user) {
  const { database } = context;
  for await (const histories of database.scan('history', { user_id: user.row.id }, HISTORIES_PER_READ, ['id'])) {
    const roots = await database.snapshot(async () => {
      const filter = { history_id: listNumbers(histories, 'id') };
      const all = listNumbers(await database.select('workflow_invocation', filter, ['id']), 'id');
      const links = await database.select(SUBINVOCATION_TABLE, { subworkflow_invocation_id: all });
      const nested = new Set(listNumbers(links, 'subworkflow_invocation_id'));
      return all.filter((id) => !nested.has(id));
    });
    for (const chunk of splitIntoPages(roots, INVOCATIONS_PER_UNIT)) {
      const rows = await database.snapshot(() => readInvocationRows(database, chunk));
      yield {
        key: `invocations/${chunk[0]}`,
        source: rows,
        build: (view, report) => buildInvocations(context, user, view, { roots: chunk, rows }, report),
      };
    }
  }
};

async function buildInvocations(
  context: GalaxyImportContext,
  user: ImportedUser,
  view: AccountView,
  { roots, rows }: { roots: readonly number[]; rows: InvocationRows },
  report: FindingReporter,
): Promise<DraftLogEntry[]> {
  const builder = new InvocationDraftBuilder({ ids: context, rows, report });
  const versions = new Map<unknown, InvokedVersion | undefined>();
  const drafts: DraftLogEntry[][] = [];
  for (const root of rows.invocations.filter(({ id }) => roots.includes(id))) {
    if (!versions.has(root.workflow_id)) {
      const found = await findInvokedVersion(context, user, view, rows, root.workflow_id);
      versions.set(root.workflow_id, found);
      drafts.push(found?.drafts ?? []);
    }
    const invoked = versions.get(root.workflow_id);
    const onDamage = (reason: string) =>
      createRowReporter(report, 'workflow_invocation', root.id)('document-damaged', reason);
    if (invoked === undefined) onDamage('its workflow does not exist');
    else drafts.push(tryBuildDrafts(() => builder.build(root, invoked), onDamage) ?? []);
  }
  return drafts.flat();
}

/** As for a run on this node, the user gets a copy of the version of another user's workflow, but not the workflow. */
async function findInvokedVersion(
  context: GalaxyImportContext,
  user: ImportedUser,
  view: AccountView,
  rows: InvocationRows,
  row: unknown,
): Promise<InvokedVersion | undefined> {
  const invoked = rows.versions.find(({ id }) => id === row);
  if (invoked === undefined) return undefined;
  const stored = rows.storedWorkflows.find(({ id }) => id === invoked.stored_workflow_id);
  const original = context.idOf('workflow', invoked.id);
  const workflow = stored ? context.idOf('stored_workflow', stored.id) : original;
  const isOwn = stored?.user_id === user.row.id;
  const version = isOwn ? original : deriveEntityId(user.account, original);
  const known = view.get('workflowVersion', version);
  // Release 0.4.0 stored a version that it could not read without its steps.
  if (known && (isOwn || known.steps > 0))
    return { workflow, version, definition: loadWorkflowDefinition(view, version), drafts: [] };
  const content = await readWorkflowRows(context.database, [invoked.id], Number(stored?.user_id ?? user.row.id));
  const [full = invoked] = content.workflows(invoked.id);
  const adapt = isOwn ? undefined : withholdWorkflowLinks;
  // The version's findings are reported with its workflow.
  return {
    workflow,
    version,
    ...buildImportedVersion(context, content, full, { id: version, workflow }, () => {}, adapt),
  };
}
