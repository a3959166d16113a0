/** Forms on the client's admin pages for users, roles, groups and quotas. GET describes a form and PUT saves it. */

import { z } from 'zod';
import { isAddressClaimed } from '../../../protocol/account/address-proof.js';
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { capitalise } from '../../../protocol/runtime/text/text.js';
import { resetUserPassword, runAdminActionOnUser } from '../../accounts/administration/user-actions.js';
import { formatQuotaAmount } from '../../accounts/quotas.js';
import type { Role, UserGroup } from '../../accounts/roles.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, requireFound } from '../http/errors.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { changeQuota, createQuota } from './quotas.js';
import { REVOKE_KEYS_INPUT } from './user-forms.js';

type Accounts = ApiDeps['accounts'];
type Option = [label: string, value: string];

interface AdminForm {
  path: string;
  /** The kind of the record in the query's `id`. Null if the form creates a record, and so is opened without an id. */
  kind: ImportedIdKind | null;
  /** Set if opening the form creates a link that gives access to the user's account, and saving it sets a password. */
  hasSecret?: true;
  show(id: string, onIncomplete: () => void): Promise<{ title: string; inputs: object[] }>;
  /** Saves the form and resolves with the confirmation message to display. */
  save(id: string, body: unknown): Promise<string>;
}

const named = z.object({ id: entityId });
const text = z.string().max(2048);
const name = z.string().trim().min(1).max(255);
/** Schema of the ids selected in a form. The client sends null for an empty selection. */
const chosen = z
  .array(entityId)
  .max(10_000)
  .nullish()
  .transform((ids) => ids ?? []);
const members = z.object({ in_users: chosen, in_groups: chosen, in_roles: chosen });
const passwordForm = z.object({ password: text, confirm: text, revoke_api_keys: booleanParam.nullish() });
const groupForm = members.extend({ name, auto_create_role: booleanParam.nullish() });
/** Maximum number of unlisted members to look up for a form. Further members are not shown and are left unchanged. */
const OTHERS_SHOWN_MAX = 100;

export const adminFormRoutes: ApiRouteRegistrar<'accounts' | 'passwords' | 'log'> = (
  parent,
  { accounts, passwords, log },
) => {
  const app = withRules(parent, { administration: true });
  for (const { path, kind, hasSecret, show, save } of [
    ...userForms(accounts, passwords, log),
    ...groupForms(accounts),
    ...quotaForms(accounts),
  ]) {
    const idOf = (query: unknown) => (kind === null ? '' : parseRequestInput(named, query).id);
    const stated = { ids: { id: kind }, revealsUser: hasSecret ?? false };
    const opening = hasSecret ? rules({ ...stated, ...UNCOMPRESSED, changesState: true }) : reads(stated);
    app.get(path, opening, async (request) => {
      requireAdmin(request);
      return show(idOf(request.query), () => request.caller.markIncomplete?.('unconfirmed'));
    });
    app.put(path, rules(stated), async (request) => {
      requireAdmin(request);
      return { message: await save(idOf(request.query), request.body) };
    });
  }
};

