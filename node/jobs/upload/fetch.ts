/**
 * Converts an uploaded file to a dataset: decompresses it where Galaxy would, converts text to UTF-8 with Unix line
 * endings, and detects the datatype. Files are streamed, never held in memory.
 *
 * The source is never modified, so the upload can be retried. A file that needs no change is hard-linked, not copied.
 */

import { constants, createReadStream } from 'node:fs';
import { copyFile, link, mkdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { getFileStamp } from '../../../protocol/blobs/manifest-hasher.js';
import { assertNotTruncated, type StreamCompression } from '../../formats/archives/decompress.js';
import { type ContentScan, scanFile } from '../../formats/datatypes/content-scan.js';
import type { Datatypes, FileLineCountingLimits } from '../../formats/datatypes/datatypes.js';
import {
  type LeadingFileBytes,
  readDecompressedPrefix,
  readLeadingFileBytes,
  readTrailingFileBytes,
} from '../../formats/datatypes/prefix.js';
import { DOS_EOF_BYTE, detectTextEncoding } from '../../formats/datatypes/text-encoding.js';
import {
  findTruncationWarnings,
  type LineEndingAndEncodingScan,
  LineEndingAndSpaceNormalizer,
  lastLines,
  repairText,
  scanLineEndingsAndEncoding,
  TEXT_TAIL_BYTES,
  TextTailBuffer,
} from '../../formats/datatypes/text-lines.js';
import { readBgzfTextEnding } from '../../formats/datatypes/truncation.js';
import { isOutOfSpaceError, writeWithSpaceCheck } from '../disk-space.js';
import {
  describeJobOutputError,
  extraFilesFolder,
  failedOutputResult,
  inspectOutput,
  isAutoDetectExtension,
} from '../outputs/collect.js';
import { isSafeRelativePath } from '../run-folder/work-files.js';
import type { JobRunOutputResult, UploadJobFileSpec } from '../run-spec.js';
import { isCompressedTextType, rewriteCompressedText } from './compressed-text.js';
import { checkDeclaredDatatype, isTextType, warnAboutNulCharacters } from './datatype-check.js';
import { writeAndScan } from './scanned-write.js';
import { isCsvSraManifest, readSraManifestAsTabular } from './sra-manifest.js';
import { encodingNotes, listTextDefects, textNotes } from './text-notes.js';
import {
  type DecompressedUpload,
  getDecompressionLimit,
  removeUnpackedUploadFiles,
  type UploadSizeOptions,
  unpackUpload,
} from './unpack-upload.js';

/** Number of leading bytes inspected to detect whether a file is text, and its encoding. */
const PROBE_BYTES = 64 * 1024;

/** Converts one uploaded file. A problem with the file becomes a failed output, but a full disk or an abort throws. */
export async function convertUploadedFile(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  options: UploadSizeOptions,
): Promise<JobRunOutputResult> {
  try {
    const converted = await convert(deps, item, options);
    const extra = await storeExtraFiles(item, options);
    // A dataset with extra files is not empty, even if its main file is.
    return extra.length > 0
      ? { ...converted, extra, state: converted.state === 'empty' ? 'ok' : converted.state }
      : converted;
  } catch (error) {
    options.signal.throwIfAborted();
    await rm(item.output.file, { force: true });
    if (isOutOfSpaceError(error)) throw error;
    const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT';
    return failedOutputResult(
      item.output,
      infoText(
        item,
        isGone ? ['The uploaded file no longer exists. Upload it again.'] : [describeJobOutputError(error)],
      ),
    );
  } finally {
    await removeUnpackedUploadFiles(item.output.file);
  }
}

async function convert(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  options: UploadSizeOptions,
): Promise<JobRunOutputResult> {
  const { output } = item;
  const source = await stat(item.source);
  if (source.size === 0) {
    await linkOrCopy(item.source, output.file);
    return inspectOutput(deps, output, infoText(item, ['The uploaded file is empty.']));
  }
  if (item.isPage) {
    await linkOrCopy(item.source, output.file);
    const page = await inspectOutput(deps, output, infoText(item, []));
    return item.baseName === undefined ? page : { ...page, metadata: { ...page.metadata, base_name: item.baseName } };
  }
  const current = item.scan?.hashed.stamp === getFileStamp(source) ? item.scan : undefined;
  const unpacked = await unpackUpload(deps, { ...item, scan: current }, options);
  const { file, packing, notes } = unpacked;
  const head = packing
    ? await readDecompressedPrefix(file, packing, PROBE_BYTES)
    : await readLeadingFileBytes(file, PROBE_BYTES);
  if (head !== undefined) notes.push(...checkDeclaredDatatype(deps, item, head));
  const stored =
    packing === undefined
      ? await storeUncompressed(deps, item, unpacked, options)
      : await storeCompressed(deps, item, { ...unpacked, packing }, head, options);
  const { seen, scan } = stored;
  return {
    ...seen,
    ...(scan && { hashed: scan.hashed }),
    info: infoText(item, [seen.info, ...notes, ...stored.notes]),
  };
}

interface StoredOutput {
  seen: JobRunOutputResult;
  scan: ContentScan | undefined;
  notes: string[];
}

async function storeUncompressed(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  unpacked: DecompressedUpload,
  options: UploadSizeOptions,
): Promise<StoredOutput> {
  const { notes, scan, extension = item.output.extension } = await writeUncompressed(deps, item, unpacked, options);
  const limits = await getReadLimits(item.output.file, scan, options);
  const { fault, ...seen } = await inspectOutput(deps, { ...item.output, extension }, '', limits);
  if (fault !== undefined) throw new Error(fault);
  return { seen, scan, notes };
}

/** Stores a file that stays compressed. It is written anew only if its text needs the repair that the user asked for. */
async function storeCompressed(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  { file, packing, scan }: DecompressedUpload & { packing: StreamCompression },
  head: LeadingFileBytes | undefined,
  options: UploadSizeOptions,
): Promise<StoredOutput> {
  const { output } = item;
  await linkOrCopy(file, output.file);
  const { seen, ending, bytesMax } = await inspectCompressed(deps, item, packing, scan, options);
  const form = head && detectTextEncoding(head.bytes);
  if (!head || !form || !isCompressedTextType(deps, seen.extension)) return { seen, scan, notes: [] };
  const defects = listTextDefects(form, { ...ending, hasReturns: ending.hasReturns || head.bytes.includes('\r') });
  if (!item.spaceToTab && !(item.toPosixLines && defects.length > 0)) {
    const notes = textNotes(deps, item, { head, extension: seen.extension, truncation: ending.truncation });
    if (defects.length > 0) {
      notes.unshift(
        `The text in this file ${defects.join(' and ')}, which many tools misread. To convert it, upload it again with "Use POSIX standard" (to_posix_lines) enabled.`,
      );
    }
    return { seen, scan, notes };
  }
  // The output is a link to the source, which must stay as it is.
  await rm(output.file);
  const written = await rewriteCompressedText({ file, packing, form }, item, { ...options, bytesMax });
  const repaired = await inspectCompressed(deps, item, packing, written, options);
  const sample = {
    head: (await readDecompressedPrefix(output.file, packing, PROBE_BYTES)) ?? head,
    extension: repaired.seen.extension,
    truncation: repaired.ending.truncation,
  };
  const notes = [...encodingNotes(form, item.toPosixLines, {}), ...textNotes(deps, item, sample)];
  return { seen: repaired.seen, scan: written, notes };
}

/** Inspects the item's compressed output, and checks that it is complete. `ending` has no `truncation` if it was not read. */
async function inspectCompressed(
  deps: { datatypes: Datatypes },
  { output }: UploadJobFileSpec,
  packing: StreamCompression,
  scan: ContentScan | undefined,
  options: UploadSizeOptions,
) {
  const tail = new TextTailBuffer();
  const limits = await getReadLimits(output.file, scan, options);
  const { fault, ...seen } = await inspectOutput(deps, output, '', { ...limits, onText: (part) => tail.add(part) });
  if (fault !== undefined) throw new Error(fault);
  const bytesMax = limits.decompressedBytesMax;
  // Without a line count, the inspection did not reach the end of the file.
  const ending = scan?.ending ?? (seen.metadata.data_lines === undefined ? undefined : tail.ending());
  if (ending !== undefined) return { seen, ending, bytesMax };
  await assertNotTruncated(output.file, packing, bytesMax);
  const last = isCompressedTextType(deps, seen.extension) ? await readBgzfTextEnding(output.file) : undefined;
  return { seen, ending: last ?? { hasReturns: tail.hasReturns, isOpen: false, truncation: undefined }, bytesMax };
}

async function getReadLimits(
  file: string,
  scan: ContentScan | undefined,
  { bytesMax }: UploadSizeOptions,
): Promise<FileLineCountingLimits> {
  const decompressedBytesMax = Math.min(bytesMax, await getDecompressionLimit(file));
  return { countedBytesMax: bytesMax, decompressedBytesMax, counted: scan?.counted };
}

async function storeExtraFiles(
  { output, extra = [] }: UploadJobFileSpec,
  options: UploadSizeOptions,
): Promise<NonNullable<JobRunOutputResult['extra']>> {
  const linked: { path: string; file: string }[] = [];
  const paths = new Set<string>();
  for (const { path, file: source, text } of extra) {
    if (paths.has(path)) throw new Error(`Two extra files are named ${path}. Give each its own name.`);
    paths.add(path);
    if (!isSafeRelativePath(path))
      throw new Error(`The path of the extra file ${path} points outside the dataset's folder.`);
    const file = join(extraFilesFolder(output.file), path);
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    if (text && detectTextEncoding((await readLeadingFileBytes(source, PROBE_BYTES)).bytes)?.encoding === 'utf-8') {
      await pipeline(
        createReadStream(source),
        new LineEndingAndSpaceNormalizer(text),
        (lines) => writeWithSpaceCheck(lines, file, options),
        { signal: options.signal },
      );
    } else await linkOrCopy(source, file);
    linked.push({ path, file });
  }
  return linked;
}

/** Joins the user's own info text and the upload's warnings. */
function infoText({ info }: Pick<UploadJobFileSpec, 'info'>, notes: readonly string[]): string {
  return [info ?? '', ...notes].filter((line) => line !== '').join('\n');
}

interface WrittenOutput {
  /** Warnings for the user. */
  notes: string[];
  scan: ContentScan | undefined;
  /** The datatype, if it is known by now. */
  extension?: string;
}

/** Writes an uncompressed file to its output, converting text as requested. */
async function writeUncompressed(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  { file, scan: arrived }: DecompressedUpload,
  options: UploadSizeOptions,
): Promise<WrittenOutput> {
  const { output, toPosixLines, spaceToTab } = item;
  const isAuto = isAutoDetectExtension(output.extension);
  const probe = await readLeadingFileBytes(file, PROBE_BYTES);
  const form = detectTextEncoding(probe.bytes);
  const notes: string[] = [];
  if (form === undefined) {
    await linkOrCopy(file, output.file);
    return { notes: isAuto || isTextType(deps, output.extension) ? warnAboutNulCharacters(probe) : [], scan: arrived };
  }
  const isWide = form.encoding !== 'utf-8';
  // Treat UTF-16 and UTF-32 as text without sniffing, which only works on UTF-8.
  let extension = !isAuto ? output.extension : isWide ? 'txt' : await deps.datatypes.sniff(file);
  if (!isTextType(deps, extension)) {
    await linkOrCopy(file, output.file);
    return { notes, scan: arrived, extension };
  }
  const { size } = await stat(file);
  const end = !isWide && (await readTrailingFileBytes(file, 1))[0] === DOS_EOF_BYTE ? size - 1 : size;
  const hasMarks = form.markBytes > 0 || end < size;
  let scan = isWide || hasMarks ? arrived : (arrived ?? (await scanFile(file, options.signal)));
  const lines: LineEndingAndEncodingScan = isWide
    ? { hasOtherLineEnds: true, isOpen: false }
    : (!hasMarks && scan?.lines) || (await scanLineEndingsAndEncoding(file, form.markBytes, end));
  const isRunTable = isCsvSraManifest(item, probe.bytes);
  const isNormalised = spaceToTab || (toPosixLines && (lines.hasOtherLineEnds || hasMarks));
  if (isRunTable) {
    scan = await writeAndScan(readSraManifestAsTabular(file, form), output.file, options);
    notes.push('The run table was converted from CSV.');
  } else if (isNormalised) {
    const bytes = createReadStream(file, { highWaterMark: 256 * 1024 });
    scan = await pipeline(
      repairText(bytes, form, { posix: toPosixLines, tabs: spaceToTab }),
      (converted) => writeAndScan(converted, output.file, options),
      { signal: options.signal },
    );
  } else await linkOrCopy(file, output.file);
  notes.push(...encodingNotes(form, toPosixLines, lines));
  if (isAuto && (isWide || isRunTable || isNormalised)) extension = await deps.datatypes.sniff(output.file);
  const head = await readLeadingFileBytes(output.file);
  const tail = lastLines(await readTrailingFileBytes(output.file, TEXT_TAIL_BYTES), TEXT_TAIL_BYTES);
  notes.push(...textNotes(deps, item, { head, extension, truncation: findTruncationWarnings(tail, lines.isOpen) }));
  return { notes, scan, extension };
}

/** Creates a hard link, or a copy on file systems without hard links. */
export async function linkOrCopy(file: string, target: string): Promise<void> {
  await rm(target, { force: true });
  try {
    await link(file, target);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') throw error;
    await copyFile(file, target, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
  }
}
