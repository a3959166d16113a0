/** Routes for user-defined genome builds, behind the "Manage Custom Builds" page: /api/users/{id}/custom_builds. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { CustomGenomeBuildRecord } from '../../../protocol/account/records.js';
import { listCustomBuilds } from '../../data/datasets/genome-builds.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { requireSelfOrAdmin, requireSelfOrInstitutionAdmin } from './users.js';

type CustomBuild = components['schemas']['CustomBuildModel'];

const buildParams = z.object({ key: z.string().trim().min(1).max(255) });
const buildBody = z.object({
  name: z.string().trim().min(1).max(1024),
  'len|type': z.enum(['file', 'fasta', 'text']),
  'len|value': z.string().min(1),
});

export const customGenomeBuildRoutes: ApiRouteRegistrar<'accounts' | 'histories' | 'datasets' | 'genomeBuilds'> = (
  parent,
  deps,
) => {
  const app = withRules(parent, { administration: true, ids: { key: null } });
  const { accounts, histories, datasets, genomeBuilds } = deps;
  const owner = async (request: FastifyRequest) =>
    accounts.servedViewOf(await requireSelfOrInstitutionAdmin(request, accounts));

  app.get('/api/users/:id/custom_builds', reads({ revealsUser: true }), async (request) =>
    listCustomBuilds(await accounts.servedViewOf(requireSelfOrAdmin(request))).map(customBuild),
  );

  app.put('/api/users/:id/custom_builds/:key', rules({ revealsUser: false }), async (request, reply) => {
    const view = await owner(request);
    const { key } = parseRequestInput(buildParams, request.params);
    const { name, 'len|type': type, 'len|value': value } = parseRequestInput(buildBody, request.body);
    const source = type === 'fasta' ? { fasta: parseRequestInput(entityId, value) } : { text: value };
    // Reports a dataset that the caller may not read as such, instead of as missing.
    if (source.fasta !== undefined) await histories.holderOf(request.caller, source.fasta);
    await genomeBuilds.add(view, { key, name }, source);
    return reply.code(204).send();
  });

  app.delete('/api/users/:id/custom_builds/:key', rules({ revealsUser: false }), async (request) => {
    const { account } = await owner(request);
    const { key } = parseRequestInput(buildParams, request.params);
    await genomeBuilds.remove(account, key);
    return { message: `Deleted ${key}.` };
  });

  // Lists the history's FASTA datasets from which a custom build can be created.
  app.get('/api/histories/:id/custom_builds_metadata', reads({ administration: false }), async (request) => {
    const { view, record } = await histories.readable(request.caller, entityIdParam(request.params));
    const fasta = (await datasets.allItems(view, record.id))
      .filter((one) => one.kind === 'dataset' && one.extension === 'fasta' && !one.deleted && one.state === 'ok')
      .sort((a, b) => b.hid - a.hid)
      .map(({ id, hid, record: { name } }) => ({ label: `${hid}: ${name}`, value: id }));
    return { installed_builds: [], fasta_hdas: fasta };
  });
};

function customBuild({ key, name, lengths, chromosomes, fasta }: CustomGenomeBuildRecord): CustomBuild {
  return { id: key, name, len: lengths.blob, count: String(chromosomes), ...(fasta ? { fasta } : {}) };
}
