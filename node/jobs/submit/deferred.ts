/**
 * Deferred datasets, whose content is downloaded only when it is needed. A tool gets a separate hidden dataset, as with
 * a conversion, and the original stays deferred.
 */
import type { Content } from '../../../protocol/account/entries.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { lastingUri } from '../../data/datasets/origin-uri.js';
import type { FileHash } from '../job.js';
import type { RunFetch, RunOutputResult } from '../run-spec.js';
import type { FetchFile } from './spool.js';

/** Returns an upload's origin: its source URI and expected checksums. */
export function originOf({
  remote,
  hashes,
}: {
  remote?: RunFetch['remote'];
  hashes?: FileHash[];
}): Pick<RunOutputResult, 'origin'> {
  const uri = remote && remote.form === undefined ? lastingUri(remote.url) : undefined;
  if (uri === undefined && hashes === undefined) return {};
  return { origin: { ...(uri === undefined ? {} : { uri }), ...(hashes === undefined ? {} : { hashes }) } };
}

/** Generic datatypes that only the content can refine, such as a FASTQ file's quality encoding. */
const GENERIC_TYPES = /^(?:data|txt|fastq(?:\.\w+)?)$/;

/** Builds the result of a deferred upload. `extension` is guessed from the file name unless the user chose one. */
export function deferredOutput(item: RunFetch, extension: string): RunOutputResult {
  const { output, toPosixLines, spaceToTab, autoDecompress, info = '' } = item;
  return {
    name: output.name,
    state: 'ok',
    extension,
    ...{ peek: '', blurb: '', metadata: {}, info },
    ...originOf(item),
    deferred: {
      extension: GENERIC_TYPES.test(extension) ? output.extension : extension,
      toPosixLines,
      spaceToTab,
      autoDecompress,
    },
  };
}

/** Returns the upload item that downloads a deferred dataset, or undefined if the dataset is not deferred. */
export function fetchOf(
  { name, genomeBuild = '?' }: Pick<DatasetRecord, 'name' | 'genomeBuild'>,
  content: Content | undefined,
): FetchFile | undefined {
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
