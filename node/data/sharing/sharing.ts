/**
 * Changes who may read an owner's histories and datasets. All settings are entries in the owner's log, so they move
 * with the account. Sharing a history does not share its restricted datasets: the owner chooses to make them public, to
 * grant them to those users through a sharing role, or to leave them restricted.
 */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type DatasetRecord,
  type HistoryRecord,
  listUnpurged,
} from '../../../protocol/account/records.js';
import type { DatasetAccessRolesChange } from '../../../protocol/calls/account.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getBulkAccountLogWriter } from '../bulk/changes.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX, type BulkChangeDraftLogEntry } from '../bulk/plan.js';
import { datasetErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { iterateHistoryRecords } from '../histories/item-walk.js';
import { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { DataLibraryLogWriter } from '../libraries/library-writer.js';
import { createReaderOf, type UserDataAccessSettings, type UserRequestingDataAccess } from './access.js';
import {
  buildCopyReleaseDrafts,
  getCopyAccess,
  getCopyControl,
  isClosingChange,
  mayLiftControl,
} from './copy-control.js';
import {
  DatasetCopyAccessPropagator,
  type DatasetCopyAccessPropagatorDeps,
  generateStepsToRestrictCopies,
} from './copy-restrictions.js';
import { canOpenDataset } from './embedded-items.js';
import { controlledCopyErrors } from './errors.js';
import { getOwnerView } from './owner-view.js';
import { buildAccessRestrictionDraft, getRequiredRoles } from './restrictions.js';
import { hasAllRequiredRoles, mayManagePermissions } from './role-checks.js';
import type { ItemSharingService, ShareRecipient } from './shareables.js';

export type SharedDatasetAccessOption = 'make_public' | 'make_accessible_to_shared' | 'no_changes';

/** The result of a request to share a history. Nothing was changed unless `isShared` is true. */
export interface HistoryShareResult {
  isShared: boolean;
  /** Datasets that at least one of the new recipients cannot read. */
  closed: { id: string; name: string }[];
  /** Controlled copies that stay closed to one of them, whatever the owner chooses. */
  controlled?: { id: string; name: string }[];
  /** Whether the two lists name only the first of their datasets. */
  isShortened?: boolean;
  accessible: number;
  problems: string[];
}

export interface DatasetPermissions {
  access: string[];
  manage: string[];
}

/** The sharing dialog renders every dataset that a report names. */
const REPORTED_DATASETS_MAX = 1000;
/** The histories that are closed ahead of a long change are written in one batch. */
const CLOSED_AHEAD_MAX = 200;

export class HistorySharingService {
  readonly copies: DatasetCopyAccessPropagator;

  constructor(
    private readonly deps: DatasetCopyAccessPropagatorDeps & {
      clock: Clock;
      community: UserDataAccessSettings;
      shown: Pick<ItemSharingService<'history'>, 'sharing'>;
    },
  ) {
    this.copies = new DatasetCopyAccessPropagator(deps);
  }

  /** Sets the complete list of users with whom a history is shared. Users who are not listed lose access. */
  async shareWith(
    account: string,
    id: string,
    people: readonly ShareRecipient[],
    option: SharedDatasetAccessOption | undefined,
  ): Promise<HistoryShareResult> {
    let report: HistoryShareResult = { isShared: false, closed: [], accessible: 0, problems: [] };
    const { community, shown } = this.deps;
    const opened = this.opened.bind(this);
    function* steps(now: AccountView): Iterable<BulkChangeDraftLogEntry | undefined> {
      const record = requireHistory(now, id);
      const added = people.filter((person) => !Object.hasOwn(record.sharedWith, person.account));
      let count = 0;
      const restricted: (Pick<DatasetRecord, 'id' | 'name' | 'access'> & { isControlled: boolean })[] = [];
      const controlled: Pick<DatasetRecord, 'id' | 'name'>[] = [];
      for (const one of iterateHistoryRecords(now, id, 'dataset')) {
        yield;
        if (one.purged) continue;
        count += 1;
        const named = { id: one.id, name: one.name };
        if (added.some((person) => getCopyAccess(now, one, person.account) === 'closed')) controlled.push(named);
        else if (added.some((person) => !hasAllRequiredRoles(createReaderOf(person.account), now, one, community)))
          restricted.push({ ...named, access: one.access, isControlled: Boolean(getCopyControl(now, one)) });
      }
      const problems = added.length > 0 && count === 0 ? ['You cannot share an empty history.'] : [];
      const isShared = problems.length === 0 && (restricted.length + controlled.length === 0 || option !== undefined);
      report = {
        isShared,
        closed: isShared ? [] : restricted.slice(0, REPORTED_DATASETS_MAX).map(({ id, name }) => ({ id, name })),
        controlled: isShared ? [] : controlled.slice(0, REPORTED_DATASETS_MAX),
        isShortened: !isShared && Math.max(restricted.length, controlled.length) > REPORTED_DATASETS_MAX,
        accessible: count - restricted.length - controlled.length,
        problems,
      };
      if (!isShared) return;
      const readers = people.map((one) => one.account);
      // A controlled copy never becomes public, but its holder may show it to recipients who have the original's roles.
      const copies = new Set(option === 'make_public' ? restricted.filter((one) => one.isControlled) : []);
      yield* opened(now, [...copies], readers, 'make_accessible_to_shared');
      yield* opened(
        now,
        restricted.filter((one) => !copies.has(one)),
        readers,
        option,
      );
      yield* shown.sharing(requireHistory(now, id), people);
    }
    await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'sharing a history',
      subject: { action: 'Sharing', histories: [id] },
      revoke: (now) => {
        const record = requireHistory(now, id);
        // A request that also adds users may turn out to need the owner's decision, and must then change nothing.
        return people.every((person) => Object.hasOwn(record.sharedWith, person.account))
          ? shown.sharing(record, people)
          : [];
      },
      steps,
    });
    return report;
  }

  /** Opens datasets of any history to the readers of a page that embeds them: to these users, or else to all. */
  async openEmbedded(account: string, ids: readonly string[], readers: readonly string[] | 'all'): Promise<void> {
    const opened = this.opened.bind(this);
    const view = await this.deps.log.view(account);
    const histories = [...new Set(ids.flatMap((id) => view.get('dataset', id)?.history ?? []))];
    await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'opening the datasets of a page',
      subject: { action: 'Opening datasets of', histories },
      *steps(now) {
        for (const id of ids) {
          const one = now.get('dataset', id);
          // The dataset may have been restricted to other roles while this change was waiting.
          if (one === undefined || !canOpenDataset(now, id)) yield;
          else if (readers === 'all') yield buildAccessRestrictionDraft(one.id, []);
          else {
            // Those with whom the dataset is shared already keep it.
            const present = getRequiredRoles(now, one).flatMap((role) => now.get('role', role)?.users ?? []);
            yield* opened(now, [one], [...present, ...readers], 'make_accessible_to_shared');
          }
        }
      },
    });
  }

  /** Removes the restrictions from a history's datasets, before it is made public. Controlled copies keep theirs. */
  async openDatasets(account: string, id: string): Promise<void> {
    await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'making the datasets of a history public',
      subject: { action: 'Removing the restrictions in', histories: [id] },
      *steps(now) {
        requireHistory(now, id);
        for (const one of iterateHistoryRecords(now, id, 'dataset')) {
          const isOpened = !one.purged && !getCopyControl(now, one) && getRequiredRoles(now, one).length > 0;
          yield isOpened ? withAccess([one], [])[0] : undefined;
        }
      },
    });
  }

  /**
   * Makes a history (all histories if `id` is undefined) and its current and future datasets private. Returns whether
   * any of the histories was shared.
   */
  async closeHistories(account: string, id: string | undefined): Promise<boolean> {
    let wasShared = false;
    let changes: DatasetAccessRolesChange[] = [];
    const listHistories = (now: AccountView) =>
      id === undefined ? [...now.list('history')] : [requireHistory(now, id)];
    const close = (history: HistoryRecord) => {
      wasShared ||= isHistoryShared(history);
      return buildClosingDrafts(account, history);
    };
    const revoke = (now: AccountView) =>
      listHistories(now).filter(isHistoryShared).slice(0, CLOSED_AHEAD_MAX).flatMap(close);
    function* steps(now: AccountView): Iterable<BulkChangeDraftLogEntry | undefined> {
      const histories = listHistories(now);
      // Restrict the histories first: this revokes the most access, and datasets created in the meantime are private
      // too.
      for (const history of histories) yield* close(history);
      const datasets: string[] = [];
      for (const history of histories) {
        for (const one of iterateHistoryRecords(now, history.id, 'dataset')) {
          if (!one.purged && datasets.push(one.id) > BULK_CHANGE_HISTORY_ITEMS_MAX)
            throw historyErrors('too-many-datasets', { max: BULK_CHANGE_HISTORY_ITEMS_MAX });
          yield one.purged ? undefined : withAccess([one], [account])[0];
        }
      }
      changes = yield* generateStepsToRestrictCopies(now, datasets, [account]);
    }
    const ids = id === undefined ? listUnpurged(await this.deps.log.view(account), 'history') : [{ id }];
    const subject = { action: 'Restricting access to', histories: Array.from(ids, (one) => one.id) };
    const write = () =>
      getBulkAccountLogWriter(this.deps).write(account, { name: 'making histories private', subject, revoke, steps });
    await write();
    // Restrict access a second time, because a dataset may have been created while the first write was being planned.
    await write();
    await this.copies.inLibraries(account, changes);
    return wasShared;
  }

  /**
   * Returns a dataset's permissions. This needs the manage permission; read access is not enough.
   * @throws `datasets/not-manageable`
   */
  permissions(reader: UserRequestingDataAccess, owner: AccountView, record: DatasetRecord): DatasetPermissions {
    if (!mayManagePermissions(reader, owner, record, this.deps.community)) throw datasetErrors('not-manageable');
    return permissionsOf(owner, record);
  }

  /**
   * Changes a dataset's permissions. An empty `access` makes it public only with `isPublic`, because forms and scripts
   * send back the empty list that they received.
   * @throws `datasets/not-found`, `datasets/not-manageable`, `datasets/library-copy-open`, and `log/not-home` if the
   * owner's home is another node
   */
  async setPermissions(
    reader: UserRequestingDataAccess,
    given: AccountView,
    id: string,
    { isPublic = false, ...change }: Partial<DatasetPermissions> & { modify?: string[]; isPublic?: boolean },
  ): Promise<DatasetPermissions> {
    const { community } = this.deps;
    const owner = getOwnerView(given);
    let changes: DatasetAccessRolesChange[] = [];
    const libraries = new DataLibraryLogWriter(this.deps);
    const target =
      owner instanceof MultiLogDataLibraryView ? { log: libraries.editing(owner, reader.view?.account) } : this.deps;
    const isForeign =
      owner instanceof MultiLogDataLibraryView ? libraries.isForeign(owner) : community.isForeign(owner.account);
    const manager = { ...reader, admin: reader.admin && !isForeign };
    const { access = [] } = change;
    const requireChangeable = (now: AccountView) => {
      const record = now.get('dataset', id);
      if (record === undefined) throw datasetErrors('not-found', { id });
      if (!mayManagePermissions(manager, now, record, community)) throw datasetErrors('not-manageable');
      const control = getCopyControl(now, record);
      const isInCharge = control && reader.admin && !community.isForeign(control.owner);
      const opensNothing = !isPublic && isClosingChange(now.account, record, change);
      if (!isInCharge && !opensNothing && !mayLiftControl(now, record, reader.view?.account ?? ''))
        throw controlledCopyErrors('not-manager', { name: record.name, what: 'change its permissions' });
      return record;
    };
    const view = await getBulkAccountLogWriter(target).write(owner.account, {
      name: 'changing the permissions of a dataset',
      // An earlier change of the history could otherwise open the dataset again, or copy it without the restriction.
      subject: { action: 'Changing permissions in', histories: [owner.get('dataset', id)?.history ?? ''] },
      revoke(now) {
        requireChangeable(now);
        return access.length > 0 ? [{ type: 'dataset.updated', payload: { id, access, grants: true } }] : [];
      },
      *steps(now) {
        const record = requireChangeable(now);
        if (getCopyControl(now, record) && change.access?.length === 0) yield* buildCopyReleaseDrafts(record);
        // The right to manage one dataset does not extend to its copies.
        const managesCopies = manager.admin || reader.view?.account === now.account;
        if (access.length > 0 && managesCopies) changes = yield* generateStepsToRestrictCopies(now, [id], access);
        const grants = isPublic || access.length > 0;
        yield { type: 'dataset.updated', payload: { id, ...change, ...(change.access ? { grants } : {}) } };
      },
    });
    if (changes.length > 0) await this.copies.inLibraries(owner.account, changes);
    return permissionsOf(view, view.get('dataset', id) ?? {});
  }

  private opened(
    now: AccountView,
    restricted: readonly Pick<DatasetRecord, 'id' | 'access'>[],
    accounts: readonly string[],
    option: SharedDatasetAccessOption | undefined,
  ): DraftLogEntry[] {
    if (restricted.length === 0 || option === undefined || option === 'no_changes') return [];
    if (option === 'make_public') return withAccess(restricted, []);
    const users = [...new Set([now.account, ...accounts])].sort();
    // Derive the role id from its users, so that the same set of users reuses one role.
    const id = deriveEntityId(now.account, 'role', ...users);
    const payload = { id, createdAt: this.deps.clock.now(), name: 'Sharing role', users };
    return [...(now.get('role', id) ? [] : [{ type: 'role.created', payload }]), ...withAccess(restricted, [id])];
  }
}

