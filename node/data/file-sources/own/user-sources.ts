/** Creates, changes, tests and purges the file sources that users add themselves. They are in the account log. */

import { isDeepStrictEqual } from 'node:util';
import { isStranger } from '../../../../protocol/account/address-proof.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type {
  UserSourceDetails,
  UserSourceRecord,
  UserSourceSettings,
} from '../../../../protocol/account/kinds/file-source.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../../protocol/runtime/errors.js';
import { REDACTED } from '../../../../protocol/runtime/logging/redaction.js';
import { type Random, randomHex } from '../../../../protocol/runtime/random.js';
import { KeyedMutex } from '../../../../protocol/runtime/waiting/keyed-mutex.js';
import { type FileSource, USER_SOURCE_SCHEME } from '../file-sources.js';
import { invalidSettingsError, userSourceErrors } from './errors.js';
import {
  getSftpAddress,
  listUserSources,
  UserSourceResolver,
  type UserSourceResolverDeps,
  type UserSourceState,
} from './source-resolver.js';
import type { FileSourceTemplate, TemplateDefinition } from './template.js';
import {
  FOLLOW_VARIABLE,
  mergeSecrets,
  mergeVariables,
  requireSecrets,
  type TemplateVariables,
} from './template-fields.js';

export interface UserSourcesDeps extends UserSourceResolverDeps {
  accountLog: Pick<AccountLog, 'view' | 'append'>;
  checkSource(source: FileSource): Promise<{ hostKey?: string }>;
  forgetHostKeys(sourceId: string, owner: string): Promise<unknown>;
  endConnections(sourceId: string, owner: string): Promise<void>;
  ids: { next(): string };
  random: Random;
}

export interface UserSourceOwner {
  account: string;
  view: AccountView;
  /** Set if an administrator acts as the owner. */
  actingAdmin?: object;
}

/** What a request changes. Whatever it omits stays. */
export interface UserSourceChange {
  templateVersion?: number | undefined;
  variables?: TemplateVariables | undefined;
  secrets?: Record<string, string> | undefined;
}
export type NewUserSource = UserSourceChange & { templateId: string; templateVersion: number };

/** The first stage of a test that failed, with its cause. */
export type UserSourceFault = { stage: 'template' | 'settings' | 'connection'; message: string };

/** A template as Galaxy's form shows it. */
export type TemplateForm = Omit<TemplateDefinition, 'configuration'> & Pick<FileSourceTemplate, 'type'>;

const SOURCES_PER_ACCOUNT_MAX = 200;
/** Shorter secrets are not searched for in messages, where they would match ordinary words. */
const REDACTED_CHARS_MIN = 4;

export class UserSources {
  readonly resolver: UserSourceResolver;
  private readonly mutex = new KeyedMutex();

  constructor(private readonly deps: UserSourcesDeps) {
    this.resolver = new UserSourceResolver(deps);
  }

  /** Lists the forms for new sources, and those that Galaxy's pages need to edit sources that came with the account. */
  listForms({ account, view }: UserSourceOwner): TemplateForm[] {
    const offered = this.resolver
      .templatesFor(account)
      .filter((template) => mayUseTemplate(view, template))
      .map((template) => this.toForm(template));
    const used = listUserSources(view).flatMap((record) => (record.purged ? [] : this.describe(account, record).form));
    const forms = new Map<string, TemplateForm>();
    for (const form of [...offered, ...used]) {
      const key = `${form.version} ${form.id}`;
      if (!forms.has(key)) forms.set(key, form);
    }
    return [...forms.values()];
  }

