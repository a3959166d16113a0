/**
 * Deferred datasets, whose content is downloaded only when it is needed. A tool gets a separate hidden dataset, as with
 * a conversion, and the original stays deferred.
 */
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { getUrlIfSafeToStore } from '../../data/datasets/origin-uri.js';
import type { FileHash, SpooledUploadItem } from '../job.js';
import type { JobRunOutputResult, UploadJobFileSpec } from '../run-spec.js';

/** Returns an upload's origin: its source URI and expected checksums. */
export function getUploadSourceAndHashes({
  remote,
  hashes,
}: {
  remote?: UploadJobFileSpec['remote'];
  hashes?: FileHash[];
}): Pick<JobRunOutputResult, 'origin'> {
  const uri = remote && remote.form === undefined ? getUrlIfSafeToStore(remote.url) : undefined;
  if (uri === undefined && hashes === undefined) return {};
  return { origin: { ...(uri === undefined ? {} : { uri }), ...(hashes === undefined ? {} : { hashes }) } };
}

/** Generic datatypes that only the content can refine, such as a FASTQ file's quality encoding. */
const GENERIC_TYPES = /^(?:data|txt|fastq(?:\.\w+)?)$/;

/** Builds the result of a deferred upload. `extension` is guessed from the file name unless the user chose one. */
export function buildDeferredOutput(item: UploadJobFileSpec, extension: string): JobRunOutputResult {
  const { output, toPosixLines, spaceToTab, autoDecompress, info = '' } = item;
  return {
    name: output.name,
    state: 'ok',
    extension,
    peek: '',
    blurb: '',
    metadata: {},
    info,
    ...getUploadSourceAndHashes(item),
    deferred: {
      extension: GENERIC_TYPES.test(extension) ? output.extension : extension,
      toPosixLines,
      spaceToTab,
      autoDecompress,
    },
  };
}

/** Returns the upload item that downloads a deferred dataset, or undefined if the dataset is not deferred. */
export function toDeferredDownloadItem(
  { name, genomeBuild = '?' }: Pick<DatasetRecord, 'name' | 'genomeBuild'>,
  content: DatasetContent | undefined,
): SpooledUploadItem | undefined {
  const { uri: url, hashes } = content?.origin ?? {};
  if (content?.deferred === undefined || url === undefined) return undefined;
  return {
    name,
    genomeBuild,
    ...content.deferred,
    tags: [],
    source: { kind: 'url', url },
    ...(hashes ? { hashes } : {}),
  };
}
