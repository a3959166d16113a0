/**
 * Packed uploads: unpacked where tools want what is in them, kept where they read them so, refused where the file cannot be
 * what it was said to be. What a person is told fits the kind of file.
 */
import { rm } from 'node:fs/promises';
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Packing, unpack } from '../../formats/archives/unpack.js';
import { unzipFirst, zipContent } from '../../formats/archives/zip.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { unpackedType } from '../../formats/datatypes/inspect.js';
import { compressionOf, readPrefix } from '../../formats/datatypes/prefix.js';
import { staysPacked } from '../../formats/datatypes/sniffing/sniff-sample.js';
import { isUndecided } from '../outputs/collect.js';
import { type RoomOptions, writeInRoom } from '../room.js';
import type { RunFetch } from '../run-spec.js';
import { isTextType } from './upload-claims.js';

export interface Unpacked {
  /** What is to become the dataset: the upload itself, or a temporary file beside the output. */
  file: string;
  /** It is still packed so, on purpose. */
  packing: Packing | undefined;
  notes: string[];
}

export interface FetchOptions extends RoomOptions {
  /** What one file may grow to when it is unpacked. */
  bytesMax: number;
}

/** A packed file in an archive of one, and one more: deeper is no upload of a person's. */
const LAYERS_MAX = 3;
const HEAD_BYTES = 512;

/** What holds files and is unpacked by its owner alone. */
const ARCHIVES: readonly [name: string, offset: number, mark: string][] = [
  ['an xz file', 0, '\u00fd7zXZ\u0000'],
  ['a 7-Zip archive', 0, '7z\u00bc\u00af\u0027\u001c'],
  ['a RAR archive', 0, 'Rar!\u001a\u0007'],
  ['a Zstandard file', 0, '\u0028\u00b5\u002f\u00fd'],
  ['a tar archive', 257, 'ustar'],
];
/** Zip archives by construction, which nobody wants unpacked. */
const DOCUMENTS: Record<string, { is: string; mend: string }> = {
  xlsx: { is: 'an Excel workbook', mend: 'Save the sheet as text with tabs, or as CSV, and upload that.' },
  docx: { is: 'a Word document', mend: 'Save it as plain text, and upload that.' },
  pptx: { is: 'a PowerPoint presentation', mend: 'Upload the data itself.' },
};
/** The same of OpenDocument, which are no types of their own, by what they say of themselves. */
const OPEN_DOCUMENTS: typeof DOCUMENTS = {
  spreadsheet: { is: 'a spreadsheet of OpenDocument', mend: 'Save the sheet as CSV, and upload that.' },
  text: { is: 'a text document of OpenDocument', mend: 'Save it as plain text, and upload that.' },
  presentation: { is: 'a presentation of OpenDocument', mend: 'Upload the data itself.' },
};
const OPEN_DOCUMENT = /^application\/vnd\.oasis\.opendocument\.(spreadsheet|text|presentation)(?:-template)?$/;

/** Errors: `PackedDataError`, and plain ones for what is refused. */
export async function unpackUpload(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  options: FetchOptions,
): Promise<Unpacked> {
  const notes: string[] = [];
  let file = item.source;
  for (let layer = 0; layer < LAYERS_MAX; layer++) {
    const head = (await readPrefix(file, HEAD_BYTES)).bytes;
    const packing = compressionOf(head);
    const content = isZip(head)
      ? await fromZip(deps, item, file, notes)
      : packing === 'gzip' || packing === 'bzip2'
        ? await fromPacked(deps, item, file, packing, notes)
        : undefined;
    if (content === undefined) {
      notes.push(...misnamedNotes(item), ...archiveNotes(deps, item, head));
      return { file, packing: undefined, notes };
    }
    if (content === 'kept') return { file, packing: packing === 'xz' ? undefined : packing, notes };
    const target = `${item.output.file}.plain${layer}`;
    await write(content, target, options);
    if (file !== item.source) await rm(file, { force: true });
    file = target;
  }
  return { file, packing: undefined, notes };
}

