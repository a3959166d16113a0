/** Reads files whose paths are not UTF-8. No string names them, so the blob store cannot open them itself. */
import { isUtf8 } from 'node:buffer';
import type { Stats } from 'node:fs';
import { lstat, open, realpath } from 'node:fs/promises';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { blobErrors } from '../../../protocol/blobs/errors.js';
import { getFileStamp } from '../../../protocol/blobs/manifest-hasher.js';
import { SAFE_READ_OPEN_FLAGS } from '../../../protocol/blobs/small-files.js';
import { toUnreadableError, UnreadableFileError } from './errors.js';
import type { FoundFile } from './found-file.js';

/** Decodes a path that has one character for each byte. Each name in it is UTF-8 if it can be, and else Latin-1. */
export function decodeBytePath(path: string): string {
  const decode = (bytes: Buffer) => bytes.toString(isUtf8(bytes) ? 'utf8' : 'latin1');
  return path.replace(/[^/]+/g, (name) => decode(Buffer.from(name, 'latin1')));
}

/** `path` must have no symbolic links. @throws `UnreadableFileError` */
export async function findFileByBytes(path: Buffer, isAllowed: (stats: Stats) => boolean): Promise<FoundFile> {
  const shown = decodeBytePath(path.toString('latin1'));
  const fail = (error: unknown): never => {
    throw /^E[A-Z]+$/.test(getErrnoCode(error) ?? '') ? toUnreadableError(shown, error) : error;
  };
  const stats = await lstat(path).catch(fail);
  if (!stats.isFile() || !isAllowed(stats))
    throw new UnreadableFileError(`${shown} is not a regular file that Galaxy may read.`);
  async function* read(): AsyncIterable<Uint8Array> {
    const file = await open(path, SAFE_READ_OPEN_FLAGS).catch(fail);
    try {
      // A folder on the way may have been replaced by a link since it was listed.
      const opened = await realpath(process.platform === 'linux' ? `/proc/self/fd/${file.fd}` : path, 'buffer');
      if (!opened.equals(path)) throw blobErrors('changed', { file: shown });
      yield* file.createReadStream({ autoClose: false });
      if (getFileStamp(await file.stat()) !== getFileStamp(stats)) throw blobErrors('changed', { file: shown });
    } catch (error) {
      fail(error);
    } finally {
      await file.close();
    }
  }
  return { size: stats.size, version: String(stats.mtimeMs), shown, read };
}
