/**
 * What an owner says of who reads her histories and datasets. Everything is an entry of her log, so it goes where she goes.
 *
 * Whoever is given a history does not thereby get the datasets in it that are restricted: the owner is asked first, and
 * opens them to everybody or to those users alone (by a role of them together), or shares without them.
 */

import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, HistoryRecord } from '../../../protocol/account/records.js';
import type { RestrictionChange } from '../../../protocol/calls/account.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { writerOf } from '../bulk/changes.js';
import type { Step } from '../bulk/plan.js';
import { datasetErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { itemsIn } from '../histories/item-walk.js';
import { LibraryView } from '../libraries/library-view.js';
import { LibraryWriter } from '../libraries/library-writer.js';
import { type Community, hasAccess, mayManage, type Reader } from './access.js';
import { CopyRestrictions, type CopyRestrictionsDeps, ownCopySteps } from './copy-restrictions.js';
import { restrictionDraft, restrictionOf } from './restrictions.js';
import type { Person, ShownThings } from './shareables.js';

export type ShareOption = 'make_public' | 'make_accessible_to_shared' | 'no_changes';

/** How a wish to share went. Nothing was changed unless `isShared`. */
export interface ShareReport {
  isShared: boolean;
  /** Datasets that some of those users cannot read. */
  closed: { id: string; name: string }[];
  accessible: number;
  problems: string[];
}

export interface Permissions {
  access: string[];
  manage: string[];
}

/** Datasets that one request may open or close. */
const DATASETS_MAX = 50_000;

export class Sharing {
  readonly copies: CopyRestrictions;

  constructor(
    private readonly deps: CopyRestrictionsDeps & {
      clock: Clock;
      community: Community;
      shown: Pick<ShownThings<'history'>, 'sharing'>;
    },
  ) {
    this.copies = new CopyRestrictions(deps);
  }

  /** The whole list of users, so who is not in it loses it. */
  async shareWith(
    account: string,
    id: string,
    people: readonly Person[],
    option: ShareOption | undefined,
  ): Promise<ShareReport> {
    let report: ShareReport = { isShared: false, closed: [], accessible: 0, problems: [] };
    const { community, shown } = this.deps;
    const opened = this.opened.bind(this);
    function* steps(now: AccountView): Iterable<Step | undefined> {
      const record = owned(now, id);
      const added = people.filter((person) => !Object.hasOwn(record.sharedWith, person.account));
      const datasets: DatasetRecord[] = [];
      const closed: DatasetRecord[] = [];
      for (const one of itemsIn(now, id, 'dataset')) {
        yield;
        if (one.purged) continue;
        datasets.push(one);
        if (added.some((person) => !hasAccess(person.account, now, one, community))) closed.push(one);
      }
      const problems = added.length > 0 && datasets.length === 0 ? ['You cannot share an empty history.'] : [];
      const isShared = problems.length === 0 && (closed.length === 0 || option !== undefined);
      report = {
        isShared,
        closed: isShared ? [] : closed.map((dataset) => ({ id: dataset.id, name: dataset.name })),
        accessible: datasets.length - closed.length,
        problems,
      };
      if (!isShared) return;
      const readers = people.map((one) => one.account);
      yield* opened(now, closed, readers, option);
      yield* shown.sharing(owned(now, id), people);
    }
    await writerOf(this.deps).write(account, { name: 'sharing a history', steps });
    return report;
  }

  /** Before a history is for everybody: what is restricted in it is no longer. */
  async openDatasets(account: string, id: string): Promise<void> {
    await writerOf(this.deps).write(account, {
      name: 'opening the datasets of a history',
      *steps(now) {
        owned(now, id);
        for (const one of itemsIn(now, id, 'dataset')) {
          yield !one.purged && restrictionOf(now, one).length > 0 ? withAccess([one], [])[0] : undefined;
        }
      },
    });
  }

  /**
   * Only the owner reads what is in these histories (undefined: all of hers), and what will be made in them. Returns
   * whether one of them was shared.
   */
  async closeHistories(account: string, id: string | undefined): Promise<boolean> {
    let wasShared = false;
    let changes: RestrictionChange[] = [];
    function* steps(now: AccountView): Iterable<Step | undefined> {
      const histories = id === undefined ? [...now.list('history')] : [owned(now, id)];
      // The histories are closed first: that takes most from other people, and what is made meanwhile is closed too.
      for (const { id: history, importable, published, sharedWith, newAccess } of histories) {
        const users = Object.keys(sharedWith);
        const isShared = Boolean(importable || published || users.length > 0);
        wasShared ||= isShared;
        if (users.length > 0) yield { type: 'history.shared', payload: { id: history, with: asNull(users) } };
        if (!isShared && newAccess?.join() === account) continue;
        const payload = {
          id: history,
          newAccess: [account],
          ...(isShared ? { importable: false, published: false } : {}),
        };
        yield { type: 'history.updated', payload };
      }
      const datasets: DatasetRecord[] = [];
      for (const history of histories) {
        for (const one of itemsIn(now, history.id, 'dataset')) {
          if (!one.purged && datasets.push(one) > DATASETS_MAX)
            throw historyErrors('too-many-datasets', { max: DATASETS_MAX });
          yield one.purged ? undefined : withAccess([one], [account])[0];
        }
      }
      changes = yield* ownCopySteps(now, datasets, [account]);
    }
    const write = () => writerOf(this.deps).write(account, { name: 'closing histories', steps });
    await write();
    // A dataset may have been made while the first plan was.
    await write();
    await this.copies.inLibraries(account, changes);
    return wasShared;
  }

  /** `owner`: her view. Who may read a dataset does not thereby learn who else may. Errors: `datasets/not-manageable`. */
  permissions(reader: Reader, owner: AccountView, record: DatasetRecord): Permissions {
    if (!mayManage(reader, owner, record, this.deps.community)) throw datasetErrors('not-manageable');
    return permissionsOf(owner, record);
  }

  /**
   * Changes a dataset's permissions. An empty `access` opens it to everybody only with `isPublic`, because forms and scripts
   * send back the empty list that they received.
   * Errors: `datasets/not-found`, `datasets/not-manageable`, `datasets/library-copy-open`, and `log/not-home` when the owner's
   * home is another node.
   */
  async setPermissions(
    reader: Reader,
    owner: AccountView,
    id: string,
    { isPublic = false, ...change }: Partial<Permissions> & { modify?: string[]; isPublic?: boolean },
  ): Promise<Permissions> {
    const { community } = this.deps;
    let changes: RestrictionChange[] = [];
    const libraries = new LibraryWriter(this.deps);
    const target = owner instanceof LibraryView ? { log: libraries.editing(owner, reader.view?.account) } : this.deps;
    const isForeign = owner instanceof LibraryView ? libraries.isForeign(owner) : community.isForeign?.(owner.account);
    const manager = { ...reader, admin: reader.admin && !isForeign };
    const view = await writerOf(target).write(owner.account, {
      name: 'changing the permissions of a dataset',
      *steps(now) {
        const record = now.get('dataset', id);
        if (record === undefined) throw datasetErrors('not-found', { id });
        if (!mayManage(manager, now, record, community)) throw datasetErrors('not-manageable');
        const { access = [] } = change;
        // The right to manage one dataset does not extend to its copies.
        const managesCopies = manager.admin || reader.view?.account === now.account;
        if (access.length > 0 && managesCopies) changes = yield* ownCopySteps(now, [record], access);
        const grants = isPublic || access.length > 0;
        yield { type: 'dataset.updated', payload: { id, ...change, ...(change.access ? { grants } : {}) } };
      },
    });
    if (changes.length > 0) await this.copies.inLibraries(owner.account, changes);
    return permissionsOf(view, view.get('dataset', id) ?? {});
  }

  private opened(
    now: AccountView,
    closed: readonly DatasetRecord[],
    accounts: readonly string[],
    option: ShareOption | undefined,
  ): Draft[] {
    if (closed.length === 0 || option === undefined || option === 'no_changes') return [];
    if (option === 'make_public') return withAccess(closed, []);
    const users = [...new Set([now.account, ...accounts])].sort();
    // The same users are the same role.
    const id = derivedId(now.account, 'role', ...users);
    const payload = { id, createdAt: this.deps.clock.now(), name: 'Sharing role', users };
    return [...(now.get('role', id) ? [] : [{ type: 'role.created', payload }]), ...withAccess(closed, [id])];
  }
}

function permissionsOf(
  view: AccountView,
  record: Pick<DatasetRecord, 'access' | 'manage' | 'copiedFrom'>,
): Permissions {
  return {
    access: [...restrictionOf(view, record)],
    manage: record.manage?.length ? [...record.manage] : [view.account],
  };
}

function owned(view: AccountView, id: string): HistoryRecord {
  const record = view.get('history', id);
  if (record === undefined) throw historyErrors('not-found', { id });
  return record;
}

function withAccess(datasets: readonly DatasetRecord[], access: string[]): Draft[] {
  return datasets.filter((one) => one.access?.join() !== access.join()).map(({ id }) => restrictionDraft(id, access));
}

function asNull(accounts: readonly string[]): { [account: string]: null } {
  return Object.fromEntries(accounts.map((account) => [account, null]));
}
