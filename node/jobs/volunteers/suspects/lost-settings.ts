/** Finds the restrictions and edits that a rerun would lose. Each check returns a lower-case clause. No I/O. */
import { isDeepStrictEqual } from 'node:util';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getMergedMetadata,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../../data/collections/traversal.js';
import { resolveDatasetExtension } from '../../../data/datasets/item-info.js';
import { deriveDatasetAccess } from '../../../data/sharing/derivation.js';
import { getRequiredRoles } from '../../../data/sharing/restrictions.js';
import { getDatatypeOverrides } from '../../collection-ops/step-effects.js';
import type { JobSubmission } from '../../job.js';
import { createJobSourceLookup } from '../../submit/new-access.js';
import { listOperationCopies } from './trace.js';

const TAGGING_OPERATIONS = ['__TAG_FROM_FILE__', '__APPLY_RULES__'];

type Setting = keyof ReturnType<typeof getSettings>;

function getSettings(view: AccountView, dataset: DatasetRecord) {
  const content = getDatasetContent(view, dataset);
  return {
    datatype: resolveDatasetExtension(dataset.extension, content),
    'genome build': dataset.genomeBuild ?? '?',
    metadata: getMergedMetadata(content, dataset),
    name: dataset.name,
    'group tags': new Set(dataset.tags?.filter((tag) => tag.startsWith('group:'))),
  };
}

/** Returns why `substitute` cannot stand for `old`. */
export function checkSubstitute(
  view: AccountView,
  old: DatasetRecord,
  substitute: DatasetRecord,
  ignored: readonly Setting[] = [],
): string | undefined {
  const [before, after] = [getSettings(view, old), getSettings(view, substitute)];
  const lost = (Object.keys(before) as Setting[]).find(
    (key) => !ignored.includes(key) && !isDeepStrictEqual(before[key], after[key]),
  );
  return lost ? describeLoss(old, lost) : checkRoles(view, old, getRequiredRoles(view, substitute));
}

/** Compares the discovered datasets of two runs' collections, which are paired by name. */
export function checkDiscoveredElements(view: AccountView, old: string, made: string): string | undefined {
  const list = (id: string) => {
    const collection = view.get('collection', id);
    return collection ? [...iterateCollectionDatasets(view, collection)].filter(isDiscovered) : [];
  };
  const byName = new Map<string, DatasetRecord[]>();
  for (const one of list(made).reverse())
    if (byName.get(one.name)?.push(one) === undefined) byName.set(one.name, [one]);
  for (const one of list(old)) {
    const substitute = byName.get(one.name)?.pop();
    const loss = substitute && checkSubstitute(view, one, substitute, ['metadata']);
    if (loss) return loss;
  }
  return undefined;
}

/** Returns what the outputs of `job` have, and those of `submission` would lack. */
export function checkOutputsKept(view: AccountView, job: JobRecord, submission: JobSubmission): string | undefined {
  const roles = deriveDatasetAccess(
    { kind: 'tool-output', user: view.account, defaults: view.get('history', job.history)?.newAccess },
    createJobSourceLookup(view)(submission),
    job.history,
  );
  for (const id of view.madeBy(job.id)) {
    const old = view.get('dataset', id);
    if (old === undefined || old.copiedFrom !== undefined) continue;
    const loss = checkRoles(view, old, roles ?? []) ?? (isDiscovered(old) ? checkUnedited(old) : undefined);
    if (loss) return loss;
  }
  const setByJob: Setting[] = getDatatypeOverrides(job).length > 0 ? ['datatype', 'metadata'] : [];
  if (TAGGING_OPERATIONS.includes(job.tool)) setByJob.push('group tags');
  for (const copy of listOperationCopies(view, job)) {
    const original = view.get('dataset', copy.copiedFrom ?? '');
    const loss = hasMetadataEdits(copy)
      ? describeLoss(copy, 'metadata')
      : original && checkSubstitute(view, copy, original, setByJob);
    if (loss) return loss;
  }
  return undefined;
}

function checkUnedited(dataset: DatasetRecord): string | undefined {
  const { extension, content } = dataset;
  if (content && resolveDatasetExtension(extension, content) !== content.extension)
    return describeLoss(dataset, 'datatype');
  return hasMetadataEdits(dataset) ? describeLoss(dataset, 'metadata') : undefined;
}

function checkRoles(view: AccountView, old: DatasetRecord, roles: readonly string[]): string | undefined {
  return getRequiredRoles(view, old).every((role) => roles.includes(role))
    ? undefined
    : describeLoss(old, 'access restrictions');
}

function hasMetadataEdits({ metadata }: DatasetRecord): boolean {
  return Object.keys(metadata).length > 0;
}

function isDiscovered({ output, copiedFrom }: DatasetRecord): boolean {
  return output === undefined && copiedFrom === undefined;
}

function describeLoss({ name }: DatasetRecord, what: string): string {
  return `the replacement of "${name}" would not have its ${what}`;
}
