/**
 * This folder holds the values, such as API tokens, that users store for tools with `<credentials>`. This file saves
 * them in the account log, so that they follow the user to other nodes, and decrypts them for a job's environment.
 */
import type { ToolCredentialGroupRecord } from '../../../protocol/account/kinds/tool-credential.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { CredentialField, CredentialService, CredentialValues } from '../../toolbox/requirements/credentials.js';
import type { SecretCipher } from '../auth/api-keys.js';
import { toolCredentialErrors } from './errors.js';
import {
  getCredentialServiceId,
  getCredentialServiceKey,
  isGroupOfService,
  listCredentialGroups,
  missingCredentialsError,
  requireCredentialGroup,
  type ToolWithCredentials,
} from './groups.js';

export interface ToolCredentialsDeps {
  accountLog: Pick<AccountLog, 'append'>;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

const GROUPS_PER_ACCOUNT_MAX = 1000;
/** Size limit of a group's values. It holds several private keys, and still fits into one log entry when encrypted. */
const GROUP_BYTES_MAX = 32_768;

const invalid = (reason: string) => toolCredentialErrors('invalid', { reason });
const findValue = (values: CredentialValues['secrets'], name: string) => values.find((one) => one.name === name)?.value;
/** Binds a ciphertext to its place, so that it cannot be decrypted as another user's or another tool's secret. */
const cipherContext = (account: string, group: string, name: string) => `tool-credential ${account} ${group} ${name}`;

export class ToolCredentials {
  constructor(private readonly deps: ToolCredentialsDeps) {}

  /** Creates a group, or updates the one with `given.id`. An update keeps omitted fields, and secrets that are null. */
  async save(
    account: string,
    tool: ToolWithCredentials,
    service: CredentialService,
    given: CredentialValues & { name: string; id?: string },
  ): Promise<ToolCredentialGroupRecord> {
    const { accountLog, sealer, ids, clock } = this.deps;
    const key = getCredentialServiceKey(tool, service);
    const serviceId = getCredentialServiceId(account, key);
    const { id = ids.next(), name } = given;
    const { view } = await accountLog.append(account, (before) => {
      const stored = given.id === undefined ? undefined : requireCredentialGroup(before, serviceId, id);
      if (stored === undefined && listCredentialGroups(before).length >= GROUPS_PER_ACCOUNT_MAX)
        throw toolCredentialErrors('many', { max: GROUPS_PER_ACCOUNT_MAX });
      if (listCredentialGroups(before, serviceId).some((other) => other.id !== id && other.name === name))
        throw toolCredentialErrors('name-taken', { name });
      const cleared = given.variables.map((one) => ({ ...one, value: one.value ?? '' }));
      const variables = mergeValues(service.variables, cleared, stored?.variables ?? []);
      const plain = mergeValues(service.secrets, given.secrets, stored ? this.openSecrets(account, stored) : []);
      if (Buffer.byteLength(JSON.stringify([variables, plain])) > GROUP_BYTES_MAX)
        throw invalid(`the values are larger than ${GROUP_BYTES_MAX} bytes`);
      const secrets = plain.map((one) => ({
        name: one.name,
        value: one.value && sealer.seal(one.value, cipherContext(account, id, one.name)),
      }));
      return [
        { type: 'tool_credential.saved', payload: { ...key, id, name, variables, secrets, savedAt: clock.now() } },
      ];
    });
    return requireCredentialGroup(view, serviceId, id);
  }

  /** Selects the group that new jobs use for each service id, or none. */
  async select(account: string, choices: ReadonlyMap<string, string | undefined>): Promise<void> {
    await this.deps.accountLog.append(account, (view) =>
      [...choices].flatMap(([serviceId, chosen]) => {
        if (chosen !== undefined) requireCredentialGroup(view, serviceId, chosen);
        return requireGroups(view, serviceId)
          .filter(({ id, selectedAt }) => id === chosen || selectedAt !== null)
          .map(({ id }) => ({
            type: 'tool_credential.selected',
            payload: { id, selectedAt: id === chosen ? this.deps.clock.now() : null },
          }));
      }),
    );
  }

  /** Deletes one group, or all groups of the service. */
  async delete(account: string, serviceId: string, group?: string): Promise<void> {
    await this.deps.accountLog.append(account, (view) =>
      (group === undefined ? requireGroups(view, serviceId) : [requireCredentialGroup(view, serviceId, group)]).map(
        ({ id }) => ({ type: 'tool_credential.deleted', payload: { id } }),
      ),
    );
  }

  /** Decrypts a group's secrets. A value is undefined if it was encrypted with a key that this node lacks. */
  openSecrets(account: string, group: ToolCredentialGroupRecord): { name: string; value: string | undefined }[] {
    return group.secrets.map(({ name, value }) => ({
      name,
      value: value && this.deps.sealer.open(value, cipherContext(account, group.id, name)),
    }));
  }

  /**
   * Returns the environment variables for a job that was submitted with the given groups.
   * @throws `tool-credentials/missing`, because a tool that runs without its values could give a different result
   */
  buildEnvironment(view: AccountView, tool: ToolWithCredentials, ids: readonly string[]): Record<string, string> {
    const groups = ids.flatMap((id) => view.get('toolCredential', id) ?? []);
    const entries = (tool.credentials ?? []).flatMap((service) => {
      const missing = (reason: string) => missingCredentialsError(tool, service, reason);
      const group = groups.find((one) => isGroupOfService(one, getCredentialServiceKey(tool, service)));
      if (group === undefined && service.optional && groups.length === ids.length) return [];
      if (group === undefined) throw missing('the job has none');
      if (group.deleted) throw missing('they were deleted after the job was submitted');
      const values = { variables: group.variables, secrets: this.openSecrets(view.account, group) };
      if (values.secrets.some(({ value }) => value === undefined)) throw missing('this node cannot decrypt them');
      return (['variables', 'secrets'] as const).flatMap((kind) =>
        service[kind].map(({ name, optional, environmentVariable }) => {
          const value = findValue(values[kind], name) ?? '';
          if (value === '' && !optional) throw missing(`"${name}" is not set`);
          return [environmentVariable, value] as const;
        }),
      );
    });
    return Object.fromEntries(entries);
  }
}

function requireGroups(view: AccountView, serviceId: string): ToolCredentialGroupRecord[] {
  const groups = listCredentialGroups(view, serviceId);
  if (groups.length === 0) throw toolCredentialErrors('unknown', { id: serviceId });
  return groups;
}

/** Returns a validated value for each field: the given one, or else the stored one. */
function mergeValues(
  fields: readonly CredentialField[],
  given: CredentialValues['secrets'],
  stored: CredentialValues['secrets'],
): { name: string; value: string }[] {
  for (const [index, { name }] of given.entries()) {
    if (!fields.some((field) => field.name === name)) throw invalid(`the service has no such field as "${name}"`);
    if (given.findIndex((other) => other.name === name) < index) throw invalid(`"${name}" is given twice`);
  }
  return fields.map(({ name, optional }) => {
    const value = findValue(given, name) ?? findValue(stored, name) ?? '';
    if (value === '' && !optional) throw invalid(`"${name}" is required`);
    if (value.includes('\0')) throw invalid(`"${name}" contains a NUL character`);
    return { name, value };
  });
}
