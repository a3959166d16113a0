/** Decides which file sources a user has. Every route, upload job and export asks here. */
import { describeError } from '../../../protocol/runtime/errors.js';
import type { ConfigFileProblem } from '../../formats/config-problems.js';
import type { SourceUserNames } from './configured/name-registry.js';
import type { PersonalSources } from './configured/personal-sources.js';
import {
  type FileSource,
  type FolderFileSource,
  filterAllowedFileSources,
  findUriSource,
  getUriRoot,
  IMPORT_FOLDER_URI,
  type OfferedFileSource,
  toUnavailableSource,
  type UnavailableFileSource,
  USER_FOLDER_URI,
  USER_IMPORT_FOLDER_URI,
  USER_SOURCE_SCHEME,
} from './file-sources.js';
import { type BareUriPlace, qualifySource, resolveUriSource, toBareUri } from './institution-uris.js';
import type { FileSourceTemplate } from './own/template.js';
import type { SourcePlaces } from './source-places.js';

interface UserMemberships {
  roles: readonly string[];
  groups: readonly string[];
}

/** An `anonymous` user has not signed in, and a `stranger` has registered without any proof. */
export type UserStanding = 'anonymous' | 'stranger' | 'known';

export interface FileSourceCatalogDeps {
  /** The names of an account's roles and groups at this node. */
  membershipsOf(account: string): UserMemberships & { isAdmin: boolean };
  standingOf(account: string): Promise<UserStanding>;
  /** Without it, no source may depend on a user's names. */
  personal?: PersonalSources;
  /** Without it, the node counts as standalone. */
  places: SourcePlaces | undefined;
}

export interface FileSourceCatalogOptions {
  /** Folders from which only linked datasets are read. */
  linkedFolders?: readonly FolderFileSource[];
  /** The value of `uploads.fileSources`. */
  sources: readonly FileSource[];
}

/** An entry of file_sources_conf.yml. */
export interface ConfiguredSource {
  identity: Omit<UnavailableFileSource, 'problem'>;
  /** Whether it has no rule about roles or groups. */
  isOpen: boolean;
  /** Whether it is closed to other institutions' users, unless its rules require a role or group that they have. */
  isForOwnUsers: boolean;
  admits(user: UserMemberships): boolean;
  /** The names that `build` needs. If there are none, the source is the same for all users. */
  userFields: readonly (keyof SourceUserNames)[];
  /** Its local folder, or the one that contains the folders of all users. */
  folder: string | undefined;
  /** Set if the entry cannot be used. */
  problem?: string;
  build(names: Partial<SourceUserNames>): OfferedFileSource;
}

/** What `uploads.fileSourcesConf` and `uploads.userFolder` configure. */
export interface FileSourceConf {
  sources: readonly ConfiguredSource[];
  /** The entries that users fill in, as templates for their own sources. */
  templates: readonly FileSourceTemplate[];
  /** The local folders of the entries that are left out. A mistake must not show them to jobs. */
  closedFolders?: readonly string[];
  problems: readonly ConfigFileProblem[];
}

export const EMPTY_SOURCE_CONF: FileSourceConf = { sources: [], templates: [], problems: [] };

/** The sources that users add themselves. Their `uriRoot` is `gxuserfiles://UUID`. */
export interface UserFileSourceProvider {
  /** Whether users can have own sources at this node. */
  isInUse(): boolean;
  readonly templates?: readonly Pick<FileSourceTemplate, 'trustsNames' | 'folder'>[];
  /** Returns a source that cannot be used as an `UnavailableFileSource`, so that it does not hide the others. */
  sourcesFor(account: string, roots?: readonly string[]): Promise<OfferedFileSource[]>;
}

const ALL_OWN_SOURCES = { id: '_own', label: 'Your own storage', doc: '', uriRoot: USER_SOURCE_SCHEME, isHidden: true };

const NEEDS_PROOF = 'it is only for users whose address is proved. Ask the administrator to verify yours';

export class FileSourceCatalog {
  conf = EMPTY_SOURCE_CONF;
  private provider: UserFileSourceProvider | undefined;

  constructor(
    readonly deps: FileSourceCatalogDeps,
    private readonly options: FileSourceCatalogOptions,
  ) {}

  get places(): SourcePlaces | undefined {
    return this.deps.places;
  }

  useProvider(provider: UserFileSourceProvider): void {
    this.provider = provider;
  }

