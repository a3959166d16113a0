/**
 * GA4GH Data Repository Service (DRS) 1.2: resolves a `drs_id` to a dataset's size, checksums and URL. As in Galaxy,
 * restricted datasets are not exposed, even to their owners.
 */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { GALAXY_HASH_ALGORITHM_NAMES } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { getKnownChecksums } from '../../data/datasets/checksums.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { findContainingLibrary } from '../../data/sharing/access.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';
import { GALAXY_VERSION } from '../../version.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { getRequestBaseUrl } from '../http/request-address.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { sendDatasetContent } from './display.js';

type DrsObject = components['schemas']['DrsObject'];
type Uses = 'histories' | 'datasets' | 'datatypes' | 'checksums' | 'options' | 'toolbox' | 'clock' | 'accounts';

/** How long a DRS request waits for a checksum before telling the client to retry. */
const CHECKSUM_WAIT_MS = 10_000;
const RETRY_SECONDS = 30;
/** Galaxy's error code for "accepted, retry later". */
const RETRY_LATER_CODE = 202_001;

export const drsRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { options } = deps;

  app.get('/ga4gh/drs/v1/service-info', reads(), async (request) => {
    const url = getRequestBaseUrl(request, options.publicUrl);
    const { hostname } = new URL(url);
    // Use reverse domain name notation, unless the host is an IP address.
    const organization = /^[\d.]+$|:/.test(hostname) ? hostname : hostname.split('.').reverse().join('.');
    return {
      id: `${organization}.drs`,
      name: 'Galaxy DRS API',
      description: "Serves this Galaxy's datasets through the GA4GH Data Repository Service",
      organization: { name: organization, url },
      type: { group: 'org.ga4gh', artifact: 'drs', version: '1.2.0' },
      version: `${GALAXY_VERSION.major}.${GALAXY_VERSION.minor}`,
    };
  });

  // The DRS specification also defines POST, for sending a passport. Both methods use Galaxy's own authentication.
  const method = ['GET', 'POST'];
  app.route({
    method,
    url: '/ga4gh/drs/v1/objects/:id',
    ...reads(),
    handler: (request, reply) => show(deps, request, reply),
  });
  app.route({
    method,
    url: '/ga4gh/drs/v1/objects/:id/access/:access',
    ...reads({ ids: { access: null } }),
    handler: async (request) => {
      const { access } = request.params as { access: string };
      // There are no access ids, because every DRS object includes its download URL.
      throw apiErrors('no-such', { what: 'access', id: access });
    },
  });

  app.route({
    method: ['GET', 'HEAD'],
    url: '/api/drs_download/:id',
    ...reads(),
    handler: async (request, reply) =>
      sendDatasetContent(deps, request, reply, (await resolveObject(deps, request)).facts.id),
  });
};

/**
 * Resolves the DRS object id in the request path to a dataset.
 * @throws `datasets/not-found`, `datasets/not-accessible`
 */
async function resolveObject(
  { histories, datasets }: Pick<ApiDeps, 'histories' | 'datasets'>,
  request: FastifyRequest,
): Promise<{ id: string; view: AccountView; facts: ComputedDatasetState }> {
  const { id } = request.params as { id: string };
  const [, kind, dataset] = /^(hda|ldda)-(.*)$/.exec(id) ?? [];
  if (kind === undefined) {
    throw apiErrors('bad-parameter', { parameter: 'object_id', reason: 'must be hda-ID or ldda-ID' });
  }
  const wanted = parseRequestInput(entityId, dataset);
  const view = datasets.held(await histories.holderOf(request.caller, wanted), wanted);
  const facts = datasets.get(view, wanted);
  // The prefix must match the dataset's location: `ldda` for a library, `hda` for a history.
  if ((findContainingLibrary(view, facts.record.history) !== undefined) !== (kind === 'ldda')) {
    throw datasetErrors('not-found', { id });
  }
  return { id, view, facts };
}

async function show(deps: Pick<ApiDeps, Uses>, request: FastifyRequest, reply: FastifyReply) {
  const { id, view, facts } = await resolveObject(deps, request);
  const { record, purged, size } = facts;
  if (getRequiredRoles(view, record).length > 0) throw apiErrors('no-such', { what: 'public dataset', id });
  if (purged) throw datasetErrors('purged', { name: record.name });
  let known = getKnownChecksums(facts).filter(({ path }) => path === undefined);
  if (known.length === 0) {
    const { state, result } = await deps.checksums.ask(view, facts, { algorithm: 'md5' }, CHECKSUM_WAIT_MS);
    if (state === 'STARTED') {
      reply.code(202).header('retry-after', String(RETRY_SECONDS));
      return {
        err_msg: 'The checksum of this object is being computed. Try again in a moment.',
        err_code: RETRY_LATER_CODE,
      };
    }
    known = [{ algorithm: 'md5', value: result }];
  }
  const url = getRequestBaseUrl(request, deps.options.publicUrl);
  return {
    id,
    name: record.name,
    self_uri: `drs://${new URL(url).host}/${id}`,
    size,
    created_time: new Date(record.createdAt).toISOString(),
    updated_time: new Date(facts.updatedAt).toISOString(),
    mime_type: deps.datatypes.get(facts.extension)?.mimetype ?? 'application/octet-stream',
    checksums: known.map(({ algorithm, value }) => ({ type: GALAXY_HASH_ALGORITHM_NAMES[algorithm], checksum: value })),
    // Galaxy sends unset fields as null, and the GA4GH's client reads `access_id` without checking that it exists.
    access_methods: [{ type: 'https', access_id: null, access_url: { url: `${url}/api/drs_download/${id}` } }],
  } satisfies DrsObject;
}
