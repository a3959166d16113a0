/**
 * Derives a new dataset's access roles from the datasets that it is made from. Every creator of datasets calls
 * `deriveDatasetAccess`, which test/unit/structure/derivations.test.ts enforces. All functions are pure.
 * See docs/design/decisions/101-inherited-restrictions.md.
 */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { findContainingLibrary } from './access.js';
import { getCopyControl } from './copy-control.js';
import { applyDefaultAccess, buildAccessRestrictionDraft, getRequiredRoles } from './restrictions.js';

/**
 * Every way in which a dataset is made, with its use of the default roles: `added` to the inherited roles, or, as for
 * Galaxy's job outputs, a `fallback` if there is none to inherit.
 */
export const DATASET_DERIVATIONS = {
  /** An upload, which has no source dataset. */
  upload: 'fallback',
  /** A declared output of a tool or workflow step. */
  'tool-output': 'fallback',
  /** An output that is found after the run. */
  'discovered-output': 'fallback',
  /** An output that the job cache takes from an earlier job. */
  'cached-output': 'fallback',
  /** An existing output that a rerun of its failed job fills. */
  'replaced-output': 'fallback',
  /** The other result of a job that ran on two nodes. */
  'second-run': 'fallback',
  /** The hidden download of a deferred dataset that a tool reads. */
  'deferred-download': 'fallback',
  /** The hidden result of a datatype conversion. */
  conversion: 'fallback',
  /** A deferred dataset that the user fetches into a history. */
  materialisation: 'added',
  /** An element of the result of a collection operation. */
  'collection-operation': 'added',
  /** A copy of one dataset, also of another user's dataset that is given as the input of a tool or workflow. */
  'dataset-copy': 'added',
  /** An element of a new or copied collection. */
  'collection-copy': 'added',
  /** A dataset of a copied or imported history. */
  'history-copy': 'added',
  /** A copy in a library's folder. */
  'library-addition': 'added',
  /** A copy of a library's dataset in a history. */
  'library-import': 'added',
  /** A library's dataset that moves to another log. */
  'library-transfer': 'added',
  /** A dataset from an exported history or invocation. Archives record no roles. */
  'archive-import': 'added',
  /** A dataset of an anonymous user who signs in. */
  'anonymous-takeover': 'added',
} as const satisfies Record<string, 'added' | 'fallback'>;

export type DatasetDerivationKind = keyof typeof DATASET_DERIVATIONS;

/** A dataset from which another is made, with the view of its owner or library. */
export interface DerivationSource {
  view: AccountView;
  record: DatasetRecord;
}

export interface DatasetDerivation {
  kind: DatasetDerivationKind;
  /** The account of the user who makes the dataset. */
  user: string;
  /** The default roles of the new dataset's history. */
  defaults: readonly string[] | undefined;
}

/** Returns the `access` of a new dataset in a history or library folder, or undefined if it needs none. */
export function deriveDatasetAccess(
  { kind, user, defaults }: DatasetDerivation,
  sources: Iterable<DerivationSource>,
  container: string,
): string[] | undefined {
  const roles = new Set<string>();
  for (const { view, record } of sources) {
    const library = findContainingLibrary(view, record.history);
    // Any one role opens a library, but a dataset requires all of its roles, so the library's cannot be passed on.
    const leavesLibrary = library?.access?.length && findContainingLibrary(view, container)?.id !== library.id;
    const required = getRequiredRoles(view, record);
    // An older node can have cleared the roles of a controlled copy, and its original can have been restricted again.
    const isPrivate = leavesLibrary || (required.length === 0 && getCopyControl(view, record));
    for (const role of isPrivate ? [user] : required) roles.add(role);
  }
  if (DATASET_DERIVATIONS[kind] === 'added') for (const role of defaults ?? []) roles.add(role);
  else if (roles.size === 0) return defaults && [...defaults];
  if (roles.size > ROLES_PER_PERMISSION_MAX) return [user];
  return roles.size > 0 ? [...roles] : undefined;
}

/** Builds the entry that adds the roles of `sources` to an existing dataset that receives their content, if needed. */
export function buildAddedRoleDrafts(
  kind: DatasetDerivationKind,
  target: DerivationSource,
  sources: readonly DerivationSource[],
): DraftLogEntry[] {
  const { view, record } = target;
  const derivation = { kind, user: view.account, defaults: undefined };
  const access = deriveDatasetAccess(derivation, [target, ...sources], record.history) ?? [];
  const known = getRequiredRoles(view, record);
  return access.every((role) => known.includes(role)) ? [] : [buildAccessRestrictionDraft(record.id, access)];
}

/** Applies default permissions to the entry of a history or dataset from an archive. */
export function applyArchiveAccess(draft: DraftLogEntry, defaults: readonly string[] | undefined): DraftLogEntry {
  // Without a source, the roles never depend on the user.
  const derivation = { kind: 'archive-import', user: '', defaults } as const;
  return applyDefaultAccess(draft, deriveDatasetAccess(derivation, [], ''));
}

/** Applies `applyArchiveAccess` to each entry that a generator yields, and returns its result. */
export function* withArchiveAccess<T>(
  drafts: Generator<DraftLogEntry | undefined, T>,
  defaults: readonly string[] | undefined,
): Generator<DraftLogEntry | undefined, T> {
  for (let next = drafts.next(); ; next = drafts.next()) {
    if (next.done) return next.value;
    yield next.value && applyArchiveAccess(next.value, defaults);
  }
}
