/**
 * An upload that stays where it is: a dataset that links to a file in a folder of this node. Nothing of the file is changed,
 * and no more of it is read than a person would wait for: it is linked because it is large.
 */
import { rm, symlink } from 'node:fs/promises';
import { jsonBytes } from '../../data/datasets/outcome-size.js';
import { type FileSource, sourceUri } from '../../data/file-sources/file-sources.js';
import { linkablePlace, stampOf } from '../../data/file-sources/linked-files.js';
import { openInFolder } from '../../data/file-sources/source-folder.js';
import { hashOf } from '../../formats/archives/archive.js';
import type { Datatypes, InspectLimits } from '../../formats/datatypes/datatypes.js';
import { compressionOf, readPackedPrefix, readPrefix } from '../../formats/datatypes/prefix.js';
import { textForm } from '../../formats/datatypes/text-encoding.js';
import { sourceErrors } from '../../remote/errors.js';
import type { FileHash } from '../job.js';
import { inspectOutput } from '../outputs/collect.js';
import type { RunFetch, RunOutputResult } from '../run-spec.js';
import { checkClaim, isTextType } from './upload-claims.js';

/** What an outcome says of a hundred of them must fit into one entry. */
const LINK_BYTES_MAX = 1024;
const PROBE_BYTES = 64 * 1024;
const LIMITS: InspectLimits = { countedBytesMax: 1024 ** 3, decompressedBytesMax: 1024 ** 3 };

export interface LinkDeps {
  datatypes: Datatypes;
  /** Adds the index that belongs to a file. */
  indexed: (result: RunOutputResult) => Promise<RunOutputResult>;
}

/** Errors: those of file sources, and plain ones in words for its user. */
export async function linkItem(
  deps: LinkDeps,
  item: RunFetch,
  sources: readonly FileSource[],
): Promise<RunOutputResult> {
  const { output, link, remote } = item;
  if (link === undefined || remote === undefined) throw new Error('nothing was to be linked');
  const place = linkablePlace(sources, remote.url);
  const uri = sourceUri(place.source, place.path);
  if (jsonBytes(uri) > LINK_BYTES_MAX) throw sourceErrors('not-linked', { uri, reason: 'its path is too long' });
  const { file, stat, real } = await openInFolder(place);
  await file.close();
  try {
    await rm(output.file, { force: true });
    // A second name in the folder of the run, beside which an index can stand.
    await symlink(real, output.file);
    await checkHashes(output.file, item.hashes);
    const notes = stat.size === 0 ? [] : await notesOn(deps, item);
    const { file: _, info, ...seen } = await deps.indexed(await inspectOutput(deps, output, '', LIMITS));
    const words = [item.info ?? '', info, ...notes].filter((line) => line !== '').join('\n');
    return { ...seen, info: words, linked: { ...link, uri, ...stampOf(stat) } };
  } finally {
    await rm(output.file, { force: true });
  }
}

/** Throws what is wrong, in a sentence. */
export async function checkHashes(file: string, hashes: readonly FileHash[] = []): Promise<void> {
  for (const { algorithm, value } of hashes) {
    const hash = await hashOf(file, algorithm);
    if (hash !== value.toLowerCase()) {
      throw new Error(`The file is not the one that was meant: its ${algorithm} is ${hash}, not ${value}.`);
    }
  }
}

/** What a copy would have been freed of. */
async function notesOn(deps: LinkDeps, item: RunFetch): Promise<string[]> {
  const { file, extension } = item.output;
  const plain = await readPrefix(file, PROBE_BYTES);
  const packing = compressionOf(plain.bytes);
  const head = packing && packing !== 'xz' ? await readPackedPrefix(file, packing, PROBE_BYTES) : plain;
  if (head === undefined || packing === 'xz') return [];
  const notes = checkClaim(deps, item, head);
  const form = textForm(head.bytes);
  const isText = form && (extension === 'auto' || isTextType(deps, extension));
  const odd = [
    ...(form && form.encoding !== 'utf-8' ? ['is not in UTF-8'] : []),
    ...(form && form.encoding === 'utf-8' && form.markBytes > 0 ? ['begins with a byte-order mark'] : []),
    ...(head.bytes.includes('\r\n') ? ['has Windows line ends (CRLF)'] : []),
  ];
  if (!isText || odd.length === 0) return notes;
  return [
    ...notes,
    `The text ${odd.join(' and ')}, which many tools do not read. It stays so because it is linked: have it copied to have it changed.`,
  ];
}