  /** Returns a source's form at this node, and its variables including the consent. */
  describe(account: string, record: UserSourceRecord): { form: TemplateForm; variables: TemplateVariables } {
    const { templateId, templateVersion: version, type } = record;
    // A foreign template's form must not be mistaken for that of this node's template with the same id.
    const hasNamesake = this.resolver.templatesFor(account).some(({ definition }) => definition.id === templateId);
    const id = hasNamesake && !this.deps.isOwnUser(account) ? `${templateId}-${record.id}` : templateId;
    try {
      const { template, follows } = this.resolver.open(account, record);
      const form = this.toForm(template);
      const consent = this.canFollow(template) && { [FOLLOW_VARIABLE.name]: follows };
      const isOffered = this.resolver.templates.includes(template);
      const isSame = isDeepStrictEqual(
        this.resolver.findTemplate(account, templateId, version)?.portable,
        template.portable,
      );
      return {
        form: isOffered || isSame ? form : { ...form, id, hidden: true },
        variables: { ...record.variables, ...consent },
      };
    } catch (error) {
      if (!isDomainError(error)) throw error;
      const consent = this.deps.keyRing.hasNetworkKey && { [FOLLOW_VARIABLE.name]: record.carried !== null };
      const texts = { name: `${record.name} (unavailable)`, description: describeError(error) };
      return {
        form: { ...texts, id, version, type, hidden: true, variables: [], secrets: [] },
        variables: { ...record.variables, ...consent },
      };
    }
  }

  /** @throws `user-sources/` + `unknown-template`, `invalid`, `consent-needed` or `many` */
  create(owner: UserSourceOwner, given: NewUserSource & Pick<UserSourceDetails, 'name' | 'description'>) {
    const { name, description } = given;
    const names = { uuid: createUuid(this.deps.random), name, description, hidden: false };
    return this.write(owner, names.uuid, async (view) => {
      if (listUserSources(view).filter(({ purged }) => !purged).length >= SOURCES_PER_ACCOUNT_MAX)
        throw userSourceErrors('many', { max: SOURCES_PER_ACCOUNT_MAX });
      const state = this.planNew(owner, given);
      requireSecrets(state.template.definition.secrets, state.secrets);
      const settings = await this.seal(view, names, state);
      return [
        createDraftEntry('file_source.created', { id: this.deps.ids.next(), ...names, active: true, ...settings }),
      ];
    });
  }

  /** @throws the errors of `create` and `UserSourceResolver.open`, `user-sources/unknown`, `user-sources/impersonated` */
  async update(
    owner: UserSourceOwner,
    uuid: string,
    change: UserSourceChange,
    details: Partial<UserSourceDetails> = {},
  ) {
    const updated = await this.write(owner, uuid, async (view) => {
      const record = requireUserSource(view, uuid);
      if (record.purged) throw userSourceErrors('purged');
      const { id } = record;
      const drafts =
        Object.keys(details).length > 0 ? [createDraftEntry('file_source.updated', { id, ...details })] : [];
      const changed = this.findChanges(owner, record, change);
      if (changed.length === 0) return drafts;
      const { type, templateId, templateVersion, variables, secretNames, sealed } = record;
      // Withdrawing the consent needs no key, so it works at any node.
      const isWithdrawal = changed.length === 1 && change.variables?.[FOLLOW_VARIABLE.name] === false;
      const settings =
        isWithdrawal && changed[0] === FOLLOW_VARIABLE.name && !this.deps.isOwnUser(owner.account)
          ? { type, templateId, templateVersion, variables, secretNames, sealed, carried: null }
          : await this.seal(view, record, this.planChange(view, record, change).state);
      return [...drafts, createDraftEntry('file_source.configured', { id, ...settings })];
    });
    await this.deps.endConnections(uuid, owner.account);
    return updated;
  }

  /** @throws `user-sources/unknown` */
  async purge(owner: UserSourceOwner, uuid: string): Promise<UserSourceRecord> {
    const record = await this.write(owner, uuid, async (view) => {
      const { id, purged } = requireUserSource(view, uuid);
      return purged ? [] : [createDraftEntry('file_source.purged', { id })];
    });
    await this.deps.endConnections(uuid, owner.account);
    await this.deps.forgetHostKeys(uuid, owner.account);
    return record;
  }

  /** Connects with the settings of a source that has not been saved. */
  async testNew({ account, view }: UserSourceOwner, given: NewUserSource & { name: string }) {
    const names = { uuid: createUuid(this.deps.random), name: given.name, description: null, hidden: false };
    try {
      return await this.test(view, names, () => this.planNew({ account, view }, given));
    } finally {
      await this.deps.forgetHostKeys(names.uuid, account);
    }
  }

