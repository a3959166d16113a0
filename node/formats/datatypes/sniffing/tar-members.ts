/**
 * Names of the files in a tar archive, from their headers alone.
 * https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */
import { IncrementalTarHeaderParser } from '../../archives/tar.js';
import type { LimitedFileReader } from './file-window.js';
import type { SniffedArchiveEntry } from './sample.js';

const MEMBERS_MAX = 1000;

/** Lists up to 1,000 members, and tolerates truncation because only the start of a compressed archive is available. */
export async function listTarMembers(file: LimitedFileReader): Promise<SniffedArchiveEntry[]> {
  const members: SniffedArchiveEntry[] = [];
  const cursor = new IncrementalTarHeaderParser();
  try {
    while (!cursor.isDone && members.length < MEMBERS_MAX) {
      const header = cursor.advance(await file.read(cursor.offset, cursor.length));
      if (header !== undefined) members.push({ name: header.path, size: header.size, isFile: header.typeflag === '0' });
    }
  } catch {
    // The members before a truncated or damaged header still identify the datatype.
  }
  return members;
}
