/**
 * Propagates a dataset's restriction to its copies, downloads and conversions. In Galaxy, copies share one set of
 * permissions. In this project each copy has its own record, possibly in the log of a library's creator on another
 * node. Copies in other users' histories belong to those users and are not changed.
 */

import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { DATASET_ACCESS_CHANGES_PER_CALL, type DatasetAccessRolesChange } from '../../../protocol/calls/account.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import type { BulkChangeDraftLogEntry } from '../bulk/plan.js';
import { datasetErrors } from '../datasets/errors.js';
import { DataLibraryFinder, type MultiAccountLibraryServices } from '../libraries/library-finder.js';
import { DataLibraryLogWriter } from '../libraries/library-writer.js';
import { findContainingLibrary } from './access.js';
import { findContentSources } from './content-sources.js';
import type { OtherNodeSharedItemAccess } from './owners.js';
import {
  buildAccessRestrictionDraft,
  COPIED_FROM_CHAIN_LENGTH_MAX,
  getRequiredRoles,
  isSameRoles,
} from './restrictions.js';

export interface LibraryDatasetCopyRestrictor {
  restrictCopies(account: string, changes: DatasetAccessRolesChange[]): Promise<void>;
}

export interface DatasetCopyAccessPropagatorDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'listedFor'>;
  libraryHost: MultiAccountLibraryServices | undefined;
  changes?: BulkAccountLogWriter;
  otherHomes: (() => OtherNodeSharedItemAccess) | undefined;
  elsewhere: (() => LibraryDatasetCopyRestrictor) | undefined;
}

export class DatasetCopyAccessPropagator {
  constructor(private readonly deps: DatasetCopyAccessPropagatorDeps) {}

  /**
   * Applies restriction changes to the copies in other users' libraries. Idempotent.
   * @throws `datasets/library-copy-open`
   */
  async inLibraries(owner: string, changes: readonly DatasetAccessRolesChange[]): Promise<void> {
    const { log, otherHomes } = this.deps;
    await otherHomes?.().refreshPublished();
    const libraries = await new DataLibraryFinder(this.deps).all(0);
    const creators = new Set(
      libraries.map(({ account }) => account).filter((id) => id !== owner && !isRoleGroupQuotaLogId(id)),
    );
    const failures: Error[] = [];
    for (const account of creators) {
      const view = await log.view(account, { inPassing: true });
      await new EventLoopYielder('finding library copies').each(indexCopies(view, ['libraryFolder']), () => {});
      const relevant = changes.filter(({ dataset }) => libraryCopies(view, dataset).length > 0);
      if (relevant.length === 0) continue;
      await this.restrictAtHomeNode(account, relevant).catch((cause: unknown) => {
        failures.push(datasetErrors('library-copy-open', {}, { cause }));
      });
    }
    // Copies outside a library owner's log are restricted with `library.edited` entries, which need no other node.
    for (const view of libraries.filter(({ hasContributions }) => hasContributions)) {
      await new EventLoopYielder('finding library copies').each(indexCopies(view, ['libraryFolder']), () => {});
      const draftsFor = (change: DatasetAccessRolesChange) =>
        libraryCopies(view, change.dataset)
          .filter(({ id }) => view.contains(id))
          .flatMap((copy) => buildAddRolesDraft(view, copy, change) ?? []);
      if (!changes.some((change) => draftsFor(change).length > 0)) continue;
      const library = new DataLibraryLogWriter(this.deps).editing(view, owner);
      await library
        .append(view.account, () => changes.flatMap(draftsFor))
        .catch((cause: unknown) => {
          failures.push(datasetErrors('library-copy-open', {}, { cause }));
        });
    }
    if (failures[0]) throw failures[0];
  }

  /** Applies restriction changes to the copies in the libraries of an account whose home is this node. */
  async inLibrariesOf(account: string, changes: readonly DatasetAccessRolesChange[]): Promise<void> {
    await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'restricting library copies',
      *steps(now) {
        yield* indexCopies(now, ['libraryFolder']);
        for (const change of changes) {
          const copies = libraryCopies(now, change.dataset);
          for (const copy of copies) yield buildAddRolesDraft(now, copy, change);
        }
      },
    });
  }

  private async restrictAtHomeNode(account: string, changes: DatasetAccessRolesChange[]): Promise<void> {
    const { elsewhere, otherHomes } = this.deps;
    try {
      await this.inLibrariesOf(account, changes);
    } catch (error) {
      if (elsewhere === undefined || !isDomainError(error, 'log/not-home')) throw error;
      for (let first = 0; first < changes.length; first += DATASET_ACCESS_CHANGES_PER_CALL) {
        await elsewhere().restrictCopies(account, changes.slice(first, first + DATASET_ACCESS_CHANGES_PER_CALL));
      }
      await otherHomes?.().refresh(account, 0);
    }
  }
}

