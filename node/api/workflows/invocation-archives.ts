/**
 * Exports invocations as archives with their data, as RO-Crates or as BioCompute Objects, and imports such archives.
 */

import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { type FilteredHistoryExportOptions, planArchiveMembers } from '../../data/model-store/export.js';
import type { ArchiveExportRequest, InvocationExportFormat } from '../../data/model-store/exports.js';
import { RoCrateBuilder } from '../../data/model-store/ro-crate.js';
import type { ReadPermissionCheck } from '../../data/provenance/lineage.js';
import type { UserRequestingDataAccess } from '../../data/sharing/access.js';
import { markAsForeign } from '../../workflows/authorship.js';
import { applySourceInstitution, markSourceInstitution } from '../../workflows/default-sources.js';
import { buildInvocationExportData, buildWorkflowArchiveMembers } from '../../workflows/invocations/archive.js';
import { addInvocationToRoCrate } from '../../workflows/invocations/crate.js';
import { hasOverlongReplacement } from '../../workflows/invocations/import.js';
import type { ResolvedWorkflowInvocation } from '../../workflows/invocations/progress.js';
import { formatContentDisposition } from '../datasets/display.js';
import { acceptWriteStore } from '../exports/export-requests.js';
import { prepareDownload, selectInvocationItems } from '../histories/prepared-downloads.js';
import {
  ARCHIVE_FORMATS,
  type ArchivePlanDeps,
  type ArchivePlanOptions,
  archiveExportOptionsSchema,
  buildRoCrateRoot,
  createRoCrateDatasetDescriber,
  type ExportArchive,
  sendModelStore,
  toExportOptions,
  toPreparedDownload,
} from '../histories/store-download.js';
import {
  type HistoryImportDepKeys,
  loadModelStoreFromBody,
  modelStoreImportRequestSchema,
} from '../histories/store-source.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { buildBioComputeObject } from '../serializers/biocompute.js';
import { serializeInvocationDetails, serializeInvocationSummary } from '../serializers/invocation.js';
import { loadReadableInvocation } from './invocation-links.js';

export type InvocationArchiveDepKeys =
  | ('invocations' | 'histories' | 'datasets' | 'collections' | 'datatypes')
  | ('toolbox' | 'clock' | 'siteUrl' | 'options')
  | 'fileSourceCatalog';

const FORMATS = { ...ARCHIVE_FORMATS, 'bco.json': 'bco.json' } as const satisfies Record<
  string,
  InvocationExportFormat
>;

const body = archiveExportOptionsSchema.extend({
  model_store_format: z.enum(['tgz', 'tar.gz', 'tar', 'rocrate.zip', 'bco.json']).nullish(),
});

const fromStoreBody = modelStoreImportRequestSchema.extend({
  history_id: entityId,
  view: z.enum(['collection', 'element']).nullish(),
  step_details: booleanParam.nullish(),
});

export const invocationArchiveRoutes: ApiRouteRegistrar<
  InvocationArchiveDepKeys | HistoryImportDepKeys | 'workflows' | 'archiveExports'
> = (app, deps) => {
  const { invocations, histories, workflows } = deps;

  app.post('/api/invocations/from_store', async (request, reply) => {
    const caller = requireSignedInUser(request);
    const input = parseRequestInput(fromStoreBody, request.body);
    const history = await histories.target(caller.view, input.history_id);
    const store = await loadModelStoreFromBody(deps, reply, caller.account, input);
    const institution = await deps.fileSourceCatalog.places?.findImporterInstitution(caller.account);
    const imported = await invocations.importStore(caller.account, history.id, store, {
      node: deps.identity.peerId,
      discarded: input.discarded_data ?? undefined,
      keep: (view, archived) => {
        const definition = applySourceInstitution(archived, institution);
        return workflows.kept(view, workflows.findVersion(view, definition) ? definition : markAsForeign(definition));
      },
    });
    if (store.invocations.some(hasOverlongReplacement)) request.caller.markIncomplete?.('limit');
    return imported.map(({ id }) => {
      const invocation = invocations.get(caller.view, id);
      return input.view === 'element' || input.step_details
        ? serializeInvocationDetails(invocation, deps.jobs, { withJobs: input.step_details ?? false })
        : serializeInvocationSummary(invocation, deps.jobs);
    });
  });

  app.post('/api/invocations/:invocation/prepare_store_download', async (request) => {
    const id = entityIdParam(request.params, 'invocation');
    const shared = await findSharedInvocationHolder(deps, request.caller, id);
    const { view, record } = invocations.get(shared ?? requireSignedInUser(request).view, id);
    const reader = { ...request.caller, admin: false };
    const mayRead = view.account === reader.account ? undefined : histories.items.readableBy(reader, view);
    const input = parseRequestInput(body, request.body ?? {});
    const format = FORMATS[input.model_store_format ?? 'tar.gz'];
    const wanted = { of: 'invocation', invocation: record.id, format, ...toExportOptions(input) } as const;
    const name = await prepareDownload(deps, { view, mayRead }, wanted);
    if (mayRead === undefined)
      deps.archiveExports.downloads.add(view.account, { id: name, item: record.id, createdAt: deps.clock.now() });
    return toPreparedDownload(name);
  });

  app.get(
    '/api/invocations/:invocation/biocompute/download',
    reads({ historyUse: 'progress' }),
    async (request, reply) => sendBioComputeObject(deps, reply, await loadReadableInvocation(deps, request)),
  );

  app.post('/api/invocations/:invocation/write_store', async (request) => {
    const { view: own } = requireSignedInUser(request);
    const item = entityIdParam(request.params, 'invocation');
    const { view } = invocations.get((await findSharedInvocationHolder(deps, request.caller, item)) ?? own, item);
    return acceptWriteStore(deps, request, view, { of: 'invocation', item });
  });
};

