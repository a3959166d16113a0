/** Lists and reads the files in a zip archive, ignoring folders and macOS metadata files. */

import type { Readable } from 'node:stream';
import type { Entry, ZipFile } from 'yauzl';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { rejectPathTraversal } from './member-path.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

export interface ZipSummary {
  /** Number of files in the archive. */
  count: number;
  /** Path of the first file in the archive. */
  first: string | undefined;
  /** Content of the `mimetype` member, with which OpenDocument and similar formats identify themselves. */
  mimetype?: string;
}

/** Entry count above which an archive is not scanned, because it clearly does not hold a single file. */
const ENTRIES_MAX = 1000;
const MIMETYPE_BYTES_MAX = 256;
const IGNORED_ENTRY = /\/$|^__MACOSX\/|(?:^|\/)\.DS_Store$/;

/**
 * Returns a zip archive's file count, first file and declared MIME type.
 * @throws `UnreadableArchiveError`
 */
export async function summarizeZip(file: string): Promise<ZipSummary> {
  return inZip(file, async (zip) => {
    let count = 0;
    let first: string | undefined;
    let mimetype: string | undefined;
    if (zip.entryCount > ENTRIES_MAX) return { count: zip.entryCount, first };
    for await (const entry of zip.eachEntry()) {
      const { fileName } = entry;
      if (fileName === 'mimetype') mimetype ??= await shortText(zip, entry);
      if (IGNORED_ENTRY.test(fileName)) continue;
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

/**
 * Streams the content of the first file in a zip archive.
 * @throws `UnreadableArchiveError`
 */
export async function* readFirstZipFile(file: string): AsyncGenerator<Buffer> {
  const zip = await openZip(file);
  try {
    const entry = await firstFile(zip);
    if (entry !== undefined) yield* contentOf(zip, entry);
  } catch (error) {
    throw toArchiveError(error);
  } finally {
    zip.close();
  }
}

/**
 * Iterates over the files in a zip archive. Read or skip each file before requesting the next.
 * @throws `UnreadableArchiveError`
 */
export async function* readZipFiles(file: string): AsyncGenerator<{ path: string; content: AsyncIterable<Buffer> }> {
  const zip = await openZip(file);
  try {
    const budget = new UntrustedInputLimitTracker('archive', 'The archive');
    budget.check('entries', zip.entryCount);
    for await (const entry of zip.eachEntry()) {
      budget.check('nameLength', entry.fileName.length);
      rejectPathTraversal(entry.fileName);
      if (IGNORED_ENTRY.test(entry.fileName)) continue;
      yield { path: entry.fileName, content: contentOf(zip, entry) };
    }
  } catch (error) {
    throw toArchiveError(error);
  } finally {
    zip.close();
  }
}

async function* contentOf(zip: ZipFile, entry: Entry): AsyncGenerator<Buffer> {
  if (!entry.canDecodeFileData()) {
    const reason = entry.isEncrypted() ? 'is protected by a password' : 'uses an unsupported compression method';
    throw new UnreadableArchiveError(`The zip archive ${reason}. Extract it on your computer and upload its contents.`);
  }
  try {
    const stream: Readable = await zip.openReadStreamPromise(entry);
    for await (const chunk of stream) yield chunk as Buffer;
  } catch (error) {
    throw toArchiveError(error);
  }
}

async function firstFile(zip: ZipFile): Promise<Entry | undefined> {
  for await (const entry of zip.eachEntry()) if (!IGNORED_ENTRY.test(entry.fileName)) return entry;
  return undefined;
}

async function inZip<T>(file: string, use: (zip: ZipFile) => Promise<T>): Promise<T> {
  const zip = await openZip(file);
  try {
    return await use(zip);
  } catch (error) {
    throw toArchiveError(error);
  } finally {
    zip.close();
  }
}

async function openZip(file: string): Promise<ZipFile> {
  // Load the zip library lazily, because few uploads are zip archives.
  const { openPromise } = await import('yauzl');
  try {
    return await openPromise(file, { autoClose: false });
  } catch (error) {
    // The central directory is at the end of a zip archive, so failing to read it suggests truncation.
    if (isSystemError(error)) throw error;
    throw UnreadableArchiveError.cutOff('zip', { cause: error });
  }
}

function toArchiveError(error: unknown): unknown {
  return error instanceof UnreadableArchiveError || isDomainError(error) || isSystemError(error)
    ? error
    : UnreadableArchiveError.damaged('zip', { cause: error });
}

function isSystemError(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).syscall !== undefined;
}
