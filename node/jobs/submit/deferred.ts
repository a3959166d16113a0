/**
 * Deferred datasets, whose content is downloaded only when it is needed. A tool gets a separate hidden dataset, as with
 * a conversion, and the original stays deferred.
 */

import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { hasUrlSecret } from '../../../protocol/account/url-secrets.js';
import type { UrlSecrets } from '../../accounts/url-secrets/url-secrets.js';
import { getUrlIfSafeToStore } from '../../data/datasets/origin-uri.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { isKeptCompressed } from '../../formats/datatypes/sniffing/sniff-sample.js';
import type { RemoteFileRequest } from '../../remote/download.js';
import type { FileHash, SpooledUploadItem } from '../job.js';
import { isAutoDetectExtension } from '../outputs/collect.js';
import type { JobRunOutputResult, UploadJobFileSpec } from '../run-spec.js';

/** Returns an upload's origin: its source URI and expected checksums. */
export function getUploadSourceAndHashes({
  remote,
  originUri,
  hashes,
}: {
  remote?: UploadJobFileSpec['remote'];
  originUri?: string | undefined;
  hashes?: FileHash[];
}): Pick<JobRunOutputResult, 'origin'> {
  const uri = originUri ?? (remote && getOriginUri(remote));
  if (uri === undefined && hashes === undefined) return {};
  return { origin: { ...(uri === undefined ? {} : { uri }), ...(hashes === undefined ? {} : { hashes }) } };
}

function getOriginUri({ url, form }: RemoteFileRequest): string | undefined {
  return form === undefined ? getUrlIfSafeToStore(url) : undefined;
}

export type UploadOriginSealer = Pick<UrlSecrets, 'placeholderOf' | 'buildSecretDrafts'>;

/**
 * Gives each item with a signed URL a placeholder as its origin, and builds the entries that hold the URLs. This cannot
 * wait for the outcome, because a run lists its discovered datasets in a file that is replicated as it is.
 */
export function sealUploadOrigins(
  secrets: UploadOriginSealer | undefined,
  account: string,
  files: readonly SpooledUploadItem[],
): { items: SpooledUploadItem[]; buildDrafts(view: AccountView): DraftLogEntry[] } {
  const uris = new Set<string>();
  const items = files.map((item) => {
    const uri = item.source.kind === 'url' && !item.archive ? (item.originUri ?? getOriginUri(item.source)) : undefined;
    if (secrets === undefined || uri === undefined || !hasUrlSecret(uri)) return item;
    uris.add(uri);
    return { ...item, originUri: secrets.placeholderOf(account, uri) };
  });
  return { items, buildDrafts: (view) => secrets?.buildSecretDrafts(view, uris) ?? [] };
}

/** Generic datatypes that only the content can refine, such as a FASTQ file's quality encoding. */
const GENERIC_TYPES = /^(?:data|txt|fastq(?:sanger)?(?:\.\w+)?)$/;

/** Common file name suffixes that differ from their datatype's name. */
const SUFFIX_TYPES = new Map([
  ...['fa', 'fna', 'faa', 'fas'].map((suffix) => [suffix, 'fasta'] as const),
  ...['fq', 'fastq'].map((suffix) => [suffix, 'fastqsanger'] as const),
]);

/** Returns the chosen datatype or, failing that, the one that the file name suggests until the content is fetched. */
export function guessDeferredDatatype(
  datatypes: Pick<Datatypes, 'get'>,
  { name, output, autoDecompress }: UploadJobFileSpec,
): string {
  if (!isAutoDetectExtension(output.extension)) return output.extension;
  const [, plain = '', packing = ''] = /^(.*?)(\.gz|\.bz2|\.zip)?$/s.exec(name.toLowerCase()) ?? [];
  const parts = plain.split('.').slice(1);
  const endings = parts.map((_, index) => parts.slice(index).join('.')).map((one) => SUFFIX_TYPES.get(one) ?? one);
  const candidates = endings.flatMap((ending) => {
    if (!autoDecompress) return [ending + packing];
    return isKeptCompressed(ending + packing) ? [ending + packing] : [ending];
  });
  return candidates.find((one) => datatypes.get(one) !== undefined) ?? 'data';
}

/** Builds the result of a deferred upload. `extension` is guessed from the file name unless the user chose one. */
export function buildDeferredOutput(item: UploadJobFileSpec, extension: string): JobRunOutputResult {
  const { output, toPosixLines, spaceToTab, autoDecompress, sourceNode, info = '' } = item;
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
      extension: output.extension,
      toPosixLines,
      spaceToTab,
      autoDecompress,
      ...(sourceNode && { sourceNode }),
    },
  };
}

/**
 * Returns the upload options for a deferred dataset's download, or undefined if it is not deferred. A datatype that was
 * set after the upload replaces the one that the upload asked for.
 */
export function getDeferredUploadOptions(
  { extension }: Partial<Pick<DatasetRecord, 'extension'>>,
  content: DatasetContent | undefined,
): DatasetContent['deferred'] {
  if (content?.deferred === undefined || extension === undefined) return content?.deferred;
  // An uploaded collection's elements record the datatype that was guessed from the name.
  const isGuess = extension === content.extension && GENERIC_TYPES.test(extension);
  return isGuess || isAutoDetectExtension(extension) ? content.deferred : { ...content.deferred, extension };
}

/** Returns the upload item that downloads a deferred dataset, or undefined if the dataset is not deferred. */
export function toDeferredDownloadItem(
  record: Pick<DatasetRecord, 'name' | 'genomeBuild'> & Partial<Pick<DatasetRecord, 'extension'>>,
  content: DatasetContent | undefined,
): SpooledUploadItem | undefined {
  const { uri: url, hashes } = content?.origin ?? {};
  const options = getDeferredUploadOptions(record, content);
  if (options === undefined || url === undefined) return undefined;
  const { name, genomeBuild = '?' } = record;
  return {
    name,
    genomeBuild,
    ...options,
    tags: [],
    source: { kind: 'url', url },
    ...(hashes ? { hashes } : {}),
  };
}
