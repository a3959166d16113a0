/**
 * Reads the dimensions of the first image series of a TIFF or BigTIFF file. The axes of a stack come from the first
 * page's description, as ImageJ, OME and tifffile write it, and have the letters that tifffile gives them.
 */
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { LimitedFileReader } from '../sniffing/file-window.js';

type Axis = [letter: string, size: number];

const TAGS = { width: 256, height: 257, bits: 258, description: 270, samples: 277, planar: 284, format: 339 };
/** The size of each field type that holds an integer. */
const INTEGER_BYTES: Readonly<Record<number, number>> = { 1: 1, 3: 2, 4: 4, 16: 8 };
const DESCRIPTION_BYTES_MAX = 1024 * 1024;
const PAGES_MAX = 100_000;

interface TiffPage {
  numbers: Map<number, number>;
  lists: Map<number, number[]>;
  description: string;
  hasNext: boolean;
}

/** @throws If the file ends early or exceeds the reader's limits */
export async function readTiffMetadata(reader: LimitedFileReader): Promise<JsonObject | undefined> {
  const page = await readFirstPage(reader);
  const { numbers } = page;
  const [width, height] = [numbers.get(TAGS.width), numbers.get(TAGS.height)];
  if (width === undefined || height === undefined) return undefined;
  const samples = numbers.get(TAGS.samples) ?? 1;
  const plane: Axis[] = [
    ['Y', height],
    ['X', width],
  ];
  if (samples > 1) plane.splice(numbers.get(TAGS.planar) === 2 ? 0 : 2, 0, ['S', samples]);
  const axes = getDeclaredShape(page.description, plane) ?? [...getStackAxes(page, samples), ...plane];
  const sizeOf = (letters: string) => axes.find(([letter]) => letters.includes(letter))?.[1] ?? 0;
  const bits = numbers.get(TAGS.bits) ?? 1;
  const kind = { 2: 'int', 3: 'float', 6: 'complex' }[numbers.get(TAGS.format) ?? 1] ?? 'uint';
  return {
    axes: axes.map(([letter]) => letter).join(''),
    dtype: bits === 1 ? 'bool' : `${kind}${Math.max(8, 2 ** Math.ceil(Math.log2(bits)))}`,
    width: sizeOf('X'),
    height: sizeOf('Y'),
    channels: sizeOf('CS'),
    depth: sizeOf('Z'),
    frames: sizeOf('T'),
  };
}

/** Returns all integers of the given tags on the first page. */
export async function readTiffTagValues(reader: LimitedFileReader, tags: number[]): Promise<Map<number, number[]>> {
  return (await readFirstPage(reader, tags)).lists;
}

/** Like `readTiffTagValues`, and also says whether another page follows. */
export function readTiffPageTags(
  reader: LimitedFileReader,
  tags: number[],
): Promise<Pick<TiffPage, 'lists' | 'hasNext'>> {
  return readFirstPage(reader, tags);
}

/** Returns the position of each page in the file, or undefined if the pages are too many or form a cycle. */
export async function listTiffPageOffsets(
  createReader: () => LimitedFileReader,
  signal?: AbortSignal,
): Promise<number[] | undefined> {
  const layout = await readLayout(createReader());
  const offsets = new Set<number>();
  for (let start = layout.first; start !== 0; start = (await locateEntries(createReader(), layout, start)).next) {
    signal?.throwIfAborted();
    if (offsets.has(start) || offsets.size === PAGES_MAX) return undefined;
    offsets.add(start);
  }
  return [...offsets];
}

async function readLayout(reader: LimitedFileReader) {
  const header = await reader.read(0, 16);
  const isLittleEndian = header[0] === 0x49;
  const integer = (bytes: Buffer, at: number, size: number) => {
    if (size === 8) return Number(isLittleEndian ? bytes.readBigUInt64LE(at) : bytes.readBigUInt64BE(at));
    return isLittleEndian ? bytes.readUIntLE(at, size) : bytes.readUIntBE(at, size);
  };
  const isBig = integer(header, 2, 2) === 43;
  const [wordBytes, countBytes] = isBig ? [8, 8] : [4, 2];
  return {
    integer,
    wordBytes,
    countBytes,
    entryBytes: 4 + 2 * wordBytes,
    first: integer(header, wordBytes, wordBytes),
  };
}

