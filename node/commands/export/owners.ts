/** Exports everything of one user or one library, and returns the lines for the manifest. */
import { createHash } from 'node:crypto';
import type {
  AccountRecordKind,
  AccountView,
  LibraryFolderRecord,
  WorkflowRecord,
} from '../../../protocol/account/records.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { listSubfolders, preloadLibraryFolders } from '../../data/libraries/folder-tree.js';
import type { MultiLogDataLibraryView } from '../../data/libraries/library-view.js';
import { refreshCopyControls } from '../../data/sharing/copy-control.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import { prepareWorkflowForExport } from '../../workflows/editing/exported.js';
import { serializeWorkflowForDownload } from '../../workflows/unsupported.js';
import { listWorkflowVersions } from '../../workflows/versions.js';
import { withholdLinks } from '../../workflows/withheld-links.js';
import { HistoryExport } from './archives.js';
import { hasChangedSince } from './changes.js';
import { toExportFileName } from './folder.js';
import { type ExportContext, type ManifestLine, markUnconfirmed } from './manifest.js';
import { listEmptiedWorkflowParameters, withoutWorkflowSecrets } from './secrets.js';

const NO_FORMAT = 'Galaxy imports no file for this.';
const CREDENTIAL = 'Credentials are never exported.';
/** The records that a user would miss, and that the manifest only counts. */
const COUNTED_KINDS: [AccountRecordKind, reason: string][] = [
  ['invocation', 'The archives have the jobs and results of workflow runs, but not the runs.'],
  ['genomeBuild', NO_FORMAT],
  ['userTool', NO_FORMAT],
  ['notification', NO_FORMAT],
  ['enrolment', NO_FORMAT],
  ['key', CREDENTIAL],
  ['identity', CREDENTIAL],
  ['toolCredential', CREDENTIAL],
  ['fileSource', CREDENTIAL],
];

/** Turns the failure of one item into a line, so that it does not stop the others. */
export async function reportFailure(
  { signal }: ExportContext,
  item: { kind: string; id: string; name?: string | undefined },
  work: () => Promise<ManifestLine[]>,
): Promise<ManifestLine[]> {
  signal.throwIfAborted();
  try {
    return await work();
  } catch (error) {
    signal.throwIfAborted();
    if (isDomainError(error, 'user-export/cannot-write')) throw error;
    return [{ type: 'problem', ...item, reason: withoutUrlSecrets(getErrorMessage(error)) }];
  }
}

export async function exportUser(
  context: ExportContext,
  view: AccountView,
  subfolder: string,
): Promise<ManifestLine[]> {
  const { deps, names } = context;
  const record = view.get('account', view.account);
  if (record === undefined || record.purged) return [];
  const { isLocalOnly: localOnly, maySendTo } = await deps.placementOf(record.id);
  const user: ManifestLine = {
    ...{ type: 'user', id: record.id, email: record.email, username: record.username, localOnly, maySendTo },
    disabled: record.deleted ?? false,
    admin: deps.accounts.isAdmin(record.id),
    imported: record.importedFrom !== undefined,
    defaultAccess: names.roles(view, record.newAccess),
  };
  await refreshCopyControls(view);
  const parts = [[user]];
  for (const history of [...view.list('history')]) {
    const { id, name, tags = [], deleted = false, archived = false } = history;
    const head: ManifestLine = {
      ...{ type: 'history', id, name, tags, deleted, archived, localOnly },
      archivedAt: archived ? view.get('export', history.archiveExport ?? '')?.uri : undefined,
      imported: history.importedUpdate !== undefined,
      sharing: names.sharing(view, history),
      defaultAccess: names.roles(view, history.newAccess),
    };
    const write = () => new HistoryExport(context, view, history).write(subfolder, head);
    parts.push(await reportFailure(context, { kind: 'history', id, name }, write));
  }
  for (const workflow of [...view.list('workflow')]) {
    const write = () => exportWorkflow(context, view, workflow, subfolder);
    parts.push(await reportFailure(context, { kind: 'workflow', id: workflow.id, name: workflow.name }, write));
  }
  return [...parts.flat(), ...(await listOmitted(context, view))];
}

