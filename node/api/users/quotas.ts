/** Routes for administering disk quotas: /api/quotas. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { parseQuotaAmount, type Quota } from '../../accounts/quotas.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, requireDeleted, requireFound } from '../http/errors.js';
import { purgeFlagSchema } from '../http/queries.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxySize } from '../serializers/time.js';
import { serializeBasicUser } from '../serializers/user.js';

type Details = components['schemas']['QuotaDetails'];
type Summary = components['schemas']['QuotaSummary'];

const name = z.string().trim().min(1).max(255);
const members = z.array(z.string().max(255)).max(10_000).nullish();
const defaultFor = z.enum(['no', 'registered', 'unregistered']).nullish();
const amount = z.string().max(100);
const operation = z.enum(['=', '+', '-']);
const creation = z.object({
  name,
  description: z.string().max(2048),
  amount,
  operation: operation.default('='),
  default: defaultFor,
  in_users: members,
  in_groups: members,
});
const change = z.object({
  name: name.nullish(),
  description: z.string().max(2048).nullish(),
  amount: amount.nullish(),
  operation: operation.nullish(),
  default: defaultFor,
  in_users: members,
  in_groups: members,
});

export const quotaRoutes: ApiRouteRegistrar<'accounts'> = (parent, { accounts }) => {
  const app = withRules(parent, { administration: true });
  const { quotas } = accounts;

  const named = (request: FastifyRequest): Quota => {
    requireAdmin(request);
    const id = entityIdParam(request.params);
    return requireFound(quotas.get(id), 'quota', id);
  };

  app.get('/api/quotas', reads(), async (request) => {
    requireAdmin(request);
    const { deleted } = parseRequestInput(z.object({ deleted: booleanParam.optional() }), request.query);
    return quotas.list({ deleted: deleted ?? false }).map(summary);
  });
  app.get('/api/quotas/deleted', reads(), async (request) => {
    requireAdmin(request);
    return quotas.list({ deleted: true }).map(summary);
  });

  app.post('/api/quotas', async (request) => {
    requireAdmin(request);
    const { quota, message } = await createQuota(accounts, request.body);
    return { ...summary(quota), message };
  });

  for (const path of ['/api/quotas/:id', '/api/quotas/deleted/:id']) {
    app.get(path, reads(), async (request) => details(accounts, named(request)));
  }

  app.put('/api/quotas/:id', async (request, reply) =>
    sendTextAsQuotedJson(reply, await changeQuota(accounts, named(request).id, request.body)),
  );

  app.delete('/api/quotas/:id', async (request, reply) => {
    const quota = named(request);
    assertNotDefault(quota);
    const purge =
      parseRequestInput(purgeFlagSchema, request.query).purge ??
      parseRequestInput(purgeFlagSchema, request.body).purge ??
      false;
    await quotas.change(quota.id, { deleted: true });
    if (purge) await quotas.remove(quota.id);
    return sendTextAsQuotedJson(reply, `${purge ? 'Purged' : 'Deleted'} 1 quotas: ${quota.name}`);
  });
  app.post('/api/quotas/:id/purge', async (request, reply) => {
    const quota = named(request);
    requireDeleted('quota', quota, 'purged');
    await quotas.remove(quota.id);
    return sendTextAsQuotedJson(reply, `Purged 1 quotas: ${quota.name}`);
  });
  app.post('/api/quotas/deleted/:id/undelete', async (request, reply) => {
    const found = named(request);
    requireDeleted('quota', found, 'undeleted');
    const quota = await quotas.change(found.id, { deleted: false });
    return sendTextAsQuotedJson(reply, `Undeleted 1 quotas: ${quota.name}`);
  });
};

/** Creates a quota from a form or API request body. `message` is Galaxy's confirmation text. */
export async function createQuota(
  accounts: ApiDeps['accounts'],
  input: unknown,
): Promise<{ quota: Quota; message: string }> {
  const body = parseRequestInput(creation, input);
  const fields = {
    name: body.name,
    description: body.description,
    amount: bytesOf(body.amount),
    operation: body.operation,
    defaultFor: body.default && body.default !== 'no' ? body.default : null,
    users: await usersOf(accounts, body.in_users ?? []),
    groups: groupsOf(accounts, body.in_groups ?? []),
  };
  checkDefaultOperation(fields);
  const quota = await accounts.quotas.create(fields);
  const message = fields.defaultFor
    ? `Default quota '${quota.name}' has been created.`
    : `Quota '${quota.name}' has been created with ${quota.users.length} associated users and ${quota.groups.length} associated groups.`;
  return { quota, message };
}

/**
 * Updates a quota and resolves with a description of the changes. A default quota ignores its operation, so a form
 * rejects any but `=`. Galaxy's API accepts them, and BioBlend relies on that.
 * @throws `accounts/no-quota`, `accounts/quota-exists`
 */
