/**
 * Reads an image's dimensions from its header, without decoding pixels. As in Galaxy, the size of an axis that the
 * image lacks is 0: a greyscale or palette image has no channels.
 */
import { open } from 'node:fs/promises';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { readLeadingFileBytes } from '../prefix.js';
import { createLimitedFileReader, type LimitedFileReader } from '../sniffing/file-window.js';
import { readTiffMetadata } from './tiff-metadata.js';

const IMAGE_TYPES = ['png', 'jpg', 'gif', 'bmp', 'tiff'];
/** The frames of a GIF file are counted by walking through all of it. */
const GIF_BYTES_MAX = 64 * 1024 * 1024;
const PNG_CHANNELS: Readonly<Record<number, number>> = { 2: 3, 4: 2, 6: 4 };

/** Returns undefined for other datatypes and for a malformed header. The content decides the format. */
export async function readImageMetadata(file: string, lineage: readonly string[]): Promise<JsonObject | undefined> {
  if (!lineage.some((type) => IMAGE_TYPES.includes(type))) return undefined;
  const handle = await open(file, 'r');
  try {
    const reader = createLimitedFileReader(handle);
    const magic = (await reader.read(0, 4)).toString('latin1');
    if (magic === '\x89PNG') return await readPng(reader);
    if (magic.startsWith('\xff\xd8')) return await readJpeg(reader);
    if (magic.startsWith('BM')) return readBmp(await reader.read(0, 30));
    if (magic === 'GIF8') return readGif(await readLeadingFileBytes(file, GIF_BYTES_MAX));
    return /^(?:II[*+]\0|MM\0[*+])$/.test(magic) ? await readTiffMetadata(reader) : undefined;
  } catch (error) {
    // Only a system error says nothing about the file.
    if ((error as NodeJS.ErrnoException).syscall !== undefined) throw error;
    return undefined;
  } finally {
    await handle.close();
  }
}

function describePlane(width: number, height: number, samples: number, dtype = 'uint8'): JsonObject {
  const channels = samples > 1 ? samples : 0;
  return { axes: channels > 0 ? 'YXC' : 'YX', dtype, width, height, channels, depth: 0, frames: 0 };
}

async function readPng(reader: LimitedFileReader): Promise<JsonObject> {
  const header = await reader.read(16, 10);
  const [bits, colour] = [header.readUInt8(8), header.readUInt8(9)];
  const dtype = bits === 16 ? 'uint16' : bits === 1 && colour === 0 ? 'bool' : 'uint8';
  let frames = 1;
  // An animation's control chunk precedes the image data.
  for (let at = 8, type = ''; type !== 'IDAT' && type !== 'IEND';) {
    const chunk = await reader.read(at, 12);
    type = chunk.toString('latin1', 4, 8);
    if (type === 'acTL') frames = chunk.readUInt32BE(8);
    at += 12 + chunk.readUInt32BE(0);
  }
  return { ...describePlane(header.readUInt32BE(0), header.readUInt32BE(4), PNG_CHANNELS[colour] ?? 1, dtype), frames };
}

async function readJpeg(reader: LimitedFileReader): Promise<JsonObject | undefined> {
  for (let at = 2; ;) {
    const segment = await reader.read(at, 10);
    const marker = segment.readUInt8(1);
    if (segment[0] !== 0xff) return undefined;
    // The markers C0 to CF start a frame, apart from three that define tables or are reserved.
    if (marker >> 4 === 0xc && ![0xc4, 0xc8, 0xcc].includes(marker))
      return describePlane(segment.readUInt16BE(7), segment.readUInt16BE(5), segment.readUInt8(9));
    at += marker === 0xff ? 1 : 2 + segment.readUInt16BE(2);
  }
}

function readBmp(header: Buffer): JsonObject {
  const isCore = header.readUInt32LE(14) === 12;
  const [width, height, bits] = isCore
    ? [header.readUInt16LE(18), header.readUInt16LE(20), header.readUInt16LE(24)]
    : [header.readInt32LE(18), header.readInt32LE(22), header.readUInt16LE(28)];
  // A negative height means that the top row comes first.
  return describePlane(width, Math.abs(height), bits > 8 ? 3 : 1, bits === 1 ? 'bool' : 'uint8');
}

function readGif({ bytes, truncated }: { bytes: Buffer; truncated: boolean }): JsonObject {
  const { frames: _, ...plane } = describePlane(bytes.readUInt16LE(6), bytes.readUInt16LE(8), 1);
  if (truncated) return plane;
  const paletteBytes = (flags = 0) => (flags & 0x80 ? 3 << ((flags & 7) + 1) : 0);
  let frames = 0;
  let at = 13 + paletteBytes(bytes[10]);
  // A comma starts a frame and an exclamation mark an extension. Both end with length-prefixed blocks.
  while (bytes[at] === 0x2c || bytes[at] === 0x21) {
    if (bytes[at] === 0x2c) frames += 1;
    at += bytes[at] === 0x2c ? 11 + paletteBytes(bytes[at + 9]) : 2;
    while (bytes[at]) at += (bytes[at] ?? 0) + 1;
    at += 1;
  }
  return { ...plane, frames };
}
