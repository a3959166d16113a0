/** Names of the files in a zip archive, and the text of the small ones in which an archive says what it is. */
import type { Readable } from 'node:stream';
import type { Entry, ZipFile } from 'yauzl';
import type { Member } from './sample.js';

const MEMBERS_MAX = 1000;
const TEXT_BYTES_MAX = 64 * 1024;
/** QIIME 2 writes these at the top of its archives. */
const SPEAKS_OF_ARCHIVE = /^[^/]+\/(?:VERSION|metadata\.yaml)$/;

/** None of an archive that is damaged. */
export async function zipMembers(file: string): Promise<Member[]> {
  // Loaded with the first archive: few files are one.
  const { openPromise } = await import('yauzl');
  const members: Member[] = [];
  const zip = await openPromise(file, { autoClose: false }).catch(() => undefined);
  if (zip === undefined) return members;
  try {
    for await (const entry of zip.eachEntry()) {
      const { fileName: name, uncompressedSize: size } = entry;
      const isRead = SPEAKS_OF_ARCHIVE.test(name) && size <= TEXT_BYTES_MAX && entry.canDecodeFileData();
      const text = isRead ? { text: await textOf(zip, entry) } : {};
      members.push({ name, size, isFile: !name.endsWith('/'), ...text });
      if (members.length === MEMBERS_MAX) break;
    }
  } catch {
    // What was read before the damage still speaks.
  } finally {
    zip.close();
  }
  return members;
}

async function textOf(zip: ZipFile, entry: Entry): Promise<string> {
  const stream: Readable = await zip.openReadStreamPromise(entry);
  const chunks: Buffer[] = [];
  for await (const chunk of stream) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString('utf8');
}
