/** Names of the files in a tar archive, from their headers alone. https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html */
import type { Window } from './file-window.js';
import type { Member } from './sample.js';

const BLOCK = 512;
const MEMBERS_MAX = 1000;

/** Stops where the bytes end: of a packed archive only the beginning is there. */
export async function tarMembers(file: Window): Promise<Member[]> {
  const members: Member[] = [];
  let longName: string | undefined;
  for (let at = 0; members.length < MEMBERS_MAX; ) {
    const header = await file.read(at, BLOCK).catch(() => undefined);
    if (header === undefined || header[0] === 0) break;
    const size = Number.parseInt(text(header, 124, 12), 8) || 0;
    const kind = String.fromCharCode(header[156] ?? 0);
    const prefix = text(header, 257, 5) === 'ustar' && header[262] === 0 ? text(header, 345, 155) : '';
    if (kind === 'L') {
      // GNU tar writes a name of more than 100 bytes as the content of a member before the file's own.
      longName = text((await file.read(at + BLOCK, Math.min(size, 4096)).catch(() => undefined)) ?? header, 0, 4096);
    } else if (kind !== 'x' && kind !== 'g') {
      const name = longName ?? (prefix === '' ? text(header, 0, 100) : `${prefix}/${text(header, 0, 100)}`);
      members.push({ name, size, isFile: kind === '0' || kind === '\0' });
      longName = undefined;
    }
    at += BLOCK + Math.ceil(size / BLOCK) * BLOCK;
  }
  return members;
}

function text(bytes: Buffer, start: number, length: number): string {
  const field = bytes.subarray(start, start + length);
  const end = field.indexOf(0);
  return field.toString('utf8', 0, end < 0 ? undefined : end);
}
