/** Plans the archive of an export to a file source, with the code and the access rules of downloads. */
import { Readable } from 'node:stream';
import type { ExportRecord } from '../../../protocol/account/kinds/export.js';
import { hasPendingCompletionActions } from '../../../protocol/account/kinds/invocation.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { PlannedArchive } from '../../data/exports/archive-exports.js';
import { exportErrors } from '../../data/exports/errors.js';
import { computeHistoryDigest } from '../../data/exports/history-digest.js';
import { ArchiveOmissions, requireUnpurged } from '../../data/exports/omissions.js';
import type { UserRequestingDataAccess } from '../../data/sharing/access.js';
import { refreshCopyControls } from '../../data/sharing/copy-control.js';
import { getAllInvocationJobs, type ResolvedWorkflowInvocation } from '../../workflows/invocations/progress.js';
import { planItemArchive } from '../histories/content-stores.js';
import { planHistoryArchive } from '../histories/history-archives.js';
import {
  ARCHIVE_FORMATS,
  computeArchiveLength,
  type ExportArchive,
  type ExportedPlace,
  openExportProgress,
  streamExportArchive,
} from '../histories/store-download.js';
import type { ApiDeps } from '../http/context.js';
import { buildBioComputeObject } from '../serializers/biocompute.js';
import {
  findSharedInvocationHolder,
  type InvocationArchiveDepKeys,
  planInvocationArchive,
} from '../workflows/invocation-archives.js';

export type ExportPlanDeps = Pick<ApiDeps, InvocationArchiveDepKeys | 'jobs'>;

/**
 * Plans an export for the account whose view is `own`.
 * @throws `exports/unfinished`, `exports/no-data`, `exports/run-stopped`, and the errors of looking up the item
 */
export async function planExport(
  services: ExportPlanDeps,
  own: AccountView,
  record: ExportRecord,
): Promise<PlannedArchive> {
  await refreshCopyControls(own);
  // With a fixed date, every attempt and every node generates the same bytes.
  const deps = { ...services, clock: { now: () => record.createdAt } };
  const { histories, datasets } = deps;
  const { of, item: id, includeFiles, includeDeleted, includeHidden } = record;
  const reader: UserRequestingDataAccess = {
    view: own,
    admin: false,
    links: new Set(record.link ? [record.link] : []),
  };
  // A run deletes its intermediate datasets after its export on completion was requested.
  const requestedAt = record.isOnCompletion ? undefined : record.createdAt;
  const omissions = new ArchiveOmissions({ ignoresErrors: record.ignoresErrors ?? false }, requestedAt);
  const format = record.format === 'bco.json' ? 'tar' : ARCHIVE_FORMATS[record.format];
  const wanted = { format, includeFiles, includeDeleted, includeHidden, omissions };
  const forReader = (view: AccountView) => ({
    ...wanted,
    mayRead: view.account === own.account ? undefined : histories.items.readableBy(reader, view),
  });
  const planned = async (place: ExportedPlace, plan: () => Promise<ExportArchive>): Promise<PlannedArchive> => {
    const preparing = openExportProgress(deps, own.account, place);
    preparing.report('preparing');
    const archive = await plan().finally(preparing.end);
    async function* open(signal: AbortSignal) {
      const { report, end } = openExportProgress(deps, own.account, place);
      try {
        yield* streamExportArchive(deps, place.view, archive, signal, report);
      } finally {
        end();
      }
    }
    const file = { path: '', size: computeArchiveLength(archive), open };
    return { file, ...(omissions.warning && { message: omissions.warning }) };
  };

  if (of === 'history') {
    const { view, record: history } = await histories.readableOrNotFound(reader, id);
    requireUnpurged(view, id);
    // The digest comes first, so that a change while the archive is planned makes the export outdated.
    const digest = view.account === own.account ? await computeHistoryDigest(datasets, view, history) : undefined;
    const archive = await planned({ view, history: id }, () =>
      planHistoryArchive(deps, view, history, forReader(view)),
    );
    const isWhole = includeFiles && !omissions.isLossy;
    return { ...archive, ...(digest && { digest }), ...(digest && isWhole && { isWhole }) };
  }
  if (of === 'invocation') {
    const view = (await findSharedInvocationHolder(deps, reader, id)) ?? own;
    const invocation = deps.invocations.get(view, id);
    requireUnpurged(view, invocation.record.history);
    if (!record.ignoresErrors) requireEnded(services, invocation, record);
    if (record.format !== 'bco.json') {
      return planned({ view, history: invocation.record.history }, () =>
        planInvocationArchive(deps, invocation, forReader(view)),
      );
    }
    const text = Buffer.from(JSON.stringify(buildBioComputeObject(invocation, { ...deps, site: deps.siteUrl() })));
    return { file: { path: '', size: text.length, open: () => Readable.from([text]) } };
  }
  const item = of === 'dataset' ? datasets.get(own, id) : deps.collections.get(own, id);
  const archive = await planItemArchive(deps, own, item, wanted);
  const isEmpty = item.kind === 'dataset' ? item.state !== 'deferred' : item.population.is !== 'ok';
  if (includeFiles && isEmpty && !archive.members.some((member) => 'dataset' in member)) {
    const cause = item.state === 'ok' ? 'no node provides its file' : `its state is "${item.state}"`;
    const reason = item.kind === 'dataset' && item.purged ? 'it was purged' : cause;
    throw exportErrors('no-data', { what: `The ${of} "${item.record.name}"`, reason });
  }
  return planned(
    { view: own, history: item.kind === 'collection' ? item.record.history : undefined },
    async () => archive,
  );
}

/** Throws until no job of a run can finish without the user. A paused job waits for the user. */
function requireEnded({ jobs }: ExportPlanDeps, invocation: ResolvedWorkflowInvocation, wanted: ExportRecord): void {
  const { view, record } = invocation;
  const unfinished = (awaited: string) => exportErrors('unfinished', { what: 'The workflow run', awaited });
  if (record.ended === undefined) throw unfinished(record.id);
  if (wanted.isOnCompletion && record.ended.state !== 'scheduled') {
    throw exportErrors('run-stopped', { state: record.ended.state === 'failed' ? 'failed' : 'was cancelled' });
  }
  // Each run of a batch has its own export, so listing all of the account's open jobs would take quadratic time.
  const own = getAllInvocationJobs(invocation);
  const isOpen = (id: string) => {
    const job = view.get('job', id);
    return job !== undefined && job.outcome === undefined && !job.cancelled;
  };
  const active = own.findLast((id) => isOpen(id) && jobs.local(id)?.state !== 'paused');
  if (active) throw unfinished(active);
  // Intermediate datasets are about to be deleted.
  if (record.tidy && hasPendingCompletionActions(record) && !own.some(isOpen)) throw unfinished(record.id);
}
