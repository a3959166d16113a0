/** The files in a zip archive, and the content of one of them. Folders and what macOS adds for itself are none. */

import type { Readable } from 'node:stream';
import type { Entry, ZipFile } from 'yauzl';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { Budget } from '../../../protocol/runtime/input/limits.js';
import { refuseEscapingPath } from './member-path.js';
import { PackedDataError } from './packed-data-error.js';

export interface ZipContent {
  /** How many files are in it. */
  count: number;
  /** The first of them. */
  first: string | undefined;
  /** What it says of itself: documents of OpenDocument, and others, have a first member for that. */
  mimetype?: string;
}

/** An archive with more is not gone through: nobody takes it for a single file. */
const ENTRIES_MAX = 1000;
const MIMETYPE_BYTES_MAX = 256;
const NO_FILE = /\/$|^__MACOSX\/|(?:^|\/)\.DS_Store$/;

/** Errors: `PackedDataError`. */
export async function zipContent(file: string): Promise<ZipContent> {
  return inZip(file, async (zip) => {
    let count = 0;
    let first: string | undefined;
    let mimetype: string | undefined;
    if (zip.entryCount > ENTRIES_MAX) return { count: zip.entryCount, first };
    for await (const entry of zip.eachEntry()) {
      const { fileName } = entry;
      if (fileName === 'mimetype') mimetype ??= await shortText(zip, entry);
      if (NO_FILE.test(fileName)) continue;
      first ??= fileName;
      count += 1;
    }
    return { count, first, ...(mimetype === undefined ? {} : { mimetype }) };
  });
}

async function shortText(zip: ZipFile, entry: Entry): Promise<string | undefined> {
  if (entry.uncompressedSize > MIMETYPE_BYTES_MAX || !entry.canDecodeFileData()) return undefined;
  const chunks: Buffer[] = [];
  for await (const chunk of await zip.openReadStreamPromise(entry)) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString('latin1').trim();
}

/** Its first file. Errors: `PackedDataError`. */
export async function* unzipFirst(file: string): AsyncGenerator<Buffer> {
  const zip = await opened(file);
  try {
    const entry = await firstFile(zip);
    if (entry !== undefined) yield* contentOf(zip, entry);
  } catch (error) {
    throw inWords(error);
  } finally {
    zip.close();
  }
}

/** All of its files, each to be read, or not, before the next is asked for. Errors: `PackedDataError`. */
export async function* filesInZip(file: string): AsyncGenerator<{ path: string; content: AsyncIterable<Buffer> }> {
  const zip = await opened(file);
  try {
    const budget = new Budget('archive', 'The archive');
    budget.check('entries', zip.entryCount);
    for await (const entry of zip.eachEntry()) {
      budget.check('nameLength', entry.fileName.length);
      refuseEscapingPath(entry.fileName);
      if (NO_FILE.test(entry.fileName)) continue;
      yield { path: entry.fileName, content: contentOf(zip, entry) };
    }
  } catch (error) {
    throw inWords(error);
  } finally {
    zip.close();
  }
}

async function* contentOf(zip: ZipFile, entry: Entry): AsyncGenerator<Buffer> {
  if (!entry.canDecodeFileData()) {
    const reason = entry.isEncrypted() ? 'is protected by a password' : 'is packed in a way that is not known here';
    throw new PackedDataError(`The zip archive ${reason}. Unpack it and upload the file in it.`);
  }
  try {
    const stream: Readable = await zip.openReadStreamPromise(entry);
    for await (const chunk of stream) yield chunk as Buffer;
  } catch (error) {
    throw inWords(error);
  }
}

async function firstFile(zip: ZipFile): Promise<Entry | undefined> {
  for await (const entry of zip.eachEntry()) if (!NO_FILE.test(entry.fileName)) return entry;
  return undefined;
}

async function inZip<T>(file: string, use: (zip: ZipFile) => Promise<T>): Promise<T> {
  const zip = await opened(file);
  try {
    return await use(zip);
  } catch (error) {
    throw inWords(error);
  } finally {
    zip.close();
  }
}

async function opened(file: string): Promise<ZipFile> {
  // Loaded with the first archive: few uploads are one.
  const { openPromise } = await import('yauzl');
  try {
    return await openPromise(file, { autoClose: false });
  } catch (error) {
    // The list of its files stands at the end of an archive.
    if (isOfSystem(error)) throw error;
    throw PackedDataError.cutOff('zip', { cause: error });
  }
}

function inWords(error: unknown): unknown {
  return error instanceof PackedDataError || isDomainError(error) || isOfSystem(error)
    ? error
    : PackedDataError.damaged('zip', { cause: error });
}

function isOfSystem(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).syscall !== undefined;
}
