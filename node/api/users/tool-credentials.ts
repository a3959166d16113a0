/** Routes for tool credentials: /api/users/{id}/credentials. Only their owner has access, and no route returns a secret. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { entityId } from '../../../protocol/account/kind.js';
import type { ToolCredentialGroupRecord } from '../../../protocol/account/kinds/tool-credential.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { toolCredentialErrors } from '../../accounts/tool-credentials/errors.js';
import {
  type CredentialServiceKey,
  findSelectedGroup,
  getCredentialServiceId,
  listCredentialGroups,
  requireCredentialGroup,
} from '../../accounts/tool-credentials/groups.js';
import { serializeCredentialService } from '../../toolbox/requirements/credentials.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { requireSelfOrAdmin } from './users.js';

type Schemas = components['schemas'];

const PATH = '/api/users/:id/credentials';
const LIST_LENGTH_MAX = 100;

const text = z.string().max(1000);
const values = z.array(z.object({ name: text, value: z.string().nullish() })).max(LIST_LENGTH_MAX);
const groupBody = z.object({ name: z.string().min(3).max(255), variables: values, secrets: values });
const source = z.object({ source_type: z.literal('tool'), source_id: text, source_version: text });
const listQuery = source.partial().extend({ include_definition: booleanParam.optional() });
const createBody = source.extend({ service_credential: z.object({ name: text, version: text, group: groupBody }) });
const selectBody = source.extend({
  service_credentials: z
    .array(z.object({ user_credentials_id: entityId, current_group_id: entityId.nullish() }))
    .max(LIST_LENGTH_MAX),
});

/** Schema of a tool run's `credentials_context`. Yields the ids of the chosen groups. */
export const credentialsContextParam = z
  .array(z.object({ selected_group: z.object({ id: entityId.nullish() }) }))
  .max(LIST_LENGTH_MAX)
  .transform((services) => services.flatMap(({ selected_group: { id } }) => id ?? []));

/** Describes the groups that a job used, so that the rerun form can warn if the user has since selected others. */
export function serializeJobCredentialsContext(view: AccountView, job: JobRecord) {
  const groups = job.credentials?.flatMap((id) => view.get('toolCredential', id) ?? []);
  return groups?.map((group) => ({
    user_credentials_id: getCredentialServiceId(view.account, group),
    name: group.service,
    version: group.serviceVersion,
    selected_group: { id: group.deleted ? null : group.id, name: group.name },
  }));
}

export const toolCredentialRoutes: ApiRouteRegistrar<'accounts' | 'toolbox'> = (parent, { accounts, toolbox }) => {
  const app = withRules(parent, { administration: true, ids: { service: null, group: null } });
  const findService = (key: CredentialServiceKey) => {
    const tool = toolbox.tool(key.tool, key.toolVersion);
    const service = tool?.credentials?.find(
      ({ name, version }) => name === key.service && version === key.serviceVersion,
    );
    return service && tool?.version === key.toolVersion ? { tool, service } : undefined;
  };
  const describeService = (key: CredentialServiceKey): Schemas['ServiceCredentialsDefinition'] => {
    // The client needs a definition even for an uninstalled tool, so that the user can delete its credentials.
    const empty = { label: '', description: '', optional: false, variables: [], secrets: [] };
    return serializeCredentialService(
      findService(key)?.service ?? { name: key.service, version: key.serviceVersion, ...empty },
    );
  };
  const serializeGroup = (
    account: string,
    group: ToolCredentialGroupRecord,
  ): Schemas['ServiceCredentialGroupResponse'] => ({
    id: group.id,
    name: group.name,
    update_time: formatGalaxyTime(group.savedAt),
    variables: group.variables,
    secrets: accounts.toolCredentials.openSecrets(account, group).map(({ name, value }) => ({ name, is_set: !!value })),
  });
  const save = async (
    account: string,
    key: CredentialServiceKey,
    given: z.output<typeof groupBody> & { id?: string },
  ) => {
    const found = findService(key);
    const { tool, toolVersion, service, serviceVersion } = key;
    if (!found) throw toolCredentialErrors('unknown-service', { tool, toolVersion, service, serviceVersion });
    return serializeGroup(account, await accounts.toolCredentials.save(account, found.tool, found.service, given));
  };

  // No route states `revealsUser: true`, because they serve only the owner, whose every request is checked.
  app.get(
    PATH,
    reads({ revealsUser: false }),
    async (request): Promise<Schemas['UserServiceCredentialsResponse'][]> => {
      // Administrators may call this route for another user, but see none of that user's credentials.
      if (requireSelfOrAdmin(request) !== request.caller.account) return [];
      const { account, view } = requireOwner(request);
      const query = parseRequestInput(listQuery, request.query);
      const services = new Map<string, { key: CredentialServiceKey; groups: ToolCredentialGroupRecord[] }>();
      for (const group of listCredentialGroups(view)) {
        if (query.source_id && query.source_id !== group.tool) continue;
        if (query.source_version && query.source_version !== group.toolVersion) continue;
        const id = getCredentialServiceId(account, group);
        if (!services.has(id)) services.set(id, { key: group, groups: [] });
        services.get(id)?.groups.push(group);
      }
      return [...services].map(([id, { key, groups }]) => ({
        id,
        user_id: account,
        source_type: 'tool',
        source_id: key.tool,
        source_version: key.toolVersion,
        name: key.service,
        version: key.serviceVersion,
        current_group_id: findSelectedGroup(groups)?.id ?? null,
        groups: groups.map((group) => serializeGroup(account, group)),
        ...(query.include_definition && { definition: describeService(key) }),
      }));
    },
  );

  app.post(PATH, rules({ revealsUser: false }), async (request) => {
    const { account } = requireOwner(request);
    const body = parseRequestInput(createBody, request.body);
    const { name: service, version: serviceVersion, group } = body.service_credential;
    return save(account, { tool: body.source_id, toolVersion: body.source_version, service, serviceVersion }, group);
  });

  app.put(PATH, rules({ revealsUser: false }), async (request, reply) => {
    const { account } = requireOwner(request);
    const choices = parseRequestInput(selectBody, request.body).service_credentials.map(
      (choice) => [choice.user_credentials_id, choice.current_group_id ?? undefined] as const,
    );
    await accounts.toolCredentials.select(account, new Map(choices));
    return reply.code(204).send();
  });

  app.put(`${PATH}/:service/groups/:group`, rules({ revealsUser: false }), async (request) => {
    const { account, view } = requireOwner(request);
    const { service, group: id } = parseRequestInput(z.object({ service: entityId, group: entityId }), request.params);
    return save(account, requireCredentialGroup(view, service, id), {
      ...parseRequestInput(groupBody, request.body),
      id,
    });
  });

  for (const path of [`${PATH}/:service`, `${PATH}/:service/groups/:group`]) {
    app.delete(path, rules({ revealsUser: false }), async (request, reply) => {
      const { account } = requireOwner(request);
      const ids = parseRequestInput(z.object({ service: entityId, group: entityId.optional() }), request.params);
      await accounts.toolCredentials.delete(account, ids.service, ids.group);
      return reply.code(204).send();
    });
  }
};

function requireOwner(request: FastifyRequest) {
  const caller = requireSignedInUser(request);
  if (requireSelfOrAdmin(request) !== caller.account) throw apiErrors('no-access', { what: "user's credentials" });
  return caller;
}
