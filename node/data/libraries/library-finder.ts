/** Finds the logs that hold a library, updates their copies at this node, and joins them into one view. */
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../protocol/account/kind.js';
import { deriveLibraryPartMarkerId } from '../../../protocol/account/kinds/library-parts.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { createMultiLogDataLibraryView, type MultiLogDataLibraryView } from './library-view.js';

/**
 * Node services needed for libraries that span several logs. Without them, a library is entirely in its owner's log.
 */
export interface MultiAccountLibraryServices {
  /** Returns the id of the log of this node's institution. */
  ownInstitution(): string;
  institutionOf(account: string): string | undefined;
  isLocalOnly(account: string): boolean;
  /** Whether this node's copy of an institution's log is too old for access decisions. */
  isUnconfirmed(institution: string | undefined): boolean;
  isHome(account: string): boolean;
  /** Returns the logs that the repository knows to hold parts of these libraries. Empty if it is unreachable. */
  linkedLogs(libraries: readonly string[], maxAgeMs?: number): Promise<string[]>;
  /** Updates this node's copies of the logs from those holders that respond. */
  refresh(logs: readonly string[], maxAgeMs?: number): Promise<void>;
}

export interface DataLibraryFinderDeps {
  log: Pick<AccountLog, 'view' | 'listedFor'>;
  libraryHost?: MultiAccountLibraryServices | undefined;
}

export class DataLibraryFinder {
  constructor(private readonly deps: DataLibraryFinderDeps) {}

  /**
   * Updates a library's logs and returns their joined view. `holder` is a log with the library's record or a link to
   * it.
   */
  async open(library: string, holder: string, maxAgeMs?: number): Promise<MultiLogDataLibraryView | undefined> {
    return (await this.openAll([{ id: library, account: holder }], maxAgeMs))[0];
  }

  /** Updates and returns every library for which this node holds a log. */
  async all(maxAgeMs?: number): Promise<MultiLogDataLibraryView[]> {
    return this.openAll(await this.listed(), maxAgeMs);
  }

  /** Returns every library for which this node holds a log, without contacting other nodes. */
  async allHeld(): Promise<MultiLogDataLibraryView[]> {
    return this.join(await this.listed());
  }

  private async listed(): Promise<{ id: string; account: string }[]> {
    const listed = [];
    for await (const one of this.deps.log.listedFor(PUBLISHED_RECORDS_INDEX_KEY, 'library')) {
      listed.push(one);
    }
    return listed;
  }

  private async openAll(
    libraries: { id: string; account: string }[],
    maxAgeMs?: number,
  ): Promise<MultiLogDataLibraryView[]> {
    const host = this.deps.libraryHost;
    if (host === undefined) return this.join(libraries);
    const logs = new Set(
      await host.linkedLogs(
        libraries.map(({ id }) => id),
        maxAgeMs,
      ),
    );
    // Repeat until no new logs appear: a fetched log can link to the library owner's log, which must be fetched too.
    for (let fetched = 0; ; fetched = logs.size) {
      for (const { id, account } of libraries)
        for (const part of await this.partsOf(id, account)) logs.add(part.account);
      if (logs.size === fetched) return this.join(libraries);
      await host.refresh([...logs].slice(fetched), maxAgeMs);
    }
  }

  private async join(libraries: { id: string; account: string }[]): Promise<MultiLogDataLibraryView[]> {
    const views: MultiLogDataLibraryView[] = [];
    for (const { id, account } of libraries) {
      const view = createMultiLogDataLibraryView(id, await this.partsOf(id, account), (one) =>
        this.deps.libraryHost?.institutionOf(one),
      );
      if (view !== undefined) views.push(view);
    }
    return views;
  }

  private async partsOf(library: string, holder: string): Promise<AccountView[]> {
    const { log } = this.deps;
    const accounts = new Set([holder]);
    for await (const { account } of log.listedFor(library, 'libraryLink')) accounts.add(account);
    const parts: AccountView[] = [];
    for (const account of accounts) {
      const part = await log.view(account);
      parts.push(part);
      const link = part.get('libraryLink', deriveLibraryPartMarkerId(library, account));
      if (link?.curator !== undefined) accounts.add(link.curator);
    }
    return parts;
  }
}

/** Returns the ids of the libraries that may contain a record. Empty for a record in one of the account's histories. */
export function getCandidateLibraryIdsForItem(view: AccountView, id: string): string[] {
  if (view.get('library', id)) return [id];
  const item = view.get('dataset', id) ?? view.get('collection', id) ?? view.get('job', id);
  const folder = view.get('libraryFolder', item?.history ?? id);
  if (folder !== undefined) return [folder.library];
  if (item === undefined || view.get('history', item.history)) return [];
  // The item's folder is in another log, so the item may be in any library that this log is linked to.
  return getLibraryIdsInLog(view);
}

/** Returns the ids of the libraries of which the account's log holds a part. */
export function getLibraryIdsInLog(view: AccountView): string[] {
  const linked = Array.from(view.list('libraryLink'), ({ library }) => library);
  return [...new Set([...Array.from(view.list('library'), ({ id }) => id), ...linked])];
}