  /**
   * Returns the sources of an account, for `parseFileSourceUri`. Without an account, returns those that are the same
   * for everyone. With `uris`, returns only those that they name, and touches no other's folder or secrets. A URI that
   * holds at another institution gets an unavailable source. Pass `recordedPlace` if it is known where they were chosen.
   */
  async sourcesFor(
    account: string | undefined,
    uris?: readonly string[],
    recordedPlace?: BareUriPlace,
  ): Promise<OfferedFileSource[]> {
    const institution = this.places?.institution;
    const barePlace = recordedPlace ?? this.places?.getDefaultPlace(account) ?? 'here';
    if (uris === undefined) {
      const all = await this.listLocalSources(account);
      return barePlace === 'here' ? all : all.map((source) => qualifySource(source, institution));
    }
    const samples = [...new Map(uris.map((uri) => [getUriRoot(uri), uri])).values()];
    const sources = await this.listLocalSources(account, samples.map(toBareUri).map(getUriRoot));
    return samples.flatMap((uri) => resolveUriSource(sources, uri, { institution, barePlace }) ?? []);
  }

  /** Returns the schemes that mean nothing for an account. The node that it has moved from may serve any of them. */
  async listUnservedSchemes(account: string): Promise<string[]> {
    if (this.places?.mayMeanOtherNode(account)) return [];
    const stock = [USER_FOLDER_URI, IMPORT_FOLDER_URI, USER_IMPORT_FOLDER_URI].filter(
      (scheme) => !this.conf.sources.some(({ identity }) => identity.uriRoot === scheme),
    );
    const hasOwn = this.provider?.isInUse() || (await this.ownSources(account)).length > 0;
    return hasOwn ? stock : [...stock, USER_SOURCE_SCHEME];
  }

  private async listLocalSources(account: string | undefined, roots?: readonly string[]): Promise<OfferedFileSource[]> {
    if (roots?.length === 0) return [];
    const standing = account === undefined ? 'known' : await this.deps.standingOf(account);
    // A visitor can name a source in an imported archive, whose deferred datasets a tool then reads.
    if (standing === 'anonymous') {
      const open = await this.listLocalSources(undefined, roots);
      return open.map((source) => toUnavailableSource(source, 'it needs a registered account. Sign in first'));
    }
    const select = <S extends Pick<FileSource, 'id' | 'uriRoot'>>(sources: S[]) => {
      const named = roots && new Set(roots.map((root) => findUriSource(sources, root)));
      return sources.filter((source) => named?.has(source) ?? true);
    };
    const wanted = new Set(select(this.conf.sources.map(({ identity }) => identity)));
    const configured = this.conf.sources.filter(({ identity }) => wanted.has(identity));
    const offers = await Promise.all(configured.map((source) => this.offer(source, account)));
    const hasOwn = account !== undefined && (roots === undefined || select([ALL_OWN_SOURCES]).length > 0);
    const sources = [
      ...offers.filter((source) => source !== undefined),
      ...select([...this.listPlainSources(account), ...(hasOwn ? await this.ownSources(account, roots) : [])]),
    ];
    const owned = sources.map((source) => ('connection' in source ? { ...source, account } : source));
    if (standing !== 'stranger') return owned;
    const unearned = this.listSourcesWithoutRole();
    const close = (source: OfferedFileSource) => ({ ...toUnavailableSource(source, NEEDS_PROOF), isHidden: true });
    return owned.map((source) => (unearned.has(source.id) ? close(source) : source));
  }

  /** Lists the site's sources that a user gets without any role or group. */
  private listSourcesWithoutRole(): Set<string> {
    const nobody = { roles: [], groups: [] };
    const configured = this.conf.sources.filter((source) => source.isOpen || source.admits(nobody));
    const sources = [...configured.map(({ identity }) => identity), ...this.listPlainSources(undefined)];
    return new Set(sources.map(({ id }) => id));
  }

  /** Whether Galaxy's client should offer remote files to an account. */
  hasSourcesFor(account: string | undefined): boolean {
    const hasConfigured = this.conf.sources.some((source) => this.isShown(source, account));
    return hasConfigured || this.listPlainSources(account).length > 0 || (this.provider?.isInUse() ?? false);
  }

  /** Whether an account has a writable source, or can add one. */
  hasWritableFor(account: string | undefined): boolean {
    const isWritable = this.conf.sources.some((source) => source.identity.writable && this.isShown(source, account));
    return isWritable || (this.provider?.isInUse() ?? false);
  }

  /** Whether an account has one of Galaxy's stock sources, such as `gxftp://`. */
  hasStockSource(account: string | undefined, uriRoot: string): boolean {
    return this.conf.sources.some((source) => source.identity.uriRoot === uriRoot && this.isShown(source, account));
  }

