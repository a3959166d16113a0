/**
 * Chooses the log for a change to a library, so that no change depends on another node. The caller has checked the
 * permissions. A change goes to the curator's log if this node can write it, and otherwise to the institution's or the user's.
 */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { libraryLinkId } from '../../../protocol/account/kinds/library-parts.js';
import type { AccountView, RecordKind } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isInstitutionLog } from '../../../protocol/trust/institution.js';
import { libraryErrors } from './errors.js';
import { LibraryFinder, type LibraryFinderDeps } from './library-finder.js';
import { LibraryView } from './library-view.js';

export type LibraryLog = Pick<AccountLog, 'append' | 'view'>;

export interface LibraryWriterDeps extends LibraryFinderDeps {
  log: LibraryLog & LibraryFinderDeps['log'];
  clock?: Pick<Clock, 'now'>;
}

const EDITED_KINDS: Record<string, RecordKind | undefined> = {
  'library.updated': 'library',
  'library_folder.updated': 'libraryFolder',
  'dataset.updated': 'dataset',
  'dataset.purged': 'dataset',
};

export class LibraryWriter {
  constructor(private readonly deps: LibraryWriterDeps) {}

  /** The log that takes a user's changes. Errors: `libraries/other-institution`. */
  logFor(view: AccountView, user: string | undefined): string {
    const host = this.deps.libraryHost;
    if (host === undefined || !(view instanceof LibraryView)) return view.account;
    // An erasure disables the curator first, so that nothing is added to a log that is about to go.
    if (host.isHome(view.account) && !isDisabled(view)) return view.account;
    const isOwn = view.institution === host.ownInstitution();
    // The institution's log is replicated outside the institution.
    if (isOwn && host.isUpgraded() && !host.isLocalOnly?.(view.account)) return host.ownInstitution();
    if (user !== undefined && host.isHome(user)) return user;
    if (host.isHome(view.account)) return view.account;
    throw libraryErrors(isOwn ? 'older-members' : 'other-institution');
  }

  /** The account in which an upload runs, now linked to the library. An institution's log cannot run jobs. */
  async accountForUpload(view: AccountView, user: string): Promise<AccountView> {
    if (!(view instanceof LibraryView)) return view;
    const chosen = this.logFor(view, user);
    const account = isInstitutionLog(chosen) ? user : chosen;
    return (await this.deps.log.append(account, (now) => contributionLink(view, now))).view;
  }

  /** A stand-in for the account log, through which any service adds to the library as if it were one account. */
  adding(view: AccountView, user: string | undefined): LibraryLog {
    if (this.deps.libraryHost === undefined || !(view instanceof LibraryView)) return this.deps.log;
    return { view: async () => view, append: (_account, build) => this.append(view, user, build) };
  }

  /** As `adding`, for changes. It fetches the logs first, so that an edit of a moment ago does not outrank the change. */
  editing(view: AccountView, user: string | undefined): LibraryLog {
    const log = this.adding(view, user);
    if (!(view instanceof LibraryView)) return log;
    return {
      view: async () => view,
      append: async (account, build) => {
        const fresh = await new LibraryFinder(this.deps).open(view.library, view.account, 0);
        for (const part of fresh?.parts ?? []) view.include(part);
        return log.append(account, build);
      },
    };
  }

  /** An administrator's rights do not extend to another institution's library. */
  isForeign(view: AccountView): boolean {
    return view instanceof LibraryView && view.institution !== this.deps.libraryHost?.ownInstitution();
  }

  private async append(
    view: LibraryView,
    user: string | undefined,
    build: Parameters<LibraryLog['append']>[1],
  ): ReturnType<LibraryLog['append']> {
    for (;;) {
      const account = this.logFor(view, user);
      let isStillChosen = true;
      const { entries } = await this.deps.log.append(account, (now) => {
        isStillChosen = this.logFor(view.include(now), user) === account;
        if (!isStillChosen) return [];
        const built = build(view);
        const { drafts, also } = Array.isArray(built) ? { drafts: built, also: [] } : built;
        const link = drafts.length > 0 ? contributionLink(view, now) : [];
        return { drafts: [...link, ...drafts.map((draft) => this.placed(view, account, draft))], also };
      });
      if (isStillChosen) return { entries, view };
    }
  }

  /** Turns the update of a record into an edit, unless writing the update to this log has the same effect. */
  private placed(view: LibraryView, account: string, draft: Draft): Draft {
    const kind = EDITED_KINDS[draft.type];
    const id = String(draft.payload.id);
    const holder = kind && view.holderOf(kind, id);
    if (holder === undefined) return draft;
    const revisions = Array.from(view.editsOf(id).values(), ({ revision }) => revision + 1);
    const isCurators = holder.account === view.account;
    if (isCurators && account === view.account && revisions.length === 0) return draft;
    // An older member reads the curator's log alone, and would ignore a new restriction.
    if (isCurators && !this.deps.libraryHost?.isUpgraded()) throw libraryErrors('older-members');
    const payload: JsonObject = { ...draft.payload, revision: Math.max(this.deps.clock?.now() ?? 0, ...revisions) };
    if (draft.type === 'dataset.purged') {
      if (account !== view.account && account !== view.institution) throw libraryErrors('other-institution');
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

/** The entry by which readers find a log's contributions, unless the log needs none or has it. */
export function contributionLink(view: Pick<LibraryView, 'library' | 'account'>, log: AccountView): Draft[] {
  const id = libraryLinkId(view.library, log.account);
  const curator = isInstitutionLog(view.account) ? undefined : view.account;
  if (log.account === curator || log.get('libraryLink', id)?.contributes) return [];
  return [draftOf('library.linked', { id, library: view.library, curator, contributes: true })];
}