async function exportWorkflow(
  context: ExportContext,
  view: AccountView,
  record: WorkflowRecord,
  subfolder: string,
): Promise<ManifestLine[]> {
  const { deps, request, folder, names } = context;
  const { id, deleted = false, hidden = false } = record;
  const name = withholdLinks(record.name);
  const versions = listWorkflowVersions(view, id);
  if (!hasChangedSince(request.since, [record, ...versions])) return [];
  const omit = (reason: string): ManifestLine => ({ type: 'omitted', kind: 'workflow', id, name, reason });
  if (deleted && !request.includeDeleted) return [omit('It was deleted.')];
  const { definition, version } = deps.workflows.definition(view, id);
  const document = {
    ...serializeWorkflowForDownload(prepareWorkflowForExport(definition, deps.toolsOf(view))),
    version,
  };
  const clean = withoutWorkflowSecrets(document, deps.toolbox);
  const text = Buffer.from(JSON.stringify(clean, null, 4));
  const fingerprint = createHash('sha256').update(text).digest('hex');
  const path = `${subfolder}/${toExportFileName({ id, name: markUnconfirmed(context, name) }, 'ga')}`;
  const file = await folder.ensure(path, fingerprint, () => [text]);
  const imported = record.importedUpdate !== undefined;
  return [
    { type: 'workflow', id, name, deleted, hidden, imported, sharing: names.sharing(view, record), ...file },
    ...(version > 0
      ? [{ ...omit('The file has only the latest version.'), kind: 'workflowVersion', count: version }]
      : []),
    ...(clean === document
      ? []
      : [
          {
            ...omit('Enter its credentials and signed links again.'),
            kind: 'workflowSecret',
            parameters: listEmptiedWorkflowParameters(document, clean),
          },
        ]),
  ];
}

async function listOmitted({ deps, request, names }: ExportContext, view: AccountView): Promise<ManifestLine[]> {
  const { since } = request;
  const yielder = new EventLoopYielder('listing what an export lacks');
  const lines: ManifestLine[] = [];
  const omitted = { type: 'omitted', reason: NO_FORMAT } as const;
  await yielder.each(deps.pages.list(view), ({ record, revisions }) => {
    if (!hasChangedSince(since, [record, ...revisions])) return;
    const { id, title: name, deleted = false } = record;
    const latest = deleted && !request.includeDeleted ? undefined : revisions.at(-1);
    const text = { format: latest?.format, content: latest?.text?.join('') };
    lines.push({ ...omitted, kind: 'page', id, name, deleted, sharing: names.sharing(view, record), ...text });
  });
  const revised = new Set<string>();
  await yielder.each(view.list('visualizationRevision'), (revision) => {
    if (hasChangedSince(since, [revision])) revised.add(revision.visualization);
  });
  await yielder.each(view.list('visualization'), (record) => {
    const { id, title: name, deleted = false } = record;
    if (revised.has(id) || hasChangedSince(since, [record]))
      lines.push({ ...omitted, kind: 'visualization', id, name, deleted, sharing: names.sharing(view, record) });
  });
  for (const [kind, reason] of COUNTED_KINDS) {
    let count = 0;
    await yielder.each(view.list(kind), (record) => {
      const isGone = ('deleted' in record && record.deleted) || ('revoked' in record && record.revoked);
      if (!isGone && hasChangedSince(since, [record])) count += 1;
    });
    if (count > 0) lines.push({ type: 'omitted', kind, count, reason });
  }
  return lines;
}

/** Each folder becomes a history archive, because a library that Galaxy creates from an archive is open to everybody. */
export async function exportLibrary(
  context: ExportContext,
  view: MultiLogDataLibraryView,
  subfolder: string,
): Promise<ManifestLine[]> {
  const { deps, names } = context;
  const library = view.get('library', view.library);
  const root = library && view.get('libraryFolder', library.root);
  if (library === undefined || root === undefined) throw new Error("The library's records have not all arrived.");
  const describe = ({ id, description, add, modify, manage }: Omit<LibraryFolderRecord, 'library'>) => ({
    ...{ id, description, add: names.roles(view, add) },
    ...{ modify: names.roles(view, modify), manage: names.roles(view, manage) },
  });
  const { isLocalOnly: localOnly } = await deps.placementOf(view.account);
  const common = { localOnly, libraryAccess: names.roles(view, library.access) };
  const top = { name: library.name, deleted: library.deleted ?? false };
  const parts: ManifestLine[][] = [
    [{ type: 'library', ...describe(library), ...top, ...common, synopsis: library.synopsis }],
  ];
  await refreshCopyControls(view);
  await preloadLibraryFolders(view);
  const folders = new Map([[root.id, { record: root, ...top }]]);
  for (const [id, { record, name, deleted }] of folders) {
    for (const inner of listSubfolders(view, id))
      folders.set(inner.id, {
        record: inner,
        name: `${name}/${inner.name}`,
        deleted: deleted || Boolean(inner.deleted),
      });
    const { createdAt, applied, writtenAt, description: annotation, parent = library.id } = record;
    const history = { id, name, annotation, deleted, createdAt, applied, writtenAt, purged: false, sharedWith: {} };
    const head: ManifestLine = { type: 'folder', ...describe(record), name, deleted, parent, ...common };
    const write = () => new HistoryExport(context, view, history).write(subfolder, head);
    parts.push(await reportFailure(context, { kind: 'folder', id, name }, write));
  }
  return parts.flat();
}