function userForms(accounts: Accounts, passwords: ApiDeps['passwords'], log: ApiDeps['log']): AdminForm[] {
  const { roles } = accounts;
  return [
    {
      path: '/admin/reset_user_password',
      kind: 'galaxy_user',
      hasSecret: true,
      async show(id) {
        const { email } = (await accounts.administration.user(id)).record;
        const password = (field: string, label: string) => ({ name: field, label, type: 'password', value: '' });
        return {
          title: `New password for ${email}`,
          inputs: [
            password('password', 'New password'),
            password('confirm', 'Confirm password'),
            {
              name: 'link',
              label: 'Or send the user this reset link',
              type: 'text',
              optional: true,
              readonly: true,
              value: (await runAdminActionOnUser({ accounts, passwords }, id, { type: 'password-link' })).url,
              help: 'The link lets the user choose a new password. Anyone who has it can use it once, within 24 hours.',
            },
            REVOKE_KEYS_INPUT,
          ],
        };
      },
      async save(id, body) {
        const { email } = (await accounts.administration.user(id)).record;
        const { revoke_api_keys: revokesKeys, ...change } = parseRequestInput(passwordForm, body);
        await resetUserPassword({ accounts }, id, change, revokesKeys ?? false);
        log.info({ account: id }, 'password changed by an administrator');
        return `The password of ${email} has been changed${revokesKeys ? ', and all API keys are revoked' : ''}.`;
      },
    },
    {
      path: '/admin/manage_roles_and_groups_for_user',
      kind: 'galaxy_user',
      async show(id) {
        const { email } = (await accounts.administration.user(id)).record;
        const { given, groups } = ofUser(accounts, id);
        return {
          title: `Roles and groups of ${email}`,
          inputs: [choice('in_roles', 'Roles', roleOptions(accounts), given), groupChoice(accounts, groups)],
        };
      },
      async save(id, body) {
        const { email } = (await accounts.administration.user(id)).record;
        const submitted = parseRequestInput(members, body);
        const { given, groups } = ofUser(accounts, id);
        for (const role of changedIn(given, submitted.in_roles)) {
          const { users } = requireFound(roles.get(role), 'role', role);
          await roles.change(role, { users: toggled(users, id) });
        }
        for (const group of changedIn(groups, submitted.in_groups)) {
          const { users } = requireFound(roles.group(group), 'group', group);
          await roles.changeGroup(group, { users: toggled(users, id) });
        }
        return `${email} has ${pluralise(submitted.in_roles.length, 'role')} and is in ${pluralise(submitted.in_groups.length, 'group')}.`;
      },
    },
  ];
}

function groupForms(accounts: Accounts): AdminForm[] {
  const { roles } = accounts;
  const role = (id: string): Role => requireFound(roles.get(id), 'role', id);
  const group = (id: string): UserGroup => requireFound(roles.group(id), 'group', id);
  const withRole = (id: string) =>
    roles
      .listGroups({ deleted: false })
      .filter((one) => one.roles.includes(id))
      .map((one) => one.id);
  return [
    {
      path: '/admin/rename_role',
      kind: 'role',
      async show(id) {
        const { name, description } = role(id);
        return { title: `Role ${name}`, inputs: [textInput('name', name), textInput('description', description)] };
      },
      async save(id, body) {
        const submitted = parseRequestInput(z.object({ name, description: text.nullish() }), body);
        const after = await roles.change(id, { name: submitted.name, description: submitted.description ?? '' });
        return `The role ${after.name} has been saved.`;
      },
    },
    {
      path: '/admin/manage_users_and_groups_for_role',
      kind: 'role',
      async show(id, onIncomplete) {
        const { name, users } = role(id);
        return {
          title: `Users and groups with the role ${name}`,
          inputs: [await userChoice(accounts, users, onIncomplete), groupChoice(accounts, withRole(id))],
        };
      },
      async save(id, body) {
        const { name, users } = role(id);
        const submitted = parseRequestInput(members, body);
        await roles.change(id, { users: await chosenUsers(accounts, users, submitted.in_users) });
        for (const other of changedIn(withRole(id), submitted.in_groups)) {
          await roles.changeGroup(other, { roles: toggled(group(other).roles, id) });
        }
        return `The role ${name} is assigned to ${pluralise(submitted.in_users.length, 'user')} and ${pluralise(submitted.in_groups.length, 'group')}.`;
      },
    },
    {
      path: '/admin/create_group',
      kind: null,
      async show(_id, onIncomplete) {
        return {
          title: 'Create Group',
          inputs: [
            textInput('name', ''),
            choice('in_roles', 'Roles', roleOptions(accounts), []),
            await userChoice(accounts, [], onIncomplete),
            {
              name: 'auto_create_role',
              label: 'Create a new role of the same name for this group',
              type: 'boolean',
              value: 'false',
              optional: true,
            },
          ],
        };
      },
      async save(_id, body) {
        const submitted = parseRequestInput(groupForm, body);
        const users = await chosenUsers(accounts, [], submitted.in_users);
        const given = submitted.in_roles.map((id) => role(id).id);
        const ownRole = submitted.auto_create_role ?? false;
        const created = await roles.createGroup({ name: submitted.name, users, roles: given }, { ownRole });
        return `The group ${created.name} has been created with ${pluralise(users.length, 'user')} and ${pluralise(created.roles.length, 'role')}.`;
      },
    },
    {
      path: '/admin/rename_group',
      kind: 'galaxy_group',
      async show(id) {
        return { title: `Group ${group(id).name}`, inputs: [textInput('name', group(id).name)] };
      },
      async save(id, body) {
        const after = await roles.changeGroup(id, { name: parseRequestInput(z.object({ name }), body).name });
        return `The group has been renamed to ${after.name}.`;
      },
    },
    {
      path: '/admin/manage_users_and_roles_for_group',
      kind: 'galaxy_group',
      async show(id, onIncomplete) {
        const { name, users, roles: given } = group(id);
        return {
          title: `Users and roles of the group ${name}`,
          inputs: [
            await userChoice(accounts, users, onIncomplete),
            choice('in_roles', 'Roles', roleOptions(accounts), given),
          ],
        };
      },
      async save(id, body) {
        const before = group(id);
        const submitted = parseRequestInput(members, body);
        const users = await chosenUsers(accounts, before.users, submitted.in_users);
        // Retain deleted roles: the form does not show them, and they may be restored.
        const unseen = before.roles.filter((one) => roles.get(one)?.deleted ?? true);
        await roles.changeGroup(id, { users, roles: [...unseen, ...submitted.in_roles.map((one) => role(one).id)] });
        return `The group ${before.name} has ${pluralise(users.length, 'user')} and ${pluralise(submitted.in_roles.length, 'role')}.`;
      },
    },
  ];
}