/**
 * Generates the steps that apply `access` to the owner's other copies of the datasets with these ids. Returns the changes for
 * `inLibraries`.
 */
export function* generateStepsToRestrictCopies(
  view: AccountView,
  datasets: readonly string[],
  access: string[],
): Generator<BulkChangeDraftLogEntry | undefined, DatasetAccessRolesChange[]> {
  yield* indexCopies(view, ['history', 'libraryFolder']);
  const chosen = new Set(datasets);
  const changes = new Map<string, DatasetAccessRolesChange>();
  for (const id of datasets) {
    const dataset = changes.has(id) ? undefined : view.get('dataset', id);
    if (dataset === undefined) continue;
    const original = originalOf(view, dataset);
    for (const copy of [original, ...descendants(view, original.id, () => true)]) {
      const change = { dataset: copy.id, access };
      yield chosen.has(copy.id) || changes.has(copy.id) ? undefined : buildAddRolesDraft(view, copy, change);
      changes.set(copy.id, change);
    }
  }
  return [...changes.values()];
}

/**
 * Builds the entry that adds roles to a copy's restriction. Roles are never removed, as they may have been set on
 * purpose.
 */
function buildAddRolesDraft(view: AccountView, copy: DatasetRecord, { access }: DatasetAccessRolesChange) {
  const own = getRequiredRoles(view, copy);
  const next = [...new Set([...own, ...access])];
  return isSameRoles(own, next) ? undefined : buildAccessRestrictionDraft(copy.id, next);
}

/**
 * Finds a copy's original, stopping at a library: making an imported dataset private must not restrict the library's
 * dataset.
 */
function originalOf(view: AccountView, dataset: DatasetRecord): DatasetRecord {
  let at = dataset;
  for (let depth = 0; depth < COPIED_FROM_CHAIN_LENGTH_MAX && !findContainingLibrary(view, at.history); depth += 1) {
    const source = view.get('dataset', at.copiedFrom ?? '');
    if (source === undefined || findContainingLibrary(view, source.history)) break;
    at = source;
  }
  return at;
}

function libraryCopies(view: AccountView, original: string): DatasetRecord[] {
  return descendants(view, original, ({ history }) => findContainingLibrary(view, history) !== undefined);
}

function descendants(view: AccountView, original: string, accept: (copy: DatasetRecord) => boolean): DatasetRecord[] {
  const found: DatasetRecord[] = [];
  const ids = new Set([original]);
  for (const id of ids) {
    for (const copy of indexes.get(view)?.copies.get(id) ?? []) {
      const record = view.get('dataset', copy);
      if (record === undefined || ids.has(copy) || !accept(record)) continue;
      ids.add(copy);
      found.push(record);
    }
  }
  return found;
}

interface CopyIndex {
  /** The ids of the direct copies, downloads and conversions of each dataset. */
  copies: Map<string, Set<string>>;
  /** How many datasets of each history or library folder have been scanned to build `copies`. */
  counts: Map<string, number>;
}

/** Cached index of copies. `copiedFrom` never changes, so restricting many datasets reads each history only once. */
const indexes = new WeakMap<AccountView, CopyIndex>();

function* indexCopies(view: AccountView, kinds: readonly ('history' | 'libraryFolder')[]): Generator<undefined> {
  const index: CopyIndex = indexes.get(view) ?? { copies: new Map(), counts: new Map() };
  indexes.set(view, index);
  for (const { id: container } of kinds.flatMap((kind): { id: string }[] => [...view.list(kind)])) {
    const ids = view.itemIds(container, 'dataset');
    if (index.counts.get(container) === ids.length) continue;
    let count = 0;
    for (const id of ids) {
      yield;
      const record = view.get('dataset', id);
      if (record !== undefined) count += 1;
      if (record === undefined) continue;
      for (const original of record.copiedFrom === undefined ? findContentSources(view, record) : [record.copiedFrom]) {
        index.copies.set(original, (index.copies.get(original) ?? new Set<string>()).add(id));
      }
    }
    index.counts.set(container, count);
  }
}
