/**
 * Finds the roles that versions up to 0.3.0 did not pass on: to a materialised dataset, to data from a restricted
 * library, to an output that was rerun in place, and to whatever was made from those. The log's stamps tell whether the
 * source was restricted at the time, and whether the owner has decided on the dataset's roles since. Pure.
 */
import type { HybridTimeWriterStamp as Stamp } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import type { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { findContainingLibrary } from './access.js';
import { findContentSources } from './content-sources.js';
import { deriveDatasetAccess } from './derivation.js';

export interface MissedRoles {
  /** The roles that datasets lack, with each dataset before those that were made from it, and the stamp of its `access`. */
  roles: Map<string, { added: Set<string>; stamp: Stamp | undefined }>;
  /** Whether every library that the account has copied from was given. */
  isComplete: boolean;
}

/** The roles that a dataset passes on, and when they were last set. */
interface Restriction {
  roles: readonly string[];
  since: Stamp;
  isLibrary?: true;
}

/** Yields between records, so that the caller can pause. */
export function* generateMissedRoles(
  view: AccountView,
  libraries: readonly MultiLogDataLibraryView[],
): Generator<void, MissedRoles> {
  const missed: MissedRoles = { roles: new Map(), isComplete: true };
  const stampOf = (id: string, field?: string) => view.stampOf?.('dataset', id, field) ?? '';
  const madeAt = ({ id }: DatasetRecord) => stampOf(id, 'job') || stampOf(id);
  /** The ids of what was made from each dataset, collection or job. */
  const products = new Map<string, string[]>();
  const link = (from: string, to: string) => products.get(from)?.push(to) ?? products.set(from, [to]);
  const pending: [id: string, role: string][] = [];

  const add = (record: DatasetRecord, role: string, since: Stamp) => {
    // An imported dataset has the roles that it had in Galaxy, and its stamps say nothing about its past.
    if (record.hasImportedRoles) return false;
    const due = [since, madeAt(record)].sort()[1] as Stamp;
    if (record.access?.includes(role) || isDecidedSince(view, record, due)) return false;
    const stamp = view.stampOf?.('dataset', record.id, 'access');
    if (missed.roles.get(record.id)?.added.add(role) === undefined)
      missed.roles.set(record.id, { added: new Set([role]), stamp });
    return true;
  };
  const inherit = (record: DatasetRecord, { roles, since }: Restriction, takesLater = false) => {
    const isEarlier = since < madeAt(record);
    // Roles that were added later never reach the results of a dataset.
    for (const role of isEarlier || takesLater ? roles : [])
      if (add(record, role, since) && isEarlier) pending.push([record.id, role]);
  };
  const ofLibrary = (source: string, target: DatasetRecord) => {
    const library = libraries.find((one) => one.contains(source));
    return library && getLibraryRestriction(library, source, target, view.account);
  };
  const ofDataset = (source: DatasetRecord, target: DatasetRecord): Restriction => {
    const own = { roles: source.access ?? [], since: stampOf(source.id, 'access') };
    const library = findContainingLibrary(view, source.history) && ofLibrary(source.id, target);
    return library?.roles.length ? library : own;
  };

  /** Returns each distinct restriction once, because a job may have thousands of both inputs and outputs. */
  function* listInputRestrictions(job: JobRecord, output: DatasetRecord): Generator<void, Restriction[]> {
    const distinct = new Map<string, Restriction>();
    for (const { kind, id } of Object.values(job.inputs).flat()) {
      link(id, job.id);
      const collection = kind === 'collection' && madeAt(output) !== stampOf(output.id) && view.get(kind, id);
      for (const source of collection ? iterateCollectionDatasets(view, collection) : [view.get('dataset', id)]) {
        yield;
        const one = source && ofDataset(source, output);
        if (one?.roles.length && one.since < madeAt(output)) distinct.set(`${one.isLibrary} ${one.roles}`, one);
      }
    }
    return [...distinct.values()];
  }

  const ofJobs = new Map<string, Restriction[]>();
  for (const { id: container } of [...view.list('history'), ...view.list('libraryFolder')]) {
    for (const id of view.itemIds(container, 'dataset')) {
      yield;
      const record = view.get('dataset', id);
      if (record === undefined) continue;
      if (record.copiedFrom !== undefined) {
        link(record.copiedFrom, id);
        if (!record.isFromLibrary || record.grants !== undefined) continue;
        const restriction = ofLibrary(record.copiedFrom, record);
        if (restriction) inherit(record, restriction);
        else missed.isComplete = false;
        continue;
      }
      const job = view.get('job', record.job ?? '');
      if (job === undefined) continue;
      link(job.id, id);
      const isFetched = record.derivedFrom === undefined && job.tool === '__DATA_FETCH__';
      for (const source of isFetched ? findContentSources(view, record) : []) {
        const deferred = view.get('dataset', source);
        link(source, id);
        if (deferred && record.grants !== true) inherit(record, ofDataset(deferred, record), true);
      }
      const isRerun = madeAt(record) !== stampOf(id);
      if (!ofJobs.has(job.id)) ofJobs.set(job.id, yield* listInputRestrictions(job, record));
      for (const one of ofJobs.get(job.id) ?? []) if (isRerun || one.isLibrary) inherit(record, one);
    }
  }
  for (const { id, elements } of pending.length > 0 ? view.list('collection') : []) {
    yield;
    for (const element of elements) link(element.id, id);
  }
  const reached = new Set<string>();
  for (const [from, role] of pending) {
    for (const id of products.get(from) ?? []) {
      yield;
      if (reached.has(id + role)) continue;
      reached.add(id + role);
      const record = view.get('dataset', id);
      if (record === undefined || add(record, role, '')) pending.push([id, role]);
    }
  }
  return missed;
}

/** Whether the dataset's roles were set after a time, or its history was opened, which removes all roles. */
function isDecidedSince(view: AccountView, { id, history, grants }: DatasetRecord, time: Stamp): boolean {
  if (grants !== undefined && (view.stampOf?.('dataset', id, 'grants') ?? '') > time) return true;
  return (['published', 'importable'] as const).some(
    (field) => view.get('history', history)?.[field] && (view.stampOf?.('history', history, field) ?? '') > time,
  );
}

/** Returns the roles that a library's own restriction gives to a dataset that `user` made from one of its datasets. */
function getLibraryRestriction(
  view: MultiLogDataLibraryView,
  source: string,
  { history, createdAt }: DatasetRecord,
  user: string,
): Restriction {
  const { library, parts } = view;
  const record = view.get('dataset', source);
  // An edit in another log has a time instead of a stamp.
  const edit = view.editsOf(library).get('access');
  const wasRestricted = view.get('library', library)?.access?.length && (edit?.revision ?? 0) <= createdAt;
  const sources = record && wasRestricted ? [{ view, record }] : [];
  const roles = deriveDatasetAccess({ kind: 'library-import', user, defaults: undefined }, sources, history) ?? [];
  const since = (edit ? undefined : parts[0]?.stampOf?.('library', library, 'access')) ?? '';
  return { roles: roles.filter((role) => role === user), since, isLibrary: true };
}
