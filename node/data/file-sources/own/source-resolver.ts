/** Turns the stored record of a user's source into a `FileSource`, with the template that applies at this node. */
import { realpath } from 'node:fs/promises';
import { sep } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { UserSourceRecord } from '../../../../protocol/account/kinds/file-source.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../../protocol/runtime/errors.js';
import { waitAtMost } from '../../../../protocol/runtime/waiting/deadline.js';
import type { UserFileSourceProvider } from '../catalog.js';
import type { PersonalSources } from '../configured/personal-sources.js';
import { type FileSource, type OfferedFileSource, USER_SOURCE_SCHEME } from '../file-sources.js';
import { rejectDataFolderOverlap } from '../source-folder.js';
import { invalidSettingsError, userSourceErrors } from './errors.js';
import { buildFileSource } from './source-settings.js';
import { type UserSourceContent, UserSourceVault, type UserSourceVaultDeps } from './source-vault.js';
import { FileSourceTemplate } from './template.js';
import { mergeVariables, requireSecrets, type TemplateVariables } from './template-fields.js';

export interface UserSourceResolverDeps extends UserSourceVaultDeps {
  accountLog: { view(account: string): Promise<AccountView> };
  /** The folders in which the node stores its own data. */
  ownFolders(): string[];
  personal?: PersonalSources | undefined;
  clock: Clock;
}

/** Everything that decides what a source connects to, with its secrets decrypted. */
export interface UserSourceState extends Omit<UserSourceContent, 'template'> {
  template: FileSourceTemplate;
  variables: TemplateVariables;
}

type SourceNames = Pick<UserSourceRecord, 'uuid' | 'name' | 'description' | 'hidden'>;

const FOLDER_WAIT_MS = 5000;