function quotaForms(accounts: Accounts): AdminForm[] {
  const quota = (id: string) => requireFound(accounts.quotas.get(id), 'quota', id);
  const amount = (value: string) => ({
    ...textInput('amount', value),
    help: 'Examples: "10000MB", "99 gb", "unlimited"',
  });
  const oneOf = (field: string, label: string, options: Option[], value: string) => ({
    name: field,
    label,
    type: 'select',
    options,
    value,
  });
  const operation = (value: string) =>
    oneOf('operation', 'Assign, increase by amount, or decrease by amount?', OPERATIONS, value);
  const byDefault = (value: string) =>
    oneOf('default', 'Is this quota a default for a class of users?', DEFAULTS, value);
  return [
    {
      path: '/admin/create_quota',
      kind: null,
      async show(_id, onIncomplete) {
        return {
          title: 'Create Quota',
          inputs: [
            ...[textInput('name', ''), textInput('description', ''), amount(''), operation('='), byDefault('no')],
            ...[await userChoice(accounts, [], onIncomplete), groupChoice(accounts, [])],
          ],
        };
      },
      save: async (_id, body) => (await createQuota(accounts, body)).message,
    },
    {
      path: '/admin/rename_quota',
      kind: 'quota',
      async show(id) {
        const { name, description } = quota(id);
        return { title: `Quota ${name}`, inputs: [textInput('name', name), textInput('description', description)] };
      },
      save: (id, body) => changeQuota(accounts, id, body),
    },
    {
      path: '/admin/edit_quota',
      kind: 'quota',
      async show(id) {
        const before = quota(id);
        const value = formatQuotaAmount(before.amount);
        return { title: `Size of the quota ${before.name}`, inputs: [amount(value), operation(before.operation)] };
      },
      save: (id, body) => changeQuota(accounts, id, body, { isForm: true }),
    },
    {
      path: '/admin/set_quota_default',
      kind: 'quota',
      async show(id) {
        const { name, defaultFor } = quota(id);
        return { title: `Set the quota ${name} as a default`, inputs: [byDefault(defaultFor ?? 'no')] };
      },
      save: (id, body) => changeQuota(accounts, id, body, { isForm: true }),
    },
    {
      path: '/admin/manage_users_and_groups_for_quota',
      kind: 'quota',
      async show(id, onIncomplete) {
        const { name, users, groups } = quota(id);
        return {
          title: `Users and groups under the quota ${name}`,
          inputs: [await userChoice(accounts, users, onIncomplete), groupChoice(accounts, groups)],
        };
      },
      async save(id, body) {
        const submitted = parseRequestInput(members, body);
        const users = await chosenUsers(accounts, quota(id).users, submitted.in_users);
        return changeQuota(accounts, id, { in_users: users, in_groups: submitted.in_groups });
      },
    },
  ];
}

