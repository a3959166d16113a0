/**
 * Routes that send a dataset to an external genome browser. A viewer has no session, so it gets a link that opens the
 * one dataset and its index for a limited time. The user's own access is checked again on every read.
 */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { formatViewerLinkPath, VIEWER_LINK_ROUTE } from '../../../protocol/wire/viewer-links.js';
import type { ViewerGrant } from '../../accounts/auth/viewer-links.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { findMetadataField, getIndexProblem } from '../../data/datasets/stored-index.js';
import { getSharingLinkKey } from '../../data/sharing/access.js';
import {
  DISPLAY_APPLICATIONS,
  type DisplayedFile,
  findDisplayApplications,
  formatViewerUrl,
  getDisplayedSuffix,
} from '../../formats/datatypes/display-applications.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { type InterstitialPage, renderInterstitialPage } from '../http/entry-page.js';
import { apiErrors, toGalaxyErrorResponse } from '../http/errors.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import { getRequestBaseUrl } from '../http/request-address.js';
import { requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { findOrStartConversion } from './converted.js';
import { createDisconnectSignal, sendFileOrRange } from './display.js';

type Schemas = components['schemas'];
type Uses = 'histories' | 'datasets' | 'datatypes' | 'toolbox' | 'jobs' | 'accounts' | 'options' | 'clock';

const linkRequest = z.object({ dataset_id: entityId, app_name: z.string().max(100), link_name: z.string().max(100) });
const reloadRequest = z.object({ ids: z.array(z.string().max(100)).max(1000).nullish() });

const POLL_SECONDS = 2;
/** How long a failed conversion is reported instead of repeated, so that polling does not start job after job. */
const FAILURE_REPORTED_MS = 5 * 60_000;
const PREPARING = 'The dataset is being converted or indexed for the viewer.';

export const displayApplicationRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { datasets, histories } = deps;

  app.get(
    '/api/display_applications',
    reads(),
    async (): Promise<Schemas['DisplayApplication'][]> =>
      DISPLAY_APPLICATIONS.map(({ id, viewer }) => ({
        id,
        name: viewer.label,
        version: '1.0.0',
        filename_: '',
        links: [{ name: viewer.text }],
      })),
  );

  app.post('/api/display_applications/reload', async (request): Promise<Schemas['ReloadFeedback']> => {
    requireAdmin(request);
    const known = DISPLAY_APPLICATIONS.map(({ id }) => id);
    const { ids } = parseRequestInput(reloadRequest, request.body);
    const wanted = ids?.length ? ids : known;
    return {
      message: 'Display applications are built into the node, so they are always up to date.',
      reloaded: wanted.filter((id) => known.includes(id)),
      failed: wanted.filter((id) => !known.includes(id)),
    };
  });

  app.post(
    '/api/display_applications/create_link',
    UNCOMPRESSED,
    async (request): Promise<Schemas['CreateLinkFeedback']> => {
      const resource = (await createLink(deps, request, request.body)) ?? null;
      return {
        resource,
        refresh: !resource,
        messages: resource ? null : [[PREPARING, 'info']],
        preparable_steps: null,
      };
    },
  );

  const openViewer = async (request: FastifyRequest, reply: FastifyReply) => {
    reply.header('cache-control', 'no-store');
    const link = { url: toSafeRedirectPath(request.url), text: 'Open the viewer' };
    const show = (page: InterstitialPage) =>
      reply.type('text/html; charset=utf-8').header('x-frame-options', 'SAMEORIGIN').send(renderInterstitialPage(page));
    // Another website must not be able to send the user's data to a viewer by linking to this page.
    if (['cross-site', 'same-site'].includes(String(request.headers['sec-fetch-site']))) {
      return show({
        title: 'Send a dataset to a viewer?',
        text: ['Another website has asked to open one of your datasets in an external viewer.'],
        link,
      });
    }
    try {
      const url = await createLink(deps, request, request.params);
      return url
        ? reply.redirect(url)
        : show({ title: 'Preparing the dataset', text: [PREPARING], link, retrySeconds: POLL_SECONDS });
    } catch (error) {
      if (!isPageLoad(request) || !isDomainError(error) || error.kind === 'moved') throw error;
      reply.code(toGalaxyErrorResponse(error).status);
      return show({
        title: 'The viewer cannot be opened',
        text: [describeError(error)],
        link: { url: '/', text: 'Back to Galaxy' },
      });
    }
  };
  // The second is the address of the client's own page, which would open the viewer for any site that links to it.
  for (const prefix of ['/display_application', '/display_applications']) {
    const rules = reads({ ...UNCOMPRESSED, ids: { app_name: null, link_name: null } });
    app.get(`${prefix}/:dataset_id/:app_name/:link_name`, rules, openViewer);
  }

  app.route({
    method: ['GET', 'HEAD', 'OPTIONS'],
    url: VIEWER_LINK_ROUTE,
    ...reads({ ids: { account: null, token: null, file: null } }),
    handler: async (request, reply) => {
      // Viewers that run in a web page need CORS. This route ignores cookies, so every origin may read it.
      reply.headers({
        'access-control-allow-origin': '*',
        'access-control-allow-headers': 'range, if-range',
        'access-control-expose-headers': 'content-range, accept-ranges, etag',
      });
      if (request.method === 'OPTIONS') return reply.code(204).send();
      const grant = request.caller.viewerGrant;
      const { file: name } = request.params as { file: string };
      const file =
        grant && Object.entries(grant.files).find(([suffix]) => name === formatFileName(grant.dataset, suffix))?.[1];
      if (!grant || !file) throw apiErrors('no-such', { what: 'file', id: name });
      const view = datasets.held(await histories.holderOf(request.caller, grant.dataset), grant.dataset);
      if (isDeleted(view, datasets.get(view, grant.dataset))) throw apiErrors('bad-viewer-link');
      const signal = createDisconnectSignal(reply);
      const open = await datasets.open(view, file.id, { ...(file.index ? { file: file.index } : {}), signal });
      return sendFileOrRange(request, reply, open, 'application/octet-stream');
    },
  });
};

