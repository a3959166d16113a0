/**
 * Converts an uploaded file to a dataset: decompresses it where Galaxy would, converts text to UTF-8 with Unix line
 * endings, and detects the datatype. Files are streamed, never held in memory.
 *
 * The source is never modified, so the upload can be retried. A file that needs no change is hard-linked, not copied.
 */

import { constants, createReadStream } from 'node:fs';
import { copyFile, link, mkdir, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { getFileStamp } from '../../../protocol/blobs/manifest-hasher.js';
import { assertNotTruncated, hasBgzfEndMarker, isBgzf } from '../../formats/archives/decompress.js';
import { type ContentScan, scanFile } from '../../formats/datatypes/content-scan.js';
import type { Datatypes, FileLineCountingLimits } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import { type LeadingFileBytes, readDecompressedPrefix, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import {
  type DetectedTextEncoding,
  DOS_EOF_BYTE,
  decodeFileStartAsText,
  detectTextEncoding,
  transcodeToUtf8,
} from '../../formats/datatypes/text-encoding.js';
import {
  findTruncationWarnings,
  type LineEndingAndEncodingScan,
  LineEndingAndSpaceNormalizer,
  lastLines,
  scanLineEndingsAndEncoding,
  TEXT_TAIL_BYTES,
  type TextEnding,
  TextTailBuffer,
  type TruncationWarnings,
} from '../../formats/datatypes/text-lines.js';
import { getFormatMismatchWarning, getUploadWarnings } from '../../formats/datatypes/upload-warnings.js';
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
import { checkDeclaredDatatype, isTextType, warnAboutNulCharacters } from './datatype-check.js';
import { writeAndScan } from './scanned-write.js';
import { isCsvSraManifest, readSraManifestAsTabular } from './sra-manifest.js';
import {
  type DecompressedUpload,
  removeUnpackedUploadFiles,
  type UploadSizeOptions,
  unpackUpload,
} from './unpack-upload.js';

/** Number of leading bytes inspected to detect whether a file is text, and its encoding. */
const PROBE_BYTES = 64 * 1024;

/** Decompression bomb limit: a compressed file is read up to this size plus `READ_RATIO` times its own size. */
const READ_BYTES = 1024 ** 3;
const READ_RATIO = 50;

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
  const written = packing === undefined ? await writeUncompressed(deps, item, unpacked, options) : undefined;
  if (written === undefined) await linkOrCopy(file, output.file);
  else notes.push(...written.notes);
  const { scan } = written ?? unpacked;
  const bytesMax = Math.min(options.bytesMax, READ_BYTES + READ_RATIO * (await stat(output.file)).size);
  const end = new TextTailBuffer();
  const limits: FileLineCountingLimits = {
    countedBytesMax: options.bytesMax,
    decompressedBytesMax: bytesMax,
    counted: scan?.counted,
  };
  if (packing !== undefined) limits.onText = (part) => end.add(part);
  const { fault, ...seen } = await inspectOutput(
    deps,
    { ...output, extension: written?.extension ?? output.extension },
    '',
    limits,
  );
  if (fault !== undefined) throw new Error(fault);
  // Without a line count, the inspection did not reach the end of the file, so check its integrity separately.
  if (packing !== undefined && seen.metadata.data_lines === undefined && scan?.ending === undefined) {
    await assertNotTruncated(output.file, packing, bytesMax);
  }
  if (packing !== undefined)
    notes.push(...(await compressedFileWarnings(deps, item, seen, head, scan?.ending ?? end.ending())));
  return { ...seen, ...(scan && { hashed: scan.hashed }), info: infoText(item, [seen.info, ...notes]) };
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
  const end = !isWide && (await lastByte(file)) === DOS_EOF_BYTE ? size - 1 : size;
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
    const bytes = createReadStream(file, { end: Math.max(0, end - 1), highWaterMark: 256 * 1024 });
    scan = await pipeline(
      toPosixLines ? transcodeToUtf8(bytes, form) : bytes,
      new LineEndingAndSpaceNormalizer({ posix: toPosixLines, tabs: spaceToTab }),
      (converted) => writeAndScan(converted, output.file, options),
      { signal: options.signal },
    );
  } else await linkOrCopy(file, output.file);
  notes.push(...encodingNotes(form, toPosixLines, lines));
  if (isAuto && (isWide || isRunTable || isNormalised)) extension = await deps.datatypes.sniff(output.file);
  const head = await readLeadingFileBytes(output.file);
  const tail = lastLines(await endBytes(output.file, TEXT_TAIL_BYTES), TEXT_TAIL_BYTES);
  notes.push(...textNotes(deps, item, { head, extension, truncation: findTruncationWarnings(tail, lines.isOpen) }));
  return { notes, scan, extension };
}