/** Returns the size of a page's entries and the position of the next page, without reading the entries. */
async function locateEntries(reader: LimitedFileReader, layout: Awaited<ReturnType<typeof readLayout>>, start: number) {
  const { integer, wordBytes, countBytes, entryBytes } = layout;
  const bytes = integer(await reader.read(start, countBytes), 0, countBytes) * entryBytes;
  return { bytes, next: integer(await reader.read(start + countBytes + bytes, wordBytes), 0, wordBytes) };
}

async function readFirstPage(reader: LimitedFileReader, listed: number[] = []): Promise<TiffPage> {
  const layout = await readLayout(reader);
  const { integer, wordBytes, entryBytes } = layout;
  const { bytes: end, next } = await locateEntries(reader, layout, layout.first);
  const entries = await reader.read(layout.first + layout.countBytes, end);
  const page: TiffPage = { numbers: new Map(), lists: new Map(), description: '', hasNext: next !== 0 };
  for (let at = 0; at < end; at += entryBytes) {
    const tag = integer(entries, at, 2);
    const isListed = listed.includes(tag);
    if (!isListed && !Object.values(TAGS).includes(tag)) continue;
    const size = INTEGER_BYTES[integer(entries, at + 2, 2)] ?? 1;
    const length = size * integer(entries, at + 4, wordBytes);
    const field = entries.subarray(at + 4 + wordBytes, at + entryBytes);
    const wanted = tag === TAGS.description ? Math.min(length, DESCRIPTION_BYTES_MAX) : isListed ? length : size;
    const value = length > wordBytes ? await reader.read(integer(field, 0, wordBytes), wanted) : field;
    if (tag === TAGS.description) page.description ||= value.toString('latin1').split('\0', 1).join('');
    else if (isListed)
      page.lists.set(
        tag,
        Array.from({ length: length / size }, (_, n) => integer(value, n * size, size)),
      );
    else page.numbers.set(tag, integer(value, 0, size));
  }
  return page;
}

/** Reads tifffile's description, such as `{"shape": [5, 20, 30], "axes": "ZYX"}`. An unnamed axis is `Q`. */
function getDeclaredShape(description: string, plane: readonly Axis[]): Axis[] | undefined {
  const shape = /^\{.{0,4096}"shape": ?\[([\d, ]{1,200})\]/.exec(description)?.[1]?.split(',').map(Number);
  if (shape === undefined) return undefined;
  const letters = /"axes": ?"([A-Za-z]{1,100})"/.exec(description)?.[1]?.toUpperCase();
  if (letters?.length === shape.length) return shape.map((size, index) => [letters.charAt(index), size]);
  const trailing = shape.at(-1) === 1 && plane.at(-1)?.[1] !== 1 ? 1 : 0;
  const leading = shape.slice(0, Math.max(0, shape.length - plane.length - trailing));
  const unnamed = (size: number): Axis => ['Q', size];
  return [...leading.map(unnamed), ...plane, ...(trailing ? [unnamed(1)] : [])];
}

/** Returns the axes along which the pages are stacked, slowest first. `I` stands for pages without a meaning. */
function getStackAxes({ description, hasNext }: TiffPage, samples: number): Axis[] {
  const pixels = /<(?:\w{1,20}:)?Pixels\s[^<>]{0,4096}>/.exec(description)?.[0];
  const number = (text: string, prefix: string) =>
    Number(/^["']?(\d{1,9})/.exec(text.split(prefix, 2)[1] ?? '')?.[1] ?? 1);
  let axes: Axis[] = [];
  if (pixels !== undefined) {
    const order = /DimensionOrder=["']XY([ZCT]{3})/.exec(pixels)?.[1] ?? 'CZT';
    // OME counts the samples of a pixel as channels.
    const sizeOf = (letter: string) =>
      number(pixels.replace(/\s/g, ' '), ` Size${letter}=`) / (letter === 'C' ? samples : 1);
    axes = [...order].reverse().map((letter) => [letter, Math.floor(sizeOf(letter))]);
  } else if (description.startsWith('ImageJ=')) {
    const names = { T: 'frames', Z: 'slices', C: 'channels' };
    axes = Object.entries(names).map(([letter, name]) => [letter, number(description, `\n${name}=`)]);
  }
  const stacked = axes.filter(([, size]) => size > 1);
  return stacked.length === 0 && hasNext && pixels === undefined ? [['I', 0]] : stacked;
}
