/**
 * Routes for the file sources that users add themselves: /api/file_source_templates and /api/file_source_instances.
 * Only their owner has access, and no route returns a secret.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { UserSourceDetails, UserSourceRecord } from '../../../protocol/account/kinds/file-source.js';
import { USER_SOURCE_SCHEME } from '../../data/file-sources/file-sources.js';
import { listUserSources } from '../../data/file-sources/own/source-resolver.js';
import { mayStayEmpty } from '../../data/file-sources/own/template-fields.js';
import {
  requireUserSource,
  type TemplateForm,
  type UserSourceChange,
  type UserSourceFault,
} from '../../data/file-sources/own/user-sources.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

type Schemas = components['schemas'];

const PATH = '/api/file_source_instances';

const fieldName = z.string().max(200);
const name = z.string().trim().min(1).max(200);
const description = z.string().max(1000).nullish();
/** Galaxy's form sends null for a field that was left empty. */
const variables = z
  .record(fieldName, z.union([z.string(), z.boolean(), z.number()]).nullable())
  .transform((given) =>
    Object.fromEntries(Object.entries(given).flatMap(([key, value]) => (value === null ? [] : [[key, value]]))),
  );
const secret = z
  .string()
  .nullable()
  .transform((value) => value ?? '');
const secrets = z.record(fieldName, secret);
const version = z.number().int().nonnegative();

const createBody = z
  .object({
    name,
    description,
    template_id: fieldName,
    template_version: version,
    variables,
    secrets,
    uuid: z.null('is only for OAuth2 templates, which this server does not offer').optional(),
  })
  .transform(({ template_id, template_version, ...given }) => ({
    ...given,
    description: given.description ?? null,
    templateId: template_id,
    templateVersion: template_version,
  }));
/** Galaxy's three kinds of change, which are a new secret, an upgrade and an update, have no conflicting fields. */
const changeBody = z
  .object({
    secret_name: fieldName.optional(),
    secret_value: secret.optional(),
    template_version: version.optional(),
    variables: variables.nullish(),
    secrets: secrets.optional(),
    name: name.nullish(),
    description,
    hidden: z.boolean().nullish(),
    active: z.boolean().nullish(),
  })
  .refine((body) => (body.secret_name === undefined) === (body.secret_value === undefined), {
    message: 'secret_name and secret_value must be given together',
  });

export const userSourceRoutes: ApiRouteRegistrar<'userSources'> = (parent, deps) => {
  const app = withRules(parent, { ids: { uuid: null } });
  const { userSources } = deps;
  /** The two lists are empty for a caller without an account. */
  const findOwner = (request: FastifyRequest) =>
    request.caller.view && request.caller.via !== 'visitor' ? requireSignedInUser(request) : undefined;
  const serialize = (account: string, record: UserSourceRecord): Schemas['UserFileSourceModel'] => {
    const { form, variables } = userSources.describe(account, record);
    return {
      uuid: record.uuid,
      uri_root: USER_SOURCE_SCHEME + record.uuid,
      name: record.name,
      description: record.description,
      // The client's list looks only at `hidden`.
      hidden: record.hidden || record.purged,
      active: record.active && !record.purged,
      purged: record.purged,
      type: record.type,
      template_id: form.id,
      template_version: record.templateVersion,
      variables,
      secrets: record.secretNames,
    };
  };

  app.get('/api/file_source_templates', reads(), async (request) => {
    const owner = findOwner(request);
    return owner ? userSources.listForms(owner).map(serializeForm) : [];
  });

  app.get(PATH, reads(), async (request) => {
    const owner = findOwner(request);
    return owner ? listUserSources(owner.view).map((record) => serialize(owner.account, record)) : [];
  });

  app.post(PATH, async (request) => {
    const owner = requireSignedInUser(request);
    return serialize(owner.account, await userSources.create(owner, parseRequestInput(createBody, request.body)));
  });

  app.post(`${PATH}/test`, async (request) => {
    const owner = requireSignedInUser(request);
    return serializeStatus(await userSources.testNew(owner, parseRequestInput(createBody, request.body)));
  });

  app.get(`${PATH}/:uuid`, reads(), async (request) => {
    const { owner, record } = requireOwnSource(request);
    return serialize(owner.account, record);
  });

  app.put(`${PATH}/:uuid`, async (request) => {
    const { owner, record } = requireOwnSource(request);
    const body = parseRequestInput(changeBody, request.body);
    // This is the client's "Remove instance". The client can neither show a hidden source again nor delete its secrets.
    if (request.caller.via === 'session' && body.hidden && Object.keys(body).length === 1)
      return serialize(owner.account, await userSources.purge(owner, record.uuid));
    return serialize(owner.account, await userSources.update(owner, record.uuid, toChange(body), toDetails(body)));
  });

  app.delete(`${PATH}/:uuid`, async (request, reply) => {
    const { owner, record } = requireOwnSource(request);
    await userSources.purge(owner, record.uuid);
    return reply.code(204).send();
  });

  app.get(`${PATH}/:uuid/test`, reads(), async (request) => {
    const { owner, record } = requireOwnSource(request);
    return serializeStatus(await userSources.testChange(owner, record.uuid, {}));
  });

  app.post(`${PATH}/:uuid/test`, async (request) => {
    const { owner, record } = requireOwnSource(request);
    const change = toChange(parseRequestInput(changeBody, request.body));
    return serializeStatus(await userSources.testChange(owner, record.uuid, change));
  });
};

/** Returns the caller and the source in the path, so that another user's is rejected before the body is read. */
function requireOwnSource(request: FastifyRequest) {
  const owner = requireSignedInUser(request);
  const { uuid } = parseRequestInput(z.object({ uuid: z.string().max(100) }), request.params);
  return { owner, record: requireUserSource(owner.view, uuid.toLowerCase()) };
}

function toChange(body: z.output<typeof changeBody>): UserSourceChange {
  const single = body.secret_name !== undefined && { [body.secret_name]: body.secret_value ?? '' };
  return {
    templateVersion: body.template_version,
    variables: body.variables ?? undefined,
    secrets: { ...body.secrets, ...single },
  };
}

function toDetails({ name, description, hidden, active }: z.output<typeof changeBody>): Partial<UserSourceDetails> {
  return {
    ...(name != null && { name }),
    ...(description != null && { description }),
    ...(hidden != null && { hidden }),
    ...(active != null && { active, hidden: !active }),
  };
}

function serializeForm({ name, description, variables, secrets, ...form }: TemplateForm) {
  return {
    ...form,
    name: name ?? form.id,
    description: description ?? null,
    variables: variables.map((field) => (mayStayEmpty(field) ? { ...field, optional: true } : field)),
    secrets: secrets.map(({ default: fallback, ...field }) =>
      fallback == null ? field : { ...field, optional: true },
    ),
  };
}

function serializeStatus(fault: UserSourceFault | undefined): Schemas['PluginStatus'] {
  const report = (stage: UserSourceFault['stage'], message: string): Schemas['PluginAspectStatus'] =>
    fault?.stage === stage ? { state: 'not_ok', message: fault.message } : { state: 'ok', message };
  return {
    template_definition: report('template', 'The template is available.'),
    template_settings: fault?.stage === 'template' ? null : report('settings', 'The settings are valid.'),
    connection: fault && fault.stage !== 'connection' ? null : report('connection', 'The files can be listed.'),
  };
}
