/** Forms for default dataset permissions: for new datasets in a history, and for a user's new histories. */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { listSelectableRoles } from '../users/roles.js';
import { requireSelfOrAdmin, requireSelfOrInstitutionAdmin } from '../users/users.js';

const one = <S extends z.ZodType>(schema: S) => z.union([z.array(schema).max(100), schema.transform((id) => [id])]);
const permissionsForm = z.object({
  DATASET_MANAGE_PERMISSIONS: one(entityId).nullish(),
  DATASET_ACCESS: one(entityId).nullish(),
});
const named = z.object({ id: entityId });

export const permissionFormRoutes: ApiRouteRegistrar<'histories' | 'accounts'> = (app, { histories, accounts }) => {
  app.get('/history/permissions', reads({ ids: { id: 'history' } }), async (request) => {
    const caller = requireSignedInUser(request);
    const record = await histories.changeable(caller, parseRequestInput(named, request.query).id);
    return {
      title: `Change default dataset permissions for history '${record.name}'`,
      submit_title: 'Save Permissions',
      inputs: buildPermissionInputs(accounts, caller.view, { access: record.newAccess }),
    };
  });
  app.put('/history/permissions', rules({ ids: { id: 'history' } }), async (request) => {
    const caller = requireSignedInUser(request);
    const { id, name } = await histories.changeable(caller, parseRequestInput(named, request.query).id);
    await histories.update(caller.account, id, {
      newAccess: parseSelectedRoles(accounts, caller.view, request.body).access,
    });
    return { message: `Default history '${name}' dataset permissions have been changed.` };
  });

  app.get('/api/users/:id/permissions/inputs', reads({ administration: true, revealsUser: true }), async (request) => {
    const view = await accounts.servedViewOf(requireSelfOrAdmin(request));
    return { inputs: buildPermissionInputs(accounts, view, { access: view.get('account', view.account)?.newAccess }) };
  });
  app.put('/api/users/:id/permissions/inputs', rules({ administration: true, revealsUser: false }), async (request) => {
    const view = await accounts.servedViewOf(await requireSelfOrInstitutionAdmin(request, accounts));
    await accounts.setNewAccess(view.account, parseSelectedRoles(accounts, view, request.body).access);
    return { message: 'Permissions have been saved.' };
  });
};

/** Builds the "manage" and "access" role selectors of a permissions form. `view` is the editing user's account. */
export function buildPermissionInputs(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  { access, manage }: { access?: readonly string[] | undefined; manage?: readonly string[] | undefined },
) {
  const options = listSelectableRoles(accounts, view).map(({ id, name }): [string, string] => [name, id]);
  const input = (name: string, label: string, help: string, value: readonly string[]) => ({
    type: 'select' as const,
    multiple: true,
    optional: true,
    name,
    label,
    help,
    options,
    value: [...value],
  });
  return [
    input(
      'DATASET_MANAGE_PERMISSIONS',
      'manage permissions',
      'Users with any of these roles can change who may read a dataset.',
      manage?.length ? manage : [view.account],
    ),
    input(
      'DATASET_ACCESS',
      'access',
      'Users must have all of these roles to read a dataset. If no role is set, only users you share its history with can read it.',
      access ?? [],
    ),
  ];
}

/**
 * Parses the roles selected in a permissions form.
 * @throws `api/bad-parameter` for a role that the form did not offer
 */
export function parseSelectedRoles(accounts: ApiDeps['accounts'], view: AccountView, form: unknown) {
  const { DATASET_ACCESS: access, DATASET_MANAGE_PERMISSIONS: manage } = parseRequestInput(permissionsForm, form);
  const known = new Set(listSelectableRoles(accounts, view).map(({ id }) => id));
  for (const role of [...(access ?? []), ...(manage ?? [])]) {
    if (known.has(role)) continue;
    throw apiErrors('bad-parameter', {
      parameter: `The role ${role}`,
      reason: 'is not one of the roles that you can select',
    });
  }
  return { access: access ?? [], manage: manage ?? [view.account] };
}