  /** The folders that are the same for all who may use them, and whose files can therefore be linked. */
  get sharedFolders(): FolderFileSource[] {
    const shared = this.conf.sources.filter(({ folder, userFields }) => folder && userFields.length === 0);
    return [...shared.map(({ build }) => build({})), ...this.options.sources].filter((source) => 'folder' in source);
  }

  /** The folders in which the file of a linked dataset may be. */
  get linkedFolders(): FolderFileSource[] {
    return [...(this.options.linkedFolders ?? []), ...this.sharedFolders];
  }

  /** Every local folder that a source exposes, or would expose without its error. */
  get exposedFolders(): string[] {
    const all = [
      ...this.conf.sources,
      ...this.options.sources,
      ...(this.options.linkedFolders ?? []),
      ...(this.provider?.templates ?? []),
    ];
    return [...all.flatMap((one) => ('folder' in one && one.folder) || []), ...(this.conf.closedFolders ?? [])];
  }

  /** Whether users' addresses or public names decide what they can reach. */
  get needsNames(): boolean {
    return (
      this.conf.sources.some(dependsOnNames) || (this.provider?.templates?.some((one) => one.trustsNames) ?? false)
    );
  }

  /** Deletes what this node stores for an erased account's sources. */
  async erase(account: string): Promise<void> {
    await this.deps.personal?.erase(
      account,
      this.conf.sources,
      this.provider?.templates?.some((one) => one.trustsNames),
    );
  }

  private listPlainSources(account: string | undefined): FileSource[] {
    const user = account === undefined ? { groups: [] } : this.deps.membershipsOf(account);
    return filterAllowedFileSources(this.options.sources, user);
  }

  /** A guess without waiting, for the client's switches. */
  private isShown(source: ConfiguredSource, account: string | undefined): boolean {
    if (source.problem !== undefined || this.isClosedToGuest(source, account)) return false;
    if (source.isOpen || account === undefined) return source.isOpen;
    const user = this.deps.membershipsOf(account);
    return user.isAdmin || source.admits(user) || namesPrivateRole(source);
  }

  private async offer(source: ConfiguredSource, account: string | undefined): Promise<OfferedFileSource | undefined> {
    if (this.isClosedToGuest(source, account)) return undefined;
    if (!source.isOpen && (account === undefined || !(await this.mayUse(source, account)))) return undefined;
    if (source.problem !== undefined) return { ...source.build({}), isHidden: true };
    if (source.userFields.length === 0) return source.build({});
    if (account === undefined) return undefined;
    return this.deps.personal?.build(source, account).catch((error: unknown) => {
      return { ...source.identity, isPersonal: true, problem: describeError(error) };
    });
  }

  /** Another institution's user has no roles or groups here unless given some, and would pass a rule such as `not students`. */
  private isClosedToGuest(source: ConfiguredSource, account: string | undefined): boolean {
    if (!source.isForOwnUsers || account === undefined || this.deps.personal?.deps.isOwnUser(account) !== false)
      return false;
    return source.admits({ roles: [], groups: [] }) && !this.deps.membershipsOf(account).isAdmin;
  }

  private async mayUse(source: ConfiguredSource, account: string): Promise<boolean> {
    const user = this.deps.membershipsOf(account);
    if (user.isAdmin || !namesPrivateRole(source)) return user.isAdmin || source.admits(user);
    const { email } = (await this.deps.personal?.namesOf(account).catch(() => undefined)) ?? {};
    // Without a trusted address, a rule that excludes one cannot be evaluated.
    if (email === undefined) return !/\bnot\b/i.test(source.identity.accessRules?.roles ?? '') && source.admits(user);
    return source.admits({ ...user, roles: [...user.roles, email] });
  }

  private async ownSources(account: string, roots?: readonly string[]): Promise<OfferedFileSource[]> {
    try {
      return (await this.provider?.sourcesFor(account, roots)) ?? [];
    } catch (error) {
      return [{ ...ALL_OWN_SOURCES, problem: describeError(error) }];
    }
  }
}

/** In Galaxy, each user has a role that is named after their e-mail address. */
export function namesPrivateRole({ identity }: ConfiguredSource): boolean {
  return identity.accessRules?.roles?.includes('@') ?? false;
}

/** Whether a user's address or public name decides what a source is, or who may use it. */
function dependsOnNames(source: ConfiguredSource): boolean {
  return source.userFields.some((field) => field !== 'id') || namesPrivateRole(source);
}