const OPERATIONS: Option[] = [
  ['= (set the limit)', '='],
  ['+ (increase the limit)', '+'],
  ['- (decrease the limit)', '-'],
];
const DEFAULTS: Option[] = [
  ['No', 'no'],
  ['Registered Users', 'registered'],
  ['Unregistered Users', 'unregistered'],
];

function textInput(field: string, value: string) {
  const label = capitalise(field);
  return { name: field, label, type: 'text', value, optional: field === 'description' };
}

function choice(field: string, label: string, options: Option[], value: readonly string[]) {
  return { name: field, label, type: 'select', multiple: true, optional: true, options, value: [...value] };
}

function roleOptions({ roles }: Accounts): Option[] {
  return roles.list({ deleted: false }).map(({ name, id }) => [name, id]);
}

function groupChoice({ roles }: Accounts, value: readonly string[]) {
  const options = roles.listGroups({ deleted: false }).map(({ name, id }): Option => [name, id]);
  return choice('in_groups', 'Groups', options, value);
}

async function userChoice(accounts: Accounts, value: readonly string[], onIncomplete: () => void) {
  return choice('in_users', 'Users', await userOptions(accounts, value, onIncomplete), value);
}

/** Returns the selectable users: those that this node lists, plus any other current members. */
async function userOptions(accounts: Accounts, users: readonly string[], onIncomplete?: () => void): Promise<Option[]> {
  // An administrator chooses by address, and must not give a role to whoever has only claimed one.
  const here = (await accounts.list({ deleted: false }, onIncomplete)).map(
    (user): Option => [isAddressClaimed(user) ? `${user.email} (address not proved)` : user.email, user.id],
  );
  const listed = new Set(here.map(([, id]) => id));
  const others: Option[] = [];
  for (const id of users.filter((user) => !listed.has(user)).slice(0, OTHERS_SHOWN_MAX)) {
    const person = await accounts.person(id).catch(() => undefined);
    if (person !== undefined) others.push([person.email, id]);
  }
  return [...here, ...others];
}

/**
 * Returns the users selected in an admin form, plus the users in `before` that the form did not show.
 * @throws `api/bad-parameter` for a user who was not offered
 */
async function chosenUsers(
  accounts: Accounts,
  before: readonly string[],
  submitted: readonly string[],
): Promise<string[]> {
  const offered = new Set((await userOptions(accounts, before)).map(([, id]) => id));
  const unknownUser = submitted.find((id) => !offered.has(id));
  if (unknownUser !== undefined) {
    throw apiErrors('bad-parameter', { parameter: `The user ${unknownUser}`, reason: 'does not exist' });
  }
  return [...new Set([...before.filter((id) => !offered.has(id)), ...submitted])];
}

function ofUser({ roles }: Accounts, id: string) {
  const given = roles.list({ deleted: false }).filter(({ users }) => users.includes(id));
  return { given: given.map((role) => role.id), groups: roles.groupsOf(id).map((group) => group.id) };
}

/** Returns the ids that are in exactly one of the two lists. */
function changedIn(before: readonly string[], after: readonly string[]): string[] {
  return [...before.filter((id) => !after.includes(id)), ...new Set(after.filter((id) => !before.includes(id)))];
}

function toggled(all: readonly string[], one: string): string[] {
  return all.includes(one) ? all.filter((id) => id !== one) : [...all, one];
}