function permissionsOf(
  view: AccountView,
  record: Pick<DatasetRecord, 'access' | 'manage' | 'copiedFrom'>,
): DatasetPermissions {
  return {
    access: [...getRequiredRoles(view, record)],
    manage: record.manage?.length ? [...record.manage] : [view.account],
  };
}

export function isHistoryShared({ importable, published, sharedWith }: HistoryRecord): boolean {
  return Boolean(importable || published || Object.keys(sharedWith).length > 0);
}

/** Builds the entries that end a history's sharing, and that make its future datasets private. */
function buildClosingDrafts(account: string, history: HistoryRecord): DraftLogEntry[] {
  const { id, sharedWith, newAccess } = history;
  const [users, isShared] = [Object.keys(sharedWith), isHistoryShared(history)];
  if (!isShared && newAccess?.join() === account) return [];
  const payload = { id, newAccess: [account], ...(isShared ? { importable: false, published: false } : {}) };
  return [
    ...(users.length > 0 ? [{ type: 'history.shared', payload: { id, with: asNull(users) } }] : []),
    { type: 'history.updated', payload },
  ];
}

function requireHistory(view: AccountView, id: string): HistoryRecord {
  const record = view.get('history', id);
  if (record === undefined) throw historyErrors('not-found', { id });
  return record;
}

function withAccess(datasets: readonly Pick<DatasetRecord, 'id' | 'access'>[], access: string[]): DraftLogEntry[] {
  return datasets
    .filter((one) => one.access?.join() !== access.join())
    .map(({ id }) => buildAccessRestrictionDraft(id, access));
}

function asNull(accounts: readonly string[]): { [account: string]: null } {
  return Object.fromEntries(accounts.map((account) => [account, null]));
}
