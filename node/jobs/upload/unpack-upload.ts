/**
 * Handles compressed uploads: decompresses them if tools need the content, leaves them compressed if tools read that
 * format, and rejects files that contradict their declared datatype. Messages are specific to the kind of file.
 */
import { rm, stat } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { decompressFile, type StreamCompression } from '../../formats/archives/decompress.js';
import { readFirstZipFile, summarizeZip } from '../../formats/archives/zip.js';
import type { ContentScan } from '../../formats/datatypes/content-scan.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import { detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { isKeptCompressed } from '../../formats/datatypes/sniffing/sniff-sample.js';
import { assertEndMarker } from '../../formats/datatypes/truncation.js';
import type { DiskSpaceCheckOptions } from '../disk-space.js';
import { isAutoDetectExtension } from '../outputs/collect.js';
import type { UploadJobFileSpec } from '../run-spec.js';
import { isTextType } from './datatype-check.js';
import { writeAndScan } from './scanned-write.js';

export interface DecompressedUpload {
  /** Path of the file that becomes the dataset: the upload itself, or a temporary file next to the output. */
  file: string;
  /** The file's compression format, if it is deliberately left compressed. */
  packing: StreamCompression | undefined;
  scan: ContentScan | undefined;
  notes: string[];
}

export interface UploadSizeOptions extends DiskSpaceCheckOptions {
  /** Maximum size of one file after decompression. */
  bytesMax: number;
}

/** Maximum number of nested compression layers to remove. Genuine uploads have no more. */
const LAYERS_MAX = 3;
const HEAD_BYTES = 512;
/** Decompression bomb limit: a file that stays compressed is read up to this size plus `READ_RATIO` times its own size. */
const READ_BYTES = 1024 ** 3;
const READ_RATIO = 50;

/** Signatures of the archive formats that users must extract themselves. */
const ARCHIVES: readonly [name: string, offset: number, mark: string][] = [
  ['an xz file', 0, '\u00fd7zXZ\u0000'],
  ['a 7-Zip archive', 0, '7z\u00bc\u00af\u0027\u001c'],
  ['a RAR archive', 0, 'Rar!\u001a\u0007'],
  ['a Zstandard file', 0, '\u0028\u00b5\u002f\u00fd'],
  ['a tar archive', 257, 'ustar'],
];
/** Document formats that are zip archives internally and must not be extracted. */
const DOCUMENTS: Record<string, { is: string; mend: string }> = {
  xlsx: { is: 'an Excel workbook', mend: 'Save the sheet as tab-separated text or CSV, and upload that file.' },
  docx: { is: 'a Word document', mend: 'Save it as plain text, and upload that.' },
  pptx: { is: 'a PowerPoint presentation', mend: 'Upload the data itself.' },
};
/** OpenDocument formats, which have no datatype and are recognised by their embedded MIME type. */
const OPEN_DOCUMENTS: typeof DOCUMENTS = {
  spreadsheet: { is: 'an OpenDocument spreadsheet', mend: 'Save the sheet as CSV, and upload that.' },
  text: { is: 'an OpenDocument text document', mend: 'Save it as plain text, and upload that.' },
  presentation: { is: 'an OpenDocument presentation', mend: 'Upload the data itself.' },
};
const OPEN_DOCUMENT = /^application\/vnd\.oasis\.opendocument\.(spreadsheet|text|presentation)(?:-template)?$/;

/**
 * Decompresses an upload where appropriate.
 * @throws `UnreadableArchiveError`, or a user-facing `Error` for a rejected file
 */
export async function unpackUpload(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  options: UploadSizeOptions,
): Promise<DecompressedUpload> {
  const notes: string[] = [];
  let { source: file, scan } = item;
  for (let layer = 0; layer < LAYERS_MAX; layer++) {
    await assertEndMarker(file);
    const head = (await readLeadingFileBytes(file, HEAD_BYTES)).bytes;
    const packing = detectCompression(head);
    const content = isZip(head)
      ? await fromZip(deps, item, file, notes)
      : packing === 'gzip' || packing === 'bzip2'
        ? await fromCompressed(deps, item, file, packing, notes)
        : undefined;
    if (content === undefined) {
      notes.push(...misnamedNotes(item), ...archiveNotes(deps, item, head));
      return { file, packing: undefined, scan, notes };
    }
    if (content === 'kept') return { file, packing: packing === 'xz' ? undefined : packing, scan, notes };
    const target = `${item.output.file}.plain${layer}`;
    scan = await write(content, target, options);
    if (file !== item.source) await rm(file, { force: true });
    file = target;
  }
  return { file, packing: undefined, scan, notes };
}

