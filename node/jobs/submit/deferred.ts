/**
 * Datasets whose bytes stay behind their URL until somebody needs them. What is fetched for a tool is a hidden dataset of
 * its own, as that of a conversion; the deferred one stays deferred. Pure.
 */
import type { Content } from '../../../protocol/account/entries.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { lastingUri } from '../../data/datasets/origin-uri.js';
import type { FileHash } from '../job.js';
import type { RunFetch, RunOutputResult } from '../run-spec.js';
import type { FetchFile } from './spool.js';

/** Where an upload came from, and what was known of its bytes. */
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

/** Names that leave open what only the bytes say: which qualities a FASTQ has, for one. */
const OPEN = /^(?:data|txt|fastq(?:\.\w+)?)$/;

/** The outcome of an upload that fetches nothing yet. `extension`: by its name, when nobody chose one. */
export function deferredOutput(item: RunFetch, extension: string): RunOutputResult {
  const { output, toPosixLines, spaceToTab, autoDecompress, info = '' } = item;
  return {
    name: output.name,
    state: 'ok',
    extension,
    ...{ peek: '', blurb: '', metadata: {}, info },
    ...originOf(item),
    deferred: {
      extension: OPEN.test(extension) ? output.extension : extension,
      toPosixLines,
      spaceToTab,
      autoDecompress,
    },
  };
}

/** The upload that fetches it; undefined: there is nothing to fetch. */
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