const FORMATS = [
  ['fastq', 'reads'],
  ['fasta', 'sequences'],
  ['interval', 'intervals'],
  ['tabular', 'table'],
  ['csv', 'table'],
] as const;

interface TextSample {
  /** The beginning of the text. */
  head: LeadingFileBytes;
  extension: string;
  /** Undefined if the end of the text was not read. */
  truncation: TruncationWarnings | undefined;
}

/** Returns warnings about unexpected content in a text file, compressed or not. */
function textNotes(
  deps: { datatypes: Datatypes },
  { name }: UploadJobFileSpec,
  { head, truncation, ...seen }: TextSample,
) {
  const text = decodeFileStartAsText(head.bytes);
  const extension = stripCompressionSuffix(seen.extension);
  const kinds = [extension, ...(deps.datatypes.get(extension)?.parents ?? [])];
  const format = FORMATS.find(([kind]) => kinds.includes(kind))?.[1];
  const mismatch = format && getFormatMismatchWarning(text, format);
  if (mismatch !== undefined) return [mismatch];
  const notes = getUploadWarnings({ text, truncated: head.truncated, extension, name });
  const kind = format === 'reads' ? format : kinds.includes('tabular') ? 'table' : undefined;
  if (kind !== undefined && truncation !== undefined) notes.push(...truncation[kind]);
  return notes;
}

/** Returns warnings for a file that stays compressed, including problems that conversion would otherwise have fixed. */
async function compressedFileWarnings(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  { extension, metadata }: Pick<JobRunOutputResult, 'extension' | 'metadata'>,
  head: LeadingFileBytes | undefined,
  end: TextEnding,
): Promise<string[]> {
  const { file } = item.output;
  const notes: string[] = [];
  if ((/(?:^|\.)bam$/.test(extension) || (await isBgzf(file))) && !(await hasBgzfEndMarker(file))) {
    notes.push(
      'The file may be truncated: it lacks the end-of-file marker of BAM and other BGZF files. Compare its size with the original.',
    );
  }
  const form = head && detectTextEncoding(head.bytes);
  if (!head || !form || !isTextType(deps, stripCompressionSuffix(extension))) return notes;
  const problems = [
    ...(form.encoding === 'utf-8' ? [] : [`is in ${encodingName(form.encoding)}`]),
    ...(form.encoding === 'utf-8' && form.markBytes > 0 ? ['begins with a byte-order mark'] : []),
    ...(end.hasReturns ? ['has Windows line endings (CRLF)'] : []),
  ];
  if (problems.length > 0) {
    notes.push(
      `The text in this file ${problems.join(' and ')}, which many tools cannot read. Compressed files are not converted; decompress the file and upload it again.`,
    );
  }
  const isSeen = metadata.data_lines !== undefined;
  notes.push(...textNotes(deps, item, { head, extension, truncation: isSeen ? end.truncation : undefined }));
  return notes;
}

/** Returns an encoding's display name, such as `UTF-16` for `utf-16le`. */
function encodingName(encoding: DetectedTextEncoding['encoding']): string {
  return encoding.slice(0, 'utf-16'.length).toUpperCase();
}

function encodingNotes(
  { encoding }: DetectedTextEncoding,
  isChanged: boolean,
  scan: { notUtf8InLine?: number },
): string[] {
  if (encoding !== 'utf-8') {
    const name = encodingName(encoding);
    return isChanged
      ? [`The text was converted from ${name} to UTF-8.`]
      : [
          `The text is in ${name}, which most tools cannot read. To convert it, upload it again with "Use POSIX standard" (to_posix_lines) enabled.`,
        ];
  }
  if (scan.notUtf8InLine === undefined) return [];
  return [
    `The text is not valid UTF-8 (see line ${scan.notUtf8InLine}); it probably uses an older Windows encoding, which was not converted. If characters look wrong, save it as UTF-8 and upload it again.`,
  ];
}

async function lastByte(file: string): Promise<number | undefined> {
  return (await endBytes(file, 1)).at(-1);
}

async function endBytes(file: string, bytesMax: number): Promise<Buffer> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const bytes = Buffer.alloc(Math.min(bytesMax, size));
    await handle.read(bytes, 0, bytes.length, size - bytes.length);
    return bytes;
  } finally {
    await handle.close();
  }
}

/** Creates a hard link, or a copy on file systems without hard links. */
async function linkOrCopy(file: string, target: string): Promise<void> {
  await rm(target, { force: true });
  try {
    await link(file, target);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') throw error;
    await copyFile(file, target, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
  }
}
