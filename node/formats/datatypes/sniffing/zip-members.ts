/** Lists the members of a zip archive, and reads the small metadata files that identify its format. */
import type { Readable } from 'node:stream';
import type { Entry, ZipFile } from 'yauzl';
import type { SniffedArchiveEntry } from './sample.js';

const MEMBERS_MAX = 1000;
const TEXT_BYTES_MAX = 64 * 1024;
/** The metadata files at the top of a QIIME 2 or SearchGUI archive. */
const METADATA_MEMBER = /^[^/]+\/(?:VERSION|metadata\.yaml)$|^searchgui\.properties$/;

/** Lists a zip archive's members. Returns an empty list if it cannot be opened. */
export async function listZipMembers(file: string): Promise<SniffedArchiveEntry[]> {
  // Import the zip library lazily, because few files are archives.
  const { openPromise } = await import('yauzl');
  const members: SniffedArchiveEntry[] = [];
  const zip = await openPromise(file, { autoClose: false }).catch(() => undefined);
  if (zip === undefined) return members;
  try {
    for await (const entry of zip.eachEntry()) {
      const { fileName: name, uncompressedSize: size } = entry;
      const isRead = METADATA_MEMBER.test(name) && size <= TEXT_BYTES_MAX && entry.canDecodeFileData();
      const text = isRead ? { text: await textOf(zip, entry) } : {};
      members.push({ name, size, isFile: !name.endsWith('/'), ...text });
      if (members.length === MEMBERS_MAX) break;
    }
  } catch {
    // The members before the corrupt entry can still identify the datatype.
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
