/**
 * Datasets by the Data Repository Service of the GA4GH (version 1.2): with its `drs_id`, any program that speaks it finds
 * a dataset's size, checksums and address. As in Galaxy, none that is restricted is described so, not even to its owner.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { HASH_NAMES } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { checksumsOf } from '../../data/datasets/checksums.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { DatasetFacts } from '../../data/datasets/facts.js';
import { libraryAround } from '../../data/sharing/access.js';
import { GALAXY_VERSION } from '../../version.js';
import type { ApiDeps, Routes } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requestAddress } from '../http/request-address.js';
import { entityId, parse } from '../http/validation.js';
import { display } from './display.js';

type DrsObject = components['schemas']['DrsObject'];
type Uses = 'histories' | 'datasets' | 'datatypes' | 'checksums' | 'options';

/** Who asks for a large dataset comes again. */
const CHECKSUM_WAIT_MS = 10_000;
const RETRY_SECONDS = 30;
/** Galaxy's code for "accepted, ask again". */
const LATER = 202_001;

export const drsRoutes: Routes<Uses> = (app, deps) => {
  const { options } = deps;

  app.get('/ga4gh/drs/v1/service-info', async (request) => {
    const url = requestAddress(request, options.publicUrl);
    const { hostname } = new URL(url);
    // As a package is named: the host from its end on.
    const organization = /^[\d.]+$|:/.test(hostname) ? hostname : hostname.split('.').reverse().join('.');
    return {
      id: `${organization}.drs`,
      name: 'Galaxy DRS API',
      description: 'Datasets of this Galaxy by the Data Repository Service of the GA4GH',
      organization: { name: organization, url },
      type: { group: 'org.ga4gh', artifact: 'drs', version: '1.2.0' },
      version: `${GALAXY_VERSION.major}.${GALAXY_VERSION.minor}`,
    };
  });

  // The specification has both: a passport travels in the body of a POST. Who calls is known by Galaxy's own means.
  const method = ['GET', 'POST'];
  app.route({ method, url: '/ga4gh/drs/v1/objects/:id', handler: (request, reply) => show(deps, request, reply) });
  app.route({
    method,
    url: '/ga4gh/drs/v1/objects/:id/access/:access',
    handler: async (request) => {
      const { access } = request.params as { access: string };
      // Each object says its address itself.
      throw apiErrors('no-such', { what: 'access', id: access });
    },
  });

  app.route({
    method: ['GET', 'HEAD'],
    url: '/api/drs_download/:id',
    handler: async (request, reply) => display(deps, request, reply, (await named(deps, request)).facts.id),
  });
};

/** Errors: `datasets/not-found`, `datasets/not-accessible`. */
async function named(
  { histories, datasets }: Pick<ApiDeps, 'histories' | 'datasets'>,
  request: FastifyRequest,
): Promise<{ id: string; view: AccountView; facts: DatasetFacts }> {
  const { id } = request.params as { id: string };
  const [, kind, dataset] = /^(hda|ldda)-(.*)$/.exec(id) ?? [];
  if (kind === undefined) {
    throw apiErrors('bad-parameter', { parameter: 'object_id', reason: 'must be hda-ID or ldda-ID' });
  }
  const wanted = parse(entityId, dataset);
  const view = datasets.held(await histories.holderOf(request.caller, wanted), wanted);
  const facts = datasets.get(view, wanted);
  // An id of a library is no id of a history, even where the two read alike.
  if ((libraryAround(view, facts.record.history) !== undefined) !== (kind === 'ldda')) {
    throw datasetErrors('not-found', { id });
  }
  return { id, view, facts };
}

async function show(deps: Pick<ApiDeps, Uses>, request: FastifyRequest, reply: FastifyReply) {
  const { id, view, facts } = await named(deps, request);
  const { record, purged, size } = facts;
  if (record.access?.length) throw apiErrors('no-such', { what: 'public dataset', id });
  if (purged) throw datasetErrors('purged', { name: record.name });
  let known = checksumsOf(facts).filter(({ path }) => path === undefined);
  if (known.length === 0) {
    const { state, result } = await deps.checksums.ask(view, facts, { algorithm: 'md5' }, CHECKSUM_WAIT_MS);
    if (state === 'STARTED') {
      reply.code(202).header('retry-after', String(RETRY_SECONDS));
      return { err_msg: 'The checksum of this object is being worked out. Ask again in a moment.', err_code: LATER };
    }
    known = [{ algorithm: 'md5', value: result }];
  }
  const url = requestAddress(request, deps.options.publicUrl);
  return {
    id,
    name: record.name,
    self_uri: `drs://${new URL(url).host}/${id}`,
    size,
    created_time: new Date(record.createdAt).toISOString(),
    updated_time: new Date(facts.updatedAt).toISOString(),
    mime_type: deps.datatypes.get(facts.extension)?.mimetype ?? 'application/octet-stream',
    checksums: known.map(({ algorithm, value }) => ({ type: HASH_NAMES[algorithm], checksum: value })),
    access_methods: [{ type: 'https', access_url: { url: `${url}/api/drs_download/${id}` } }],
  } satisfies DrsObject;
}