export function listUserSources(view: AccountView | undefined): UserSourceRecord[] {
  return [...(view?.list('fileSource') ?? [])].sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Returns the host and port of an SFTP source, to which a remembered key belongs. */
export function getSftpAddress(source: FileSource): string | undefined {
  const connection = 'connection' in source ? source.connection : undefined;
  return connection?.type === 'sftp' ? `${connection.host} ${connection.port}` : undefined;
}

export class UserSourceResolver implements UserFileSourceProvider {
  readonly vault: UserSourceVault;
  /** The templates of `uploads.fileSourceTemplates`. */
  templates: readonly FileSourceTemplate[] = [];

  constructor(private readonly deps: UserSourceResolverDeps) {
    this.vault = new UserSourceVault(deps);
  }

  isInUse(): boolean {
    return this.templates.length > 0;
  }

  async sourcesFor(account: string, roots?: readonly string[]): Promise<OfferedFileSource[]> {
    const view = await this.deps.accountLog.view(account);
    const offer = async (record: UserSourceRecord): Promise<OfferedFileSource> => {
      try {
        if (!record.active) throw userSourceErrors('inactive');
        return await this.resolve(view, record, this.open(account, record));
      } catch (error) {
        if (!isDomainError(error)) throw error;
        const problem = describeError(error).replace(/^./, (first) => first.toLowerCase());
        return { ...identify(record), pluginType: record.type, problem };
      }
    };
    const isWanted = ({ uuid, purged }: UserSourceRecord) =>
      !purged && (roots?.some((root) => root.endsWith(uuid)) ?? true);
    return Promise.all(listUserSources(view).filter(isWanted).map(offer));
  }

  /** Lists this node's templates for a user. Another institution's user gets none with local folders or secrets. */
  templatesFor(account: string): readonly FileSourceTemplate[] {
    return this.deps.isOwnUser(account) ? this.templates : this.templates.filter(({ portable }) => portable);
  }

  findTemplate(account: string, id: string, version: number): FileSourceTemplate | undefined {
    return this.templatesFor(account).find(({ definition }) => definition.id === id && definition.version === version);
  }

  /** @throws `user-sources/` + `purged`, `elsewhere`, `key-missing`, `unknown-template` or `bad-template` */
  open(account: string, record: UserSourceRecord): UserSourceState {
    if (record.purged) throw userSourceErrors('purged');
    const { isLocal, template: stored, ...content } = this.vault.open(account, record);
    const { templateId: id, templateVersion: version, variables } = record;
    const local = this.deps.isOwnUser(account) ? this.findTemplate(account, id, version) : undefined;
    // Another institution's template of the same name may lead to another server.
    const isSame = isLocal || isDeepStrictEqual(local?.portable?.configuration, stored?.configuration);
    const template = (isSame ? local : undefined) ?? (stored && new FileSourceTemplate(stored));
    if (template === undefined || (template !== local && template.portable === undefined))
      throw userSourceErrors('unknown-template', { id, version });
    return { ...content, template, variables };
  }

  /**
   * Checks the settings without touching a disk or a server.
   * @throws `user-sources/invalid`
   */
  build(view: AccountView, names: SourceNames, state: UserSourceState): FileSource {
    const { template, variables, secrets, hostKey } = state;
    const settings = template.render({ variables, secrets, user: this.describeUser(view, template) });
    // A template that came with the account is not this administrator's, so its fixed host is not trusted either.
    const hasUserHost = template.hasUserHost || !this.templates.includes(template);
    const source = buildFileSource(template.type, settings, { ...identify(names), hasUserHost, owner: view.account });
    if (!('connection' in source) || source.connection.type !== 'sftp') return source;
    if (hostKey === undefined || hostKey.address !== getSftpAddress(source)) return source;
    return { ...source, connection: { ...source.connection, hostKey: hostKey.key } };
  }

  /** @throws `user-sources/invalid` */
  async resolve(view: AccountView, names: SourceNames, state: UserSourceState): Promise<FileSource> {
    requireSecrets(state.template.definition.secrets, state.secrets);
    // Another institution's node can write a record, and so could skip the administrator's validators.
    if (this.templates.includes(state.template))
      mergeVariables(state.template.definition.variables, {}, state.variables);
    if (state.template.trustsNames) await this.deps.personal?.namesOf(view.account);
    const source = this.build(view, names, state);
    if (!('folder' in source)) return source;
    let outcome: FileSource | string = 'the disk that stores its folder is not responding';
    const locate = async () => {
      const fixed = state.template.fixedFolder(this.describeUser(view, state.template));
      const [root, folder] = await Promise.all([realpath(fixed), realpath(source.folder)]);
      // Users may be able to create symbolic links in the folders that they can name.
      if (!`${folder}${sep}`.startsWith(`${root}${sep}`)) throw new Error('outside the fixed folder');
      for (const own of this.deps.ownFolders()) await rejectDataFolderOverlap([{ ...source, folder }], own);
      return { ...source, folder, isRealPath: true };
    };
    // One message for all causes reveals neither a path nor what exists outside the fixed folder.
    const located = locate().catch(() => 'its folder does not exist, or is outside what the template offers');
    await waitAtMost(
      this.deps.clock,
      FOLDER_WAIT_MS,
      located.then((found) => {
        outcome = found;
      }),
    );
    if (typeof outcome === 'string') throw invalidSettingsError(outcome);
    return outcome;
  }

  /** A user who changes their name must not reach another's folder, so the registered names count there. */
  private describeUser(view: AccountView, { trustsNames }: FileSourceTemplate) {
    const registered = trustsNames ? this.deps.personal?.deps.registry.get(view.account) : undefined;
    const { username = '', email = '' } = registered ?? view.get('account', view.account) ?? {};
    if (registered && (username === '' || email === ''))
      throw invalidSettingsError(
        "your name or address is unconfirmed, cannot name a folder, or was once another account's",
      );
    return { id: view.account, username, email };
  }
}

function identify({ uuid, name, description, hidden }: SourceNames) {
  return { id: uuid, label: name, doc: description ?? '', uriRoot: USER_SOURCE_SCHEME + uuid, isHidden: hidden };
}
