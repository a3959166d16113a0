/**
 * Chooses the log for a change to a library, so that no change depends on another node. The caller has checked the
 * permissions. A change goes to the library owner's log if this node can write it, and otherwise to the institution's
 * or the user's.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { deriveLibraryPartMarkerId } from '../../../protocol/account/kinds/library-parts.js';
import type { AccountRecordKind, AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { getOwnerView } from '../sharing/owner-view.js';
import { dataLibraryErrors } from './errors.js';
import { DataLibraryFinder, type DataLibraryFinderDeps } from './library-finder.js';
import { MultiLogDataLibraryView } from './library-view.js';

export type DataLibraryAccountLog = Pick<AccountLog, 'append' | 'view'>;

export interface DataLibraryLogWriterDeps extends DataLibraryFinderDeps {
  log: DataLibraryAccountLog & DataLibraryFinderDeps['log'];
  clock?: Pick<Clock, 'now'>;
}

const EDITED_KINDS: Record<string, AccountRecordKind | undefined> = {
  'library.updated': 'library',
  'library_folder.updated': 'libraryFolder',
  'dataset.updated': 'dataset',
  'dataset.purged': 'dataset',
};

export class DataLibraryLogWriter {
  constructor(private readonly deps: DataLibraryLogWriterDeps) {}

  /**
   * Returns the id of the log that receives a user's changes to the library.
   * @throws `libraries/other-institution`, `libraries/local-only-elsewhere`
   */
  logFor(view: AccountView, user: string | undefined): string {
    const host = this.deps.libraryHost;
    if (host === undefined || !(view instanceof MultiLogDataLibraryView)) return view.account;
    // Skip the library owner's log if that account is disabled: erasure disables it first, and nothing should be added
    // to a log that is about to be erased.
    if (host.isHome(view.account) && !isDisabled(view)) return view.account;
    const isOwn = view.institution === host.ownInstitution();
    // A local-only library must not use the institution's log, which is replicated outside the institution.
    if (isOwn && !host.isLocalOnly(view.account)) return host.ownInstitution();
    if (user !== undefined && host.isHome(user)) return user;
    if (host.isHome(view.account)) return view.account;
    throw dataLibraryErrors(isOwn ? 'local-only-elsewhere' : 'other-institution');
  }

  /**
   * Returns the account in which a library upload runs, and links it to the library. An institution's log cannot run
   * jobs.
   */
  async accountForUpload(view: AccountView, user: string): Promise<AccountView> {
    if (!(view instanceof MultiLogDataLibraryView)) return view;
    const chosen = this.logFor(view, user);
    const account = isRoleGroupQuotaLogId(chosen) ? user : chosen;
    return (await this.deps.log.append(account, (now) => buildLibraryContributorLinkDrafts(view, now))).view;
  }

  /**
   * Returns an account log adapter through which any service can add items to a library that spans several logs, as if
   * it were one account.
   */
  adding(view: AccountView, user: string | undefined): DataLibraryAccountLog {
    if (this.deps.libraryHost === undefined || !(view instanceof MultiLogDataLibraryView)) return this.deps.log;
    return { view: async () => view, append: (_account, build) => this.append(view, user, build) };
  }

  /**
   * Returns an account log adapter for editing a library. Unlike `adding`, it fetches the library's logs before each
   * write, so that a recent edit does not override the new one.
   */
  editing(given: AccountView, user: string | undefined): DataLibraryAccountLog {
    const view = getOwnerView(given);
    const log = this.adding(view, user);
    if (!(view instanceof MultiLogDataLibraryView)) return log;
    return {
      view: async () => view,
      append: async (account, build) => {
        const fresh = await new DataLibraryFinder(this.deps).open(view.library, view.account, 0);
        for (const part of fresh?.parts ?? []) view.include(part);
        return log.append(account, build);
      },
    };
  }

  /** Whether the library belongs to another institution, where this node's administrators have no special rights. */
  isForeign(given: AccountView): boolean {
    const view = getOwnerView(given);
    return view instanceof MultiLogDataLibraryView && view.institution !== this.deps.libraryHost?.ownInstitution();
  }

  private async append(
    view: MultiLogDataLibraryView,
    user: string | undefined,
    build: Parameters<DataLibraryAccountLog['append']>[1],
  ): ReturnType<DataLibraryAccountLog['append']> {
    for (;;) {
      const account = this.logFor(view, user);
      let isStillChosen = true;
      const { entries } = await this.deps.log.append(account, (now) => {
        isStillChosen = this.logFor(view.include(now), user) === account;
        if (!isStillChosen) return [];
        const built = build(view);
        const { drafts, also } = Array.isArray(built) ? { drafts: built, also: [] } : built;
        const link = drafts.length > 0 ? buildLibraryContributorLinkDrafts(view, now) : [];
        return { drafts: [...link, ...drafts.map((draft) => this.toEditIfNeeded(view, account, draft))], also };
      });
      if (isStillChosen) return { entries, view };
    }
  }

  /**
   * Converts an update of a library record to a `library.edited` entry, unless writing the plain update to the log of
   * `account` has the same effect.
   */
  private toEditIfNeeded(view: MultiLogDataLibraryView, account: string, draft: DraftLogEntry): DraftLogEntry {
    const kind = EDITED_KINDS[draft.type];
    const id = String(draft.payload.id);
    const holder = kind && view.holderOf(kind, id);
    if (holder === undefined) return draft;
    const revisions = Array.from(view.editsOf(id).values(), ({ revision }) => revision + 1);
    const isCurators = holder.account === view.account;
    if (isCurators && account === view.account && revisions.length === 0) return draft;
    const payload: JsonObject = { ...draft.payload, revision: Math.max(this.deps.clock?.now() ?? 0, ...revisions) };
    if (draft.type === 'dataset.purged') {
      if (account !== view.account && account !== view.institution) throw dataLibraryErrors('other-institution');
      payload.purged = true;
    }
    if (payload.metadata !== undefined) {
      const merged = { ...view.get('dataset', id)?.metadata, ...(payload.metadata as JsonObject) };
      payload.metadata = Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== null));
    }
    return { type: 'library.edited', payload };
  }
}

function isDisabled(view: AccountView): boolean {
  return view.get('account', view.account)?.deleted ?? false;
}

/**
 * Builds the `library.linked` entry through which readers find a log's contributions. Empty if it is unnecessary or
 * exists.
 */
export function buildLibraryContributorLinkDrafts(
  view: Pick<MultiLogDataLibraryView, 'library' | 'account'>,
  log: AccountView,
): DraftLogEntry[] {
  const id = deriveLibraryPartMarkerId(view.library, log.account);
  const curator = isRoleGroupQuotaLogId(view.account) ? undefined : view.account;
  if (log.account === curator || log.get('libraryLink', id)?.contributes) return [];
  return [createDraftEntry('library.linked', { id, library: view.library, curator, contributes: true })];
}
