/** Queries over an account's credential groups, and the choice of the groups that a job uses. */
import type { ToolCredentialGroupRecord } from '../../../protocol/account/kinds/tool-credential.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { CredentialService } from '../../toolbox/requirements/credentials.js';
import type { Tool } from '../../toolbox/tool.js';
import { toolCredentialErrors } from './errors.js';

export type ToolWithCredentials = Pick<Tool, 'id' | 'version' | 'name' | 'credentials'>;
export type CredentialServiceKey = Pick<
  ToolCredentialGroupRecord,
  'tool' | 'toolVersion' | 'service' | 'serviceVersion'
>;

export function getCredentialServiceKey(tool: ToolWithCredentials, service: CredentialService): CredentialServiceKey {
  return { tool: tool.id, toolVersion: tool.version, service: service.name, serviceVersion: service.version };
}

/** Returns Galaxy's `user_credentials_id`. It is derived, so nodes that write concurrently agree on it. */
export function getCredentialServiceId(account: string, key: CredentialServiceKey): string {
  return deriveEntityId(account, JSON.stringify([key.tool, key.toolVersion, key.service, key.serviceVersion]));
}

/** Lists the account's credential groups, oldest first. With `serviceId`, lists only those of that service. */
export function listCredentialGroups(view: AccountView, serviceId?: string): ToolCredentialGroupRecord[] {
  return [...view.list('toolCredential')]
    .filter((group) => !group.deleted)
    .filter((group) => serviceId === undefined || getCredentialServiceId(view.account, group) === serviceId)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** @throws `tool-credentials/unknown` */
export function requireCredentialGroup(view: AccountView, serviceId: string, id: string): ToolCredentialGroupRecord {
  const group = listCredentialGroups(view, serviceId).find((one) => one.id === id);
  if (group === undefined) throw toolCredentialErrors('unknown', { id });
  return group;
}

export function findSelectedGroup(groups: readonly ToolCredentialGroupRecord[]): ToolCredentialGroupRecord | undefined {
  return groups
    .filter(({ selectedAt }) => selectedAt !== null)
    .sort((a, b) => (b.selectedAt ?? 0) - (a.selectedAt ?? 0))[0];
}

export function isGroupOfService(group: CredentialServiceKey, key: CredentialServiceKey): boolean {
  return (['tool', 'toolVersion', 'service', 'serviceVersion'] as const).every((field) => group[field] === key[field]);
}

export function missingCredentialsError(tool: ToolWithCredentials, service: CredentialService, reason: string): Error {
  return toolCredentialErrors('missing', { tool: tool.name, service: service.label || service.name, reason });
}

/**
 * Returns the ids of the credential groups for a new job: the `requested` ones, or else the user's selection.
 * @throws `tool-credentials/missing`, `tool-credentials/unknown`
 */
export function chooseJobCredentials(
  view: AccountView,
  tool: ToolWithCredentials,
  requested?: readonly string[],
): string[] {
  const all = listCredentialGroups(view);
  const chosen = (tool.credentials ?? []).map((service) => {
    const key = getCredentialServiceKey(tool, service);
    const groups = all.filter((group) => isGroupOfService(group, key));
    return { service, group: requested ? groups.find(({ id }) => requested.includes(id)) : findSelectedGroup(groups) };
  });
  const ids = chosen.flatMap(({ group }) => group?.id ?? []);
  const unused = requested?.find((id) => !ids.includes(id));
  if (unused !== undefined) throw toolCredentialErrors('unknown', { id: unused });
  const missing = chosen.find(({ service, group }) => group === undefined && !service.optional);
  if (missing) throw missingCredentialsError(tool, missing.service, 'none are selected');
  return ids;
}