export async function changeQuota(
  accounts: ApiDeps['accounts'],
  id: string,
  input: unknown,
  { isForm = false } = {},
): Promise<string> {
  const before = accounts.quotas.get(id);
  const body = parseRequestInput(change, input);
  const fields = {
    ...(body.name ? { name: body.name } : {}),
    ...(body.description == null ? {} : { description: body.description }),
    ...(body.amount == null ? {} : { amount: bytesOf(body.amount) }),
    ...(body.operation == null ? {} : { operation: body.operation }),
    ...(body.default == null ? {} : { defaultFor: body.default === 'no' ? null : body.default }),
    ...(body.in_users ? { users: await usersOf(accounts, body.in_users) } : {}),
    ...(body.in_groups ? { groups: groupsOf(accounts, body.in_groups) } : {}),
  };
  if (before && isForm) checkDefaultOperation({ ...before, ...fields });
  const after = await accounts.quotas.change(id, fields);
  return describeChanges(before ?? after, after);
}

function summary({ id, name }: Quota): Summary {
  return { model_class: 'Quota', id, name, quota_source_label: null, url: `/api/quotas/${id}` };
}

async function details(accounts: ApiDeps['accounts'], quota: Quota): Promise<Details> {
  const users = await accounts.administration.recordsOf(quota.users);
  return {
    model_class: 'Quota',
    id: quota.id,
    name: quota.name,
    description: quota.description,
    bytes: quota.amount ?? -1,
    display_amount: quota.amount === null ? 'unlimited' : formatGalaxySize(quota.amount),
    operation: quota.operation,
    quota_source_label: null,
    default: quota.defaultFor ? [{ model_class: 'DefaultQuotaAssociation', type: quota.defaultFor }] : [],
    users: users.map((user) => ({ model_class: 'UserQuotaAssociation', user: serializeBasicUser(user) })),
    groups: quota.groups.flatMap((id) => {
      const group = accounts.roles.group(id);
      return group
        ? [{ model_class: 'GroupQuotaAssociation', group: { model_class: 'Group', id, name: group.name } }]
        : [];
    }),
  };
}

/** Describes the changes to a quota in Galaxy's wording, which scripts match. */
function describeChanges(before: Quota, after: Quota): string {
  const { name } = after;
  const amount = after.amount === null ? 'unlimited' : formatGalaxySize(after.amount);
  const isOther = before.amount !== after.amount || before.operation !== after.operation;
  return [
    ...(before.name === name ? [] : [`Quota '${before.name}' has been renamed to '${name}'`]),
    ...(before.description === after.description ? [] : [`Quota '${name}' has a new description`]),
    ...(isOther ? [`Quota '${name}' is now '${after.operation === '=' ? '' : after.operation}${amount}'`] : []),
    ...(before.defaultFor === after.defaultFor
      ? []
      : [
          after.defaultFor
            ? `Quota '${name}' is now the default for ${after.defaultFor} users`
            : `Quota '${name}' is no longer the default for ${before.defaultFor} users.`,
        ]),
    ...(sameMembers(before, after) ? [] : [`Quota '${name}' has new user and group assignments`]),
  ].join('; ');
}

function sameMembers(a: Quota, b: Quota): boolean {
  return a.users.join() === b.users.join() && a.groups.join() === b.groups.join();
}

function bytesOf(text: string): number | null {
  const bytes = parseQuotaAmount(text);
  if (bytes === undefined) {
    throw apiErrors('bad-parameter', { parameter: 'amount', reason: 'is not a size like "10 GB" or "unlimited"' });
  }
  return bytes;
}

function checkDefaultOperation({ defaultFor, operation }: Pick<Quota, 'defaultFor' | 'operation'>): void {
  if (defaultFor === null || operation === '=') return;
  throw apiErrors('bad-parameter', { parameter: 'operation', reason: "must be '=' for a default quota" });
}

function assertNotDefault({ name, defaultFor }: Quota): void {
  if (defaultFor === null) return;
  throw apiErrors('bad-parameter', { parameter: `The quota "${name}"`, reason: 'is a default and cannot be deleted' });
}

/** Resolves e-mail addresses or ids to account ids. */
async function usersOf(accounts: ApiDeps['accounts'], named: readonly string[]): Promise<string[]> {
  const found = new Set<string>();
  for (const text of named) {
    const person = await accounts.person(text);
    if (!person)
      throw apiErrors('bad-parameter', { parameter: 'in_users', reason: `contains the unknown user "${text}"` });
    found.add(person.account);
  }
  return [...found];
}

/** Resolves group names or ids to group ids. */
function groupsOf(accounts: ApiDeps['accounts'], named: readonly string[]): string[] {
  return named.map((text) => {
    const group = [accounts.roles.group(text), accounts.roles.groupNamed(text)].find((one) => one && !one.deleted);
    if (!group)
      throw apiErrors('bad-parameter', { parameter: 'in_groups', reason: `contains the unknown group "${text}"` });
    return group.id;
  });
}
