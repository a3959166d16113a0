/** Builds the log entry that copies a dataset, for single copies and for copies of whole histories. No I/O. */

import { createDraftEntry, type DatasetContent } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { getQuotaSource } from '../../../protocol/account/kinds/dataset.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { getDatasetContent, getMergedMetadata } from '../../../protocol/account/records.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import { isBareUri } from '../file-sources/institution-uris.js';
import { getSourceOwner } from '../file-sources/source-places.js';
import { findHtmlSource } from '../provenance/html-source.js';
import { assertCopyOpen, deriveCopyControl, mayLiftControl } from '../sharing/copy-control.js';
import { type DatasetDerivation, deriveDatasetAccess } from '../sharing/derivation.js';
import { controlledCopyErrors } from '../sharing/errors.js';
import { getOwnerView } from '../sharing/owner-view.js';
import { getKnownChecksums } from './checksums.js';
import { resolveDatasetExtension } from './item-info.js';
import { applyPeekCorrections } from './outdated-metadata.js';

/**
 * Builds the `dataset.created` entry for a copy. Returns undefined for an unfinished dataset of another account,
 * because its job's outcome will be written to that account's log, and for one that `source` withholds.
 * @throws `copies/closed`, `copies/unconfirmed`, `copies/not-manager`
 */
export function buildDatasetCopyDraft(
  source: AccountView,
  dataset: DatasetRecord,
  to: { id: string; history: string; hid: number; at: number; sharesJob: boolean; derivation: DatasetDerivation },
): DraftLogEntry | undefined {
  if (dataset.isWithheld) return undefined;
  assertCopyOpen(source, dataset);
  // In these two moves, the new account succeeds the old one.
  const changesOwner = !to.sharesJob && !['anonymous-takeover', 'library-transfer'].includes(to.derivation.kind);
  const stored = withDeferredSource(source, dataset.id, getDatasetContent(source, dataset), { changesOwner });
  const content = stored && applyPeekCorrections(resolveDatasetExtension(dataset.extension, stored), stored);
  const decided = content
    ? { content: { ...content, ...originOf(content, dataset), metadata: getMergedMetadata(content, dataset) } }
    : to.sharesJob && dataset.job !== undefined && dataset.output !== undefined
      ? { job: dataset.job, output: dataset.output }
      : undefined;
  if (decided === undefined) return undefined;
  const { genomeBuild, info, annotation, tags, visible, deleted } = dataset;
  const { derivation } = to;
  const access = deriveDatasetAccess(derivation, [{ view: source, record: dataset }], to.history) ?? dataset.access;
  const isIntoLibrary = derivation.kind === 'library-addition' || derivation.kind === 'library-transfer';
  const control = deriveCopyControl(source, dataset, derivation.user);
  // The managers of the library would gain control of the data.
  if (derivation.kind === 'library-addition' && !mayLiftControl(source, { control }, derivation.user))
    throw controlledCopyErrors('not-manager', { name: dataset.name, what: 'add it to a library' });
  return createDraftEntry('dataset.created', {
    id: to.id,
    history: to.history,
    hid: to.hid,
    uuid: deriveDatasetUuid(to.id),
    createdAt: to.at,
    copiedFrom: dataset.id,
    firstOriginal: dataset.firstOriginal ?? dataset.copiedFrom,
    htmlSource: content?.extension === 'html' ? findHtmlSource(source, dataset.id) : undefined,
    isFromLibrary: source.get('libraryFolder', dataset.history) && true,
    name: dataset.name,
    extension: dataset.extension,
    ...decided,
    genomeBuild,
    info,
    annotation,
    tags,
    visible,
    deleted,
    access,
    control: isIntoLibrary ? undefined : control,
    quotaSource: source.get('libraryFolder', dataset.history) ? undefined : getQuotaSource(dataset),
  });
}

/**
 * Restores the complete URL of a deferred dataset, which is the only way to the content that its reader may have. It is
 * never shown on the copy; see `withoutForeignSecrets`. A URI that holds at its owner's institution keeps that meaning.
 */
export function withDeferredSource(
  view: AccountView,
  dataset: string,
  content: DatasetContent | undefined,
  { changesOwner }: { changesOwner: boolean },
): DatasetContent | undefined {
  const owner = getOwnerView(view);
  const stored = content?.deferred && owner.get('dataset', dataset);
  const origin = stored && getDatasetContent(owner, stored)?.origin;
  if (!content?.deferred || !origin) return content;
  const { deferred } = content;
  if (!changesOwner || deferred.sourceNode || !isBareUri(origin.uri ?? '')) return { ...content, origin };
  return { ...content, origin, deferred: { sourceOwner: getSourceOwner(owner, dataset), ...deferred } };
}

/** Returns the content's origin, including checksums computed later; they are valid for a copy too. */
function originOf(content: DatasetContent, record: DatasetRecord): Pick<DatasetContent, 'origin'> {
  const hashes = getKnownChecksums({ content, record }).flatMap(({ path, ...hash }) =>
    path === undefined ? [hash] : [],
  );
  return hashes.length > 0 ? { origin: { ...content.origin, hashes } } : {};
}