/** Returns what the caller sees of the account that shares an invocation by link. Administrators need the link too. */
export async function findSharedInvocationHolder(
  { histories }: Pick<ApiDeps, 'histories'>,
  caller: UserRequestingDataAccess,
  id: string,
): Promise<AccountView | undefined> {
  return caller.links && histories.items.invocationHolder({ ...caller, admin: false }, id);
}

function sendBioComputeObject(
  deps: Pick<ApiDeps, 'toolbox' | 'datatypes' | 'siteUrl'>,
  reply: FastifyReply,
  invocation: ResolvedWorkflowInvocation,
): FastifyReply {
  return reply
    .type('application/json')
    .header('content-disposition', formatContentDisposition(`${invocation.definition.name}.bco.json`))
    .send(buildBioComputeObject(invocation, { ...deps, site: deps.siteUrl() }));
}

/**
 * Sends an invocation export in the requested format. `mayRead` is given if it is for a user other than the owner.
 * @throws `invocations/not-found`
 */
export async function sendInvocationExport(
  deps: Pick<ApiDeps, InvocationArchiveDepKeys>,
  reply: FastifyReply,
  view: AccountView,
  wanted: ArchiveExportRequest & { of: 'invocation' } & FilteredHistoryExportOptions,
  mayRead?: ReadPermissionCheck,
): Promise<unknown> {
  const invocation = deps.invocations.get(view, wanted.invocation);
  const { format } = wanted;
  if (format === 'bco.json') return sendBioComputeObject(deps, reply, invocation);
  return sendModelStore(deps, reply, { view, history: invocation.record.history }, () =>
    planInvocationArchive(deps, invocation, { ...wanted, format, mayRead }),
  );
}

export async function planInvocationArchive(
  deps: ArchivePlanDeps & Pick<ApiDeps, 'histories' | 'collections' | 'toolbox' | 'options'>,
  invocation: ResolvedWorkflowInvocation,
  wanted: ArchivePlanOptions,
): Promise<ExportArchive> {
  const { histories, datasets, toolbox } = deps;
  const { view, definition, record } = invocation;
  const { format } = wanted;
  const { items, isWanted } = selectInvocationItems(deps, invocation, wanted);
  const places = deps.fileSourceCatalog.places;
  const options = { ...wanted, places, isWanted };
  const history = histories.own(view, record.history);
  const yielder = new EventLoopYielder('planning an archive');
  const facts = (id: string) => datasets.get(view, id);
  const dataMembers = await planArchiveMembers(
    datasets,
    view,
    history,
    items,
    facts,
    options,
    await yielder.run(buildInvocationExportData(invocation)),
  );
  const marked = await markSourceInstitution(places, definition, view.account);
  const [workflow, ...otherFormats] = buildWorkflowArchiveMembers({ ...invocation, definition: marked });
  const members = [...dataMembers, ...otherFormats];
  if (format !== 'zip') return { name: definition.name, format, members: [...members, workflow] };
  const { license } = definition.rest;
  const root = buildRoCrateRoot(deps, view, {
    name: `Run of ${definition.name}`,
    description:
      definition.annotation || `A run of the Galaxy workflow "${definition.name}", with its inputs and outputs`,
    license: typeof license === 'string' ? license : undefined,
  });
  const crate = new RoCrateBuilder(root);
  await yielder.run(crate.addFiles(members, createRoCrateDatasetDescriber(deps, view)));
  await yielder.run(addInvocationToRoCrate(crate, invocation, { workflow, toolbox }));
  return { name: definition.name, format, members: [await yielder.run(crate.member()), workflow, ...members] };
}