/** Removes what `unpackUpload` may have left. */
export async function removeUnpacked(output: string): Promise<void> {
  for (let layer = 0; layer < LAYERS_MAX; layer++) await rm(`${output}.plain${layer}`, { force: true });
}

async function fromPacked(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  file: string,
  packing: Packing,
  notes: string[],
): Promise<AsyncIterable<Buffer> | 'kept'> {
  const { extension } = item.output;
  // A text is none while it is packed, whatever was said of unpacking.
  let isWanted = isTextType(deps, extension) || (item.autoDecompress && extension === 'data');
  if (isUndecided(extension) && item.autoDecompress) {
    isWanted = !staysPacked(await deps.datatypes.sniff(file));
  }
  if (!isWanted) return 'kept';
  notes.push('The file was decompressed.');
  return unpack(file, packing);
}

async function fromZip(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  file: string,
  notes: string[],
): Promise<AsyncIterable<Buffer> | 'kept'> {
  const { extension } = item.output;
  // Reads in gzip may be in an archive as well.
  const isText = isTextType(deps, unpackedType(extension));
  const { count, first, mimetype = '' } = await zipContent(file);
  const found = await deps.datatypes.sniff(file);
  const document = DOCUMENTS[found] ?? OPEN_DOCUMENTS[OPEN_DOCUMENT.exec(mimetype)?.[1] ?? ''];
  if (document !== undefined) {
    if (isText) throw new Error(`${item.name} is ${document.is}, not ${extension}. ${document.mend}`);
    if (isUndecided(extension))
      notes.push(`This is ${document.is}; tools for tables and texts do not read it. ${document.mend}`);
    return 'kept';
  }
  const isWanted = isText || (isUndecided(extension) && item.autoDecompress && found === 'zip');
  if (!isWanted) return 'kept';
  if (count === 1) {
    notes.push(`${first} was unpacked from a zip archive.`);
    return unzipFirst(file);
  }
  const what = count === 0 ? 'a zip archive without files' : `a zip archive of ${count} files`;
  if (isText) throw new Error(`${item.name} is ${what}, not ${extension}. Unpack it and upload the files in it.`);
  notes.push(`This is ${what}, kept as it is; unpack it and upload the files in it to use them.`);
  return 'kept';
}

/** Many programs read both, as Galaxy's users know it; the others fail with words about gzip. */
function misnamedNotes({ output: { extension } }: RunFetch): string[] {
  return /.\.(?:gz|bz2)$/.test(extension)
    ? [`The file is not compressed, though its type (${extension}) says so. It is kept as it is.`]
    : [];
}

function archiveNotes(
  deps: { datatypes: Datatypes },
  { name, output: { extension } }: RunFetch,
  head: Buffer,
): string[] {
  const archive = ARCHIVES.find(([, offset, mark]) => head.toString('latin1', offset, offset + mark.length) === mark);
  if (archive === undefined) return [];
  if (isTextType(deps, extension))
    throw new Error(`${name} is ${archive[0]}, not ${extension}. Unpack it and upload what is in it.`);
  return isUndecided(extension)
    ? [`This is ${archive[0]}, kept as it is; unpack it and upload what is in it to use it.`]
    : [];
}

function isZip(head: Buffer): boolean {
  return ['PK\u0003\u0004', 'PK\u0005\u0006'].includes(head.toString('latin1', 0, 4));
}

async function write(content: AsyncIterable<Buffer>, target: string, options: FetchOptions): Promise<void> {
  const { bytesMax, signal } = options;
  let bytes = 0;
  const bound = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      bytes += chunk.length;
      if (bytes > bytesMax) done(new Error(`Decompressed it is larger than ${bytesMax} bytes.`));
      else done(null, chunk);
    },
  });
  await pipeline(content, bound, (bounded) => writeInRoom(bounded, target, options), { signal });
}
