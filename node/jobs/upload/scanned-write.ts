/** Scans the files that an upload job downloads, decompresses or converts while it writes them. */
import { Readable } from 'node:stream';
import { type ContentScan, ContentScanner } from '../../formats/datatypes/content-scan.js';
import { type DiskSpaceCheckOptions, writeWithSpaceCheck } from '../disk-space.js';

const READ_AHEAD_BYTES = 2 ** 20;

/** Like `writeWithSpaceCheck`, but returns the file's scan. It reads ahead, so `content` must not reuse its buffers. */
export async function writeAndScan(
  content: AsyncIterable<Uint8Array>,
  target: string,
  options: DiskSpaceCheckOptions,
): Promise<ContentScan | undefined> {
  const scanner = new ContentScanner();
  async function* scanned(): AsyncGenerator<Buffer> {
    for await (const chunk of Readable.from(content, { objectMode: false, highWaterMark: READ_AHEAD_BYTES })) {
      await scanner.add([chunk]);
      yield chunk;
    }
  }
  try {
    await writeWithSpaceCheck(scanned(), target, options);
    return await scanner.end(target);
  } finally {
    scanner.skipText();
  }
}
