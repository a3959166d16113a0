/** The entry that copies a dataset: pure, used by single copies and by copies of whole histories. */

import { type Content, draftOf } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { contentOf, metadataOf } from '../../../protocol/account/records.js';
import { uuidOf } from '../../formats/uuid.js';
import { restrictionOf } from '../sharing/restrictions.js';
import { checksumsOf } from './checksums.js';

/**
 * Undefined when there is nothing to copy: an unfinished dataset of another account, whose outcome will stand in a log
 * that is not ours.
 */
export function copyDraft(
  source: AccountView,
  dataset: DatasetRecord,
  to: { id: string; history: string; hid: number; at: number; sharesJob: boolean },
): Draft | undefined {
  const content = contentOf(source, dataset);
  const decided = content
    ? { content: { ...content, ...originOf(content, dataset), metadata: metadataOf(content, dataset) } }
    : to.sharesJob && dataset.job !== undefined && dataset.output !== undefined
      ? { job: dataset.job, output: dataset.output }
      : undefined;
  if (decided === undefined) return undefined;
  const { genomeBuild, info, annotation, tags, visible, deleted } = dataset;
  const roles = restrictionOf(source, dataset);
  const access = roles.length > 0 ? [...roles] : dataset.access;
  return draftOf('dataset.created', {
    id: to.id,
    history: to.history,
    hid: to.hid,
    uuid: uuidOf(to.id),
    createdAt: to.at,
    copiedFrom: dataset.id,
    name: dataset.name,
    extension: dataset.extension,
    ...decided,
    ...{ genomeBuild, info, annotation, tags, visible, deleted, access },
  });
}

/** With the checksums that were worked out since: a copy has the same bytes. */
function originOf(content: Content, record: DatasetRecord): Pick<Content, 'origin'> {
  const hashes = checksumsOf({ content, record }).flatMap(({ path, ...hash }) => (path === undefined ? [hash] : []));
  return hashes.length > 0 ? { origin: { ...content.origin, hashes } } : {};
}
