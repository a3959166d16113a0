/** Encodes 8-bit pixels as PNG. https://www.w3.org/TR/png-3/ */
import { promisify } from 'node:util';
import { constants, crc32, deflate } from 'node:zlib';

const SIGNATURE = Buffer.from('89504e470d0a1a0a', 'hex');
const COLOUR_TYPES = { 1: 0, 3: 2, 4: 6 };

/** An image in grey, RGB or RGBA. Each of its rows starts with a zero byte, which selects no filter. */
export interface PngRows {
  width: number;
  height: number;
  channels: keyof typeof COLOUR_TYPES;
  rows: Buffer;
}

export async function encodePng({ width, height, channels, rows }: PngRows): Promise<Buffer> {
  const header = Buffer.concat([uint32(width), uint32(height), Buffer.from([8, COLOUR_TYPES[channels], 0, 0, 0])]);
  const data = await promisify(deflate)(rows, { level: constants.Z_BEST_SPEED });
  return Buffer.concat([
    SIGNATURE,
    ...chunk('IHDR', header),
    ...chunk('IDAT', data),
    ...chunk('IEND', Buffer.alloc(0)),
  ]);
}

function chunk(type: string, data: Buffer): Buffer[] {
  const body = Buffer.concat([Buffer.from(type), data]);
  return [uint32(data.length), body, uint32(crc32(body))];
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