  /**
   * Connects with a source's settings as they would be after a change.
   * @throws `user-sources/unknown`, `user-sources/impersonated`
   */
  testChange(owner: UserSourceOwner, uuid: string, change: UserSourceChange) {
    const record = requireUserSource(owner.view, uuid);
    const isChanged = this.findChanges(owner, record, change).length > 0;
    return this.test(owner.view, record, () => {
      if (!isChanged) return this.resolver.open(owner.account, record);
      const { state, isReset } = this.planChange(owner.view, record, change);
      if (isReset) throw userSourceErrors('secrets-reset', { label: FOLLOW_VARIABLE.label });
      return state;
    });
  }

  private async test(
    view: AccountView,
    names: Parameters<UserSourceResolver['resolve']>[1],
    plan: () => UserSourceState,
  ): Promise<UserSourceFault | undefined> {
    let stage: UserSourceFault['stage'] = 'settings';
    let secrets: string[] = [];
    try {
      const state = plan();
      secrets = Object.values(state.secrets).filter(({ length }) => length >= REDACTED_CHARS_MIN);
      const source = await this.resolver.resolve(view, names, state);
      stage = 'connection';
      await this.deps.checkSource(source);
      return undefined;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      // A server may quote what it was sent.
      const message = secrets.reduce((text, secret) => text.replaceAll(secret, REDACTED), describeError(error));
      return {
        stage: error.code === 'user-sources/unknown-template' ? 'template' : stage,
        message: message.replaceAll(USER_SOURCE_SCHEME + names.uuid, () => `"${names.name}"`),
      };
    }
  }

  /** Names what a request really changes, because Galaxy's form sends all variables with each new name. */
  private findChanges(owner: UserSourceOwner, record: UserSourceRecord, change: UserSourceChange): string[] {
    const current = this.describe(owner.account, record).variables;
    const changed = [
      ...(change.templateVersion === undefined ? [] : ['the template']),
      ...Object.keys(change.secrets ?? {}).map((name) => `the secret ${name}`),
      ...Object.entries(change.variables ?? {}).flatMap(([name, value]) => (current[name] === value ? [] : name)),
    ];
    if (changed.length > 0 && owner.actingAdmin) throw userSourceErrors('impersonated');
    return changed;
  }

  private planNew({ account, view }: UserSourceOwner, given: NewUserSource): UserSourceState {
    const { templateId: id, templateVersion: version } = given;
    const template = this.requireTemplate(account, id, version);
    if (!mayUseTemplate(view, template)) throw userSourceErrors('unknown-template', { id, version });
    return this.merge({ template, variables: {}, secrets: {}, follows: false }, given);
  }

  /**
   * A change that would show stored secrets to somebody new deletes them. Signing in as the user proves too little,
   * because an administrator, or a node that has hosted the account, can create an API key for it.
   */
  private planChange(view: AccountView, record: UserSourceRecord, change: UserSourceChange) {
    const { account } = view;
    const state = this.resolver.open(account, record);
    const { templateVersion: version } = change;
    const template = version === undefined ? state.template : this.requireTemplate(account, record.templateId, version);
    const next = this.merge({ ...state, template }, change);
    const isMoved = template.describeServer(next.variables) !== state.template.describeServer(state.variables);
    const isExposed = isMoved || (next.follows && !state.follows);
    const stored = Object.entries(next.secrets);
    const kept = stored.filter(
      ([name, value]) => !isExposed || value === '' || Object.hasOwn(change.secrets ?? {}, name),
    );
    // This is the last chance to check the settings before their secrets are entered again.
    if (hasAllSecrets(next)) this.resolver.build(view, record, next);
    return { state: { ...next, secrets: Object.fromEntries(kept) }, isReset: kept.length < stored.length };
  }

