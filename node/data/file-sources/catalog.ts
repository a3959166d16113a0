/** Decides which file sources a user has. Every route, upload job and export asks here. */
import { describeError } from '../../../protocol/runtime/errors.js';
import {
  type FileSource,
  type FolderFileSource,
  filterAllowedFileSources,
  type OfferedFileSource,
  USER_SOURCE_SCHEME,
} from './file-sources.js';

export interface FileSourceCatalogDeps {
  /** The names of an account's roles and groups at this node. */
  membershipsOf(account: string): { roles: readonly string[]; groups: readonly string[]; isAdmin: boolean };
}

export interface FileSourceCatalogOptions {
  /** The value of `uploads.fileSources`. */
  sources: readonly FileSource[];
}

/** The sources that users add themselves. Their `uriRoot` is `gxuserfiles://UUID`. */
export interface UserFileSourceProvider {
  /** Whether users can have own sources at this node. */
  isInUse(): boolean;
  /** Returns a source that cannot be used as an `UnavailableFileSource`, so that it does not hide the others. */
  sourcesFor(account: string): Promise<OfferedFileSource[]>;
}

export class FileSourceCatalog {
  private provider: UserFileSourceProvider | undefined;

  constructor(
    private readonly deps: FileSourceCatalogDeps,
    private readonly options: FileSourceCatalogOptions,
  ) {}

  useProvider(provider: UserFileSourceProvider): void {
    this.provider = provider;
  }

  /**
   * Returns the sources of an account, for `parseFileSourceUri`. Without an account, returns those that are the same
   * for everyone. Contacts no server.
   */
  async sourcesFor(account: string | undefined): Promise<OfferedFileSource[]> {
    if (account === undefined) return filterAllowedFileSources(this.options.sources, { groups: [] });
    return [
      ...filterAllowedFileSources(this.options.sources, this.deps.membershipsOf(account)),
      ...(await this.ownSources(account)),
    ];
  }

  /** Whether Galaxy's client should offer remote files to an account. */
  hasSourcesFor(account: string | undefined): boolean {
    const user = account === undefined ? { groups: [] } : this.deps.membershipsOf(account);
    return filterAllowedFileSources(this.options.sources, user).length > 0 || (this.provider?.isInUse() ?? false);
  }

  /** The folders that are the same for all who may use them, and whose files can therefore be linked. */
  get sharedFolders(): FolderFileSource[] {
    return this.options.sources.filter((source) => 'folder' in source);
  }

  private async ownSources(account: string): Promise<OfferedFileSource[]> {
    try {
      return (await this.provider?.sourcesFor(account)) ?? [];
    } catch (error) {
      const all = { id: '_own', label: 'Your own storage', doc: '', uriRoot: USER_SOURCE_SCHEME, isHidden: true };
      return [{ ...all, problem: describeError(error) }];
    }
  }
}