export async function getDecompressionLimit(file: string): Promise<number> {
  return READ_BYTES + READ_RATIO * (await stat(file)).size;
}

/** Removes the temporary files that `unpackUpload` created. */
export async function removeUnpackedUploadFiles(output: string): Promise<void> {
  for (let layer = 0; layer < LAYERS_MAX; layer++) await rm(`${output}.plain${layer}`, { force: true });
}

async function fromCompressed(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  file: string,
  packing: StreamCompression,
  notes: string[],
): Promise<AsyncIterable<Buffer> | 'kept'> {
  const { extension } = item.output;
  // A text datatype always requires decompression, regardless of `autoDecompress`.
  let isWanted = isTextType(deps, extension) || (item.autoDecompress && extension === 'data');
  if (isAutoDetectExtension(extension) && item.autoDecompress) {
    isWanted = !isKeptCompressed(await deps.datatypes.sniff(file));
  }
  if (!isWanted) return 'kept';
  notes.push('The file was decompressed.');
  return decompressFile(file, packing);
}

async function fromZip(
  deps: { datatypes: Datatypes },
  item: UploadJobFileSpec,
  file: string,
  notes: string[],
): Promise<AsyncIterable<Buffer> | 'kept'> {
  const { extension } = item.output;
  // Look through the compression suffix, because a zip archive may contain a gzipped text file such as FASTQ.
  const isText = isTextType(deps, stripCompressionSuffix(extension));
  const { count, first, mimetype = '' } = await summarizeZip(file);
  const found = await deps.datatypes.sniff(file);
  const document = DOCUMENTS[found] ?? OPEN_DOCUMENTS[OPEN_DOCUMENT.exec(mimetype)?.[1] ?? ''];
  if (document !== undefined) {
    if (isText) throw new Error(`${item.name} is ${document.is}, not ${extension}. ${document.mend}`);
    if (isAutoDetectExtension(extension))
      notes.push(`This file is ${document.is}, which tools for tables and text cannot read. ${document.mend}`);
    return 'kept';
  }
  const isWanted = isText || (isAutoDetectExtension(extension) && item.autoDecompress && found === 'zip');
  if (!isWanted) return 'kept';
  if (count === 1) {
    notes.push(`${first} was unpacked from a zip archive.`);
    return readFirstZipFile(file);
  }
  const what = count === 0 ? 'an empty zip archive' : `a zip archive of ${count} files`;
  if (isText) throw new Error(`${item.name} is ${what}, not ${extension}. Unpack it and upload the files in it.`);
  notes.push(`This file is ${what} and was not extracted. To use its files, extract them and upload them.`);
  return 'kept';
}

/** Warns if an uncompressed file has a compressed datatype. Many programs accept that; others fail with gzip errors. */
function misnamedNotes({ output: { extension } }: UploadJobFileSpec): string[] {
  return /.\.(?:gz|bz2)$/.test(extension)
    ? [
        `The file is not compressed, although its datatype (${extension}) is a compressed format. It was stored unchanged.`,
      ]
    : [];
}

function archiveNotes(
  deps: { datatypes: Datatypes },
  { name, output: { extension } }: UploadJobFileSpec,
  head: Buffer,
): string[] {
  const archive = ARCHIVES.find(([, offset, mark]) => head.toString('latin1', offset, offset + mark.length) === mark);
  if (archive === undefined) return [];
  if (isTextType(deps, extension))
    throw new Error(`${name} is ${archive[0]}, not ${extension}. Extract it and upload its contents.`);
  return isAutoDetectExtension(extension)
    ? [`This file is ${archive[0]} and was not extracted. To use its contents, extract them and upload them.`]
    : [];
}

function isZip(head: Buffer): boolean {
  return ['PK\u0003\u0004', 'PK\u0005\u0006'].includes(head.toString('latin1', 0, 4));
}

async function write(
  content: AsyncIterable<Buffer>,
  target: string,
  options: UploadSizeOptions,
): Promise<ContentScan | undefined> {
  const { bytesMax, signal } = options;
  return pipeline(limitDecompressedSize(content, bytesMax), (limited) => writeAndScan(limited, target, options), {
    signal,
  });
}

export async function* limitDecompressedSize(content: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of content) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new Error(`The decompressed file exceeds the size limit of ${bytesMax} bytes.`);
    yield chunk;
  }
}