  private merge(state: UserSourceState, change: UserSourceChange): UserSourceState {
    const { variables, secrets } = state.template.definition;
    const { [FOLLOW_VARIABLE.name]: follows = state.follows, ...given } = change.variables ?? {};
    if (typeof follows !== 'boolean') throw invalidSettingsError(`"${FOLLOW_VARIABLE.label}" must be true or false`);
    if (follows && !this.canFollow(state.template))
      throw invalidSettingsError(
        `sources of this template cannot follow an account, so turn "${FOLLOW_VARIABLE.label}" off`,
      );
    return {
      ...state,
      follows,
      variables: mergeVariables(variables, given, state.variables),
      secrets: mergeSecrets(secrets, change.secrets ?? {}, state.secrets),
    };
  }

  /** Checks the settings, and encrypts the secrets. A secret may still be missing, because they are entered singly. */
  private async seal(
    view: AccountView,
    names: Parameters<UserSourceResolver['build']>[1],
    state: UserSourceState,
  ): Promise<UserSourceSettings> {
    const { template, variables, secrets, follows } = state;
    const source = hasAllSecrets(state) ? this.resolver.build(view, names, state) : undefined;
    const hostKey = source ? await this.learnHostKey(source, state) : state.hostKey;
    const place = { templateId: template.definition.id, templateVersion: template.definition.version, variables };
    const content = { secrets, follows, hostKey, template: template.portable };
    const copies = await this.resolver.vault.seal(view.account, { ...place, uuid: names.uuid }, content);
    return {
      ...place,
      ...copies,
      type: template.type,
      // Missing secrets are named too, because the client shows the tab for entering them only if there is a name.
      secretNames: template.definition.secrets.map(({ name }) => name),
    };
  }

  /** If the server cannot be reached now, each node remembers the key that it sees first. */
  private async learnHostKey(source: FileSource, { hostKey }: UserSourceState): Promise<UserSourceState['hostKey']> {
    const address = getSftpAddress(source);
    if (address === undefined) return undefined;
    if (address === hostKey?.address) return hostKey;
    const key = (await this.deps.checkSource(source).catch(() => undefined))?.hostKey;
    return key === undefined ? undefined : { address, key };
  }

  private write(
    { account }: UserSourceOwner,
    uuid: string,
    plan: (view: AccountView) => Promise<DraftLogEntry[]>,
  ): Promise<UserSourceRecord> {
    const { accountLog } = this.deps;
    return this.mutex.take(account, async () => {
      const drafts = await plan(await accountLog.view(account));
      return requireUserSource((await accountLog.append(account, () => drafts)).view, uuid);
    });
  }

  private requireTemplate(account: string, id: string, version: number): FileSourceTemplate {
    const template = this.resolver.findTemplate(account, id, version);
    if (template === undefined) throw userSourceErrors('unknown-template', { id, version });
    return template;
  }

  private canFollow({ portable }: FileSourceTemplate): boolean {
    return portable !== undefined && this.deps.keyRing.hasNetworkKey;
  }

  private toForm(template: FileSourceTemplate): TemplateForm {
    // The client shows help texts as HTML, so those of a template that another node stored are left out.
    const shown = this.resolver.templates.includes(template) ? undefined : template.portable;
    const { configuration: _, variables, ...texts } = shown ?? template.definition;
    const consent = this.canFollow(template) ? [FOLLOW_VARIABLE] : [];
    return { ...texts, type: template.type, variables: [...variables, ...consent] };
  }
}

/** @throws `user-sources/unknown` */
export function requireUserSource(view: AccountView, uuid: string): UserSourceRecord {
  const record = listUserSources(view).find((one) => one.uuid === uuid);
  if (record === undefined) throw userSourceErrors('unknown', { uuid });
  return record;
}

function hasAllSecrets({ template, secrets }: UserSourceState): boolean {
  return template.definition.secrets.every(({ name }) => Object.hasOwn(secrets, name));
}

/** Galaxy's schema requires version 4. */
function createUuid(random: Random): string {
  return randomHex(random, 15).replace(/^(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-');
}

/** A template that is not portable gives the site's own folders or secrets. */
function mayUseTemplate(view: AccountView | undefined, { portable }: FileSourceTemplate): boolean {
  return portable !== undefined || !isStranger(view);
}
