/**
 * Creates a dataset that links to a file on this node instead of copying it. The file is never modified. Inspection
 * reads only a limited amount, because linked files tend to be large, but gzip without an end marker is read to its end.
 */
import { rm, symlink } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getJsonByteLength } from '../../data/datasets/outcome-size.js';
import { awaitQuietPeriod } from '../../data/file-sources/arriving-files.js';
import { formatFileSourceUri, type OfferedFileSource } from '../../data/file-sources/file-sources.js';
import { toBareUri } from '../../data/file-sources/institution-uris.js';
import { getSizeAndMtime, parseLinkableUri } from '../../data/file-sources/linked-files.js';
import { openFileInFolderSource, requireUnchangedFile } from '../../data/file-sources/source-folder.js';
import { computeFileChecksum } from '../../formats/archives/archive.js';
import { assertNotTruncated } from '../../formats/archives/decompress.js';
import type { Datatypes, FileLineCountingLimits } from '../../formats/datatypes/datatypes.js';
import {
  COMPRESSION_HEAD_BYTES,
  detectCompression,
  readDecompressedPrefix,
  readLeadingFileBytes,
} from '../../formats/datatypes/prefix.js';
import { detectTextEncoding } from '../../formats/datatypes/text-encoding.js';
import { assertEndMarker, readBgzfTextEnding } from '../../formats/datatypes/truncation.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type { FileHash } from '../job.js';
import { inspectOutput } from '../outputs/collect.js';
import type { JobRunOutputResult, UploadJobFileSpec } from '../run-spec.js';
import { isCompressedTextType } from './compressed-text.js';
import { checkDeclaredDatatype, isTextType } from './datatype-check.js';
import { listTextDefects } from './text-notes.js';
import { getDecompressionLimit } from './unpack-upload.js';

/** Maximum size of a link's URI, so that an outcome with many links fits in one log entry. */
const LINK_BYTES_MAX = 1024;
const PROBE_BYTES = 64 * 1024;
const LIMITS: FileLineCountingLimits = { countedBytesMax: 1024 ** 3, decompressedBytesMax: 1024 ** 3 };

export interface LinkFileAsDatasetDeps {
  datatypes: Datatypes;
  /** Creates the output's index file, if its datatype has one. */
  indexed: (result: JobRunOutputResult) => Promise<JobRunOutputResult>;
}

/**
 * Inspects a file and returns a result that links to it.
 * @throws A file source error, or a user-facing `Error`
 */
export async function linkFileAsDataset(
  deps: LinkFileAsDatasetDeps,
  item: UploadJobFileSpec,
  sources: readonly OfferedFileSource[],
  clock: Clock,
): Promise<JobRunOutputResult> {
  const { output, link, remote } = item;
  if (link === undefined || remote === undefined) throw new Error('the upload item has no file to link');
  const place = parseLinkableUri(sources, remote.url);
  // A link names its node, which alone reads it.
  const uri = toBareUri(formatFileSourceUri(place.source, place.path));
  if (getJsonByteLength(uri) > LINK_BYTES_MAX)
    throw fileSourceErrors('not-linked', { uri, reason: 'its path is too long' });
  const { file, stat, real } = await openFileInFolderSource(place);
  try {
    await rm(output.file, { force: true });
    // Link the file into the run's folder, so that an index can be created next to it.
    await symlink(real, output.file);
    await checkHashes(output.file, item.hashes);
    const notes = stat.size === 0 ? [] : await findWarnings(deps, item);
    const { file: _, info, ...seen } = await deps.indexed(await inspectComplete(deps, item));
    if (clock) await awaitQuietPeriod(clock, stat.mtimeMs);
    await requireUnchangedFile(file, uri, stat);
    const infoText = [item.info ?? '', info, ...notes].filter((line) => line !== '').join('\n');
    return { ...seen, info: infoText, linked: { ...link, uri, ...getSizeAndMtime(stat) } };
  } finally {
    await file.close();
    await rm(output.file, { force: true });
  }
}

/** Inspects the file, and throws a user-facing error if it is truncated or damaged. */
async function inspectComplete(
  deps: LinkFileAsDatasetDeps,
  { output }: UploadJobFileSpec,
): Promise<JobRunOutputResult> {
  const { file } = output;
  await assertEndMarker(file);
  const { fault, ...seen } = await inspectOutput(deps, output, '', LIMITS);
  if (fault !== undefined) throw new Error(fault);
  const packing = detectCompression((await readLeadingFileBytes(file, COMPRESSION_HEAD_BYTES)).bytes);
  const isChecked = seen.metadata.data_lines !== undefined || (packing === 'gzip' && (await readBgzfTextEnding(file)));
  if (packing !== undefined && packing !== 'xz' && !isChecked)
    await assertNotTruncated(file, packing, await getDecompressionLimit(file));
  return seen;
}

/** Verifies a file's checksums, and throws a user-facing error on a mismatch. */
export async function checkHashes(file: string, hashes: readonly FileHash[] = []): Promise<void> {
  for (const { algorithm, value } of hashes) {
    const hash = await computeFileChecksum(file, algorithm);
    if (hash !== value.toLowerCase()) {
      throw new Error(`The file does not match its checksum: its ${algorithm} is ${hash}, but ${value} was expected.`);
    }
  }
}

/** Returns warnings about problems that copying the file would have fixed, such as its encoding or line endings. */
async function findWarnings(deps: LinkFileAsDatasetDeps, item: UploadJobFileSpec): Promise<string[]> {
  const { file, extension } = item.output;
  const plain = await readLeadingFileBytes(file, PROBE_BYTES);
  const compression = detectCompression(plain.bytes);
  const head =
    compression && compression !== 'xz' ? await readDecompressedPrefix(file, compression, PROBE_BYTES) : plain;
  if (head === undefined || compression === 'xz') return [];
  const notes = checkDeclaredDatatype(deps, item, head);
  const form = detectTextEncoding(head.bytes);
  if (!form || !(extension === 'auto' || isTextType(deps, extension) || isCompressedTextType(deps, extension)))
    return notes;
  const problems = listTextDefects(form, { hasReturns: head.bytes.includes('\r\n'), isOpen: false });
  if (problems.length === 0) return notes;
  return [
    ...notes,
    `The text ${problems.join(' and ')}, which many tools cannot read. Linked files are not converted; import a copy instead to convert it.`,
  ];
}