/** Returns the URL that opens the viewer, or undefined while the dataset is being converted or indexed. */
async function createLink(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  input: unknown,
): Promise<string | undefined> {
  const { datasets, histories, datatypes } = deps;
  const caller = requireSignedInUser(request);
  const { dataset_id: id, app_name: appName, link_name: linkName } = parseRequestInput(linkRequest, input);
  const view = datasets.held(await histories.holderOf({ ...caller, admin: false }, id), id);
  const facts = datasets.get(view, id);
  const application = findDisplayApplications(datatypes.get(facts.extension), facts.genomeBuild).find(
    (one) => one.id === appName && one.viewer.link === linkName,
  );
  if (application === undefined) {
    throw notDisplayable('the viewer does not support its datatype or genome build', "Check the dataset's attributes.");
  }
  if (facts.state !== 'ok' || isDeleted(view, facts)) throw notDisplayable('it is deleted or has no finished content');
  if (caller.actingAdmin) throw notDisplayable('the link would outlast your impersonation of this user');
  if (application.viewer.isRemote && histories.items.isLocalOnly(view.account)) {
    throw notDisplayable('data of a local-only account must stay at its institution', 'Use IGV instead.');
  }
  const files: ViewerGrant['files'] = {};
  for (const file of application.files) {
    const source = await prepareFile(deps, request, view, facts, file);
    if (source === undefined) return undefined;
    files[getDisplayedSuffix(file, source.index)] = source;
  }
  const link = getSharingLinkKey(view.get('history', facts.record.history) ?? {});
  const token = deps.accounts.viewerLinks.issue(caller.view, {
    dataset: id,
    files,
    ...(caller.links?.has(link) ? { link } : {}),
  });
  const path = formatViewerLinkPath(caller.account, token, formatFileName(id, application.files[0]?.suffix ?? ''));
  const url = getRequestBaseUrl(request, deps.options.publicUrl) + path;
  return formatViewerUrl(
    application,
    url,
    { name: facts.record.name, genomeBuild: facts.genomeBuild },
    Object.keys(files),
  );
}

/** Returns the dataset that holds the file, with the name of its index, or undefined while it is being created. */
async function prepareFile(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  view: AccountView,
  facts: ComputedDatasetState,
  { datatype = facts.extension, index }: DisplayedFile,
): Promise<ViewerGrant['files'][string] | undefined> {
  const failedSince = deps.clock.now() - FAILURE_REPORTED_MS;
  const source =
    datatype === facts.extension
      ? facts
      : await findOrStartConversion(deps, request, view, facts, datatype, failedSince).catch((error: unknown) => {
          if (!isDomainError(error, 'api/not-owner')) throw error;
          throw notDisplayable('it must be converted, which only its owner can do', 'Copy it into your history first.');
        });
  if (['new', 'queued', 'running'].includes(source.state)) return undefined;
  if (source.state !== 'ok')
    throw notDisplayable(`its conversion to ${datatype} has the state "${source.state}"`, source.info);
  const { id } = source;
  if (index === undefined) return { id };
  if (request.caller?.account === view.account && !(await deps.datasets.ensureIndex(view, id))) return undefined;
  await deps.datasets.assertIndexFit(view, id);
  const indexed = deps.datasets.get(view, id);
  const stored = findMetadataField(indexed.content, index);
  if (stored === undefined)
    throw notDisplayable(
      'it has no index',
      getIndexProblem(indexed) ?? 'Copy it into your history, and display the copy.',
    );
  return { id, index: stored.path };
}

/** The name is unique, because some viewers cache index files by name. */
function formatFileName(dataset: string, suffix: string): string {
  return `galaxy_${dataset}.${suffix}`;
}

function isDeleted(view: AccountView, { deleted, record }: ComputedDatasetState): boolean {
  return deleted || Boolean(view.get('history', record.history)?.deleted);
}

function notDisplayable(reason: string, advice = '') {
  return apiErrors('not-displayable', { reason, advice });
}
