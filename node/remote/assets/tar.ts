/**
 * Streams the regular files of a tar archive (ustar, as npm writes it). Rejects links, devices, paths outside the
 * archive, and extended headers that change a path or size, none of which occur in genuine packages.
 */
import { defineErrors } from '../../../protocol/runtime/errors.js';
import {
  ChunkStreamByteReader,
  decodeTarHeader,
  roundUpToTarBlock,
  TAR_BLOCK_BYTES,
  type TarHeader,
} from '../../formats/archives/tar.js';

const tarErrors = defineErrors('tar', {
  unsafe: {
    kind: 'untrusted',
    say: 'The archive was rejected: {reason}.',
    mend: 'The archive was discarded. Download it again from a source that you trust.',
  },
});

export interface TarFileEntry {
  /** The file's relative path, separated by `/` and without `.` or `..` segments. */
  path: string;
  bytes: Buffer;
}

export interface TarLimits {
  filesMax: number;
  fileBytesMax: number;
  totalBytesMax: number;
}

/**
 * Yields the regular files of a tar stream.
 * @throws `tar/unsafe`, or the errors of `source`
 */
export async function* readTar(source: AsyncIterable<Uint8Array>, limits: TarLimits): AsyncGenerator<TarFileEntry> {
  const reader = new ChunkStreamByteReader(source);
  const take = async (length: number) => {
    const bytes = await reader.read(length);
    if (bytes.length < length) throw refuse('it is truncated');
    return bytes;
  };
  let files = 0;
  let total = 0;
  for (;;) {
    const header = checkHeader(await take(TAR_BLOCK_BYTES));
    if (header === undefined) return;
    const { path, size, typeflag: type } = header;
    files += 1;
    total += size;
    if (files > limits.filesMax) throw refuse(`it has more than ${limits.filesMax} entries`);
    if (size > limits.fileBytesMax) throw refuse(`an entry is too large (${size} bytes)`);
    if (total > limits.totalBytesMax) throw refuse(`it unpacks to more than ${limits.totalBytesMax} bytes`);
    const bytes = (await take(roundUpToTarBlock(size))).subarray(0, size);
    if (type === '0') {
      yield { path: safePath(path), bytes };
    } else if (type === 'x' || type === 'g') {
      if (/ (path|linkpath|size)=/.test(bytes.toString('utf8'))) throw refuse('it renames files by extended headers');
    } else if (type !== '5') {
      throw refuse(`it contains an entry of the unsupported type ${JSON.stringify(type)}`);
    }
  }
}

function checkHeader(block: Buffer): TarHeader | undefined {
  // npm writes only octal sizes, and the shared decoder is more lenient.
  if (!/^ *[0-7]{0,11} *(\0|$)/.test(block.toString('latin1', 124, 136))) throw refuse('a header has an invalid size');
  try {
    return decodeTarHeader(block);
  } catch {
    throw refuse('a header has a wrong checksum');
  }
}

function safePath(path: string): string {
  const parts = path.split('/');
  const bad = parts.some((part) => part === '' || part === '.' || part === '..' || /[\\\p{Cc}]/u.test(part));
  if (bad) throw refuse(`it contains the unsafe path ${JSON.stringify(path.slice(0, 120))}`);
  return path;
}

function refuse(reason: string) {
  return tarErrors('unsafe', { reason });
}
