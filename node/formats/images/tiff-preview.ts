/** This folder converts images that browsers cannot show. This file renders the first page of a TIFF file as PNG. */
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { readTiffPageTags } from '../datatypes/metadata/tiff-metadata.js';
import { createLimitedBufferReader } from '../datatypes/sniffing/file-window.js';
import { encodePng, type PngRows } from './png-writer.js';
import { TIFF_DECOMPRESSORS } from './tiff-compression.js';

/** Maximum size of the file, of its first page without compression, and of that page in 8-bit colour. */
export const TIFF_PREVIEW_BYTES_MAX = 64 * 2 ** 20;

const TAGS = {
  width: 256,
  height: 257,
  bits: 258,
  compression: 259,
  colours: 262,
  stripOffsets: 273,
  samples: 277,
  stripRows: 278,
  stripSizes: 279,
  planar: 284,
  predictor: 317,
  palette: 320,
  tileWidth: 322,
  tileRows: 323,
  tileOffsets: 324,
  tileSizes: 325,
  extraSamples: 338,
  format: 339,
};
const COLOURS = { inverted: 0, grey: 1, rgb: 2, palette: 3 };
const SEGMENTS_MAX = 2 ** 16;
/** Samples are processed in runs of this many, each of which counts as one step of the event loop's batch. */
const STEP_SAMPLES = 256;

/** The readers of whole-byte samples, by the tag `SampleFormat` and the number of bits. */
const SAMPLE_TYPES = {
  '1/16': 'Uint16',
  '1/32': 'Uint32',
  '2/8': 'Int8',
  '2/16': 'Int16',
  '2/32': 'Int32',
  '3/32': 'Float32',
  '3/64': 'Float64',
} as const;

export interface TiffPreview {
  png: Buffer;
  hasMorePages: boolean;
  /** The sample values that are shown as black and as white, if the samples do not fit into 8 bits. */
  range?: [low: number, high: number] | undefined;
}

/** The image cannot be shown. The message completes the sentence "This image…". */
export class UnshownImageError extends Error {}

type Layout = ReturnType<typeof readLayout>;

/** @throws `UnshownImageError` */
export async function renderTiffPreview(bytes: Buffer): Promise<TiffPreview> {
  try {
    if (!/^(?:II[*+]\0|MM\0[*+])$/.test(bytes.toString('latin1', 0, 4))) throw new RangeError('no TIFF signature');
    const { lists, hasNext } = await readTiffPageTags(createLimitedBufferReader(bytes), Object.values(TAGS));
    const layout = readLayout(lists, bytes[0] === 0x49);
    const yielder = new EventLoopYielder('rendering a TIFF image');
    const sample = createSampleReader(layout, await decodeSegments(bytes, layout, yielder));
    const range = layout.sampleType && (await yielder.run(findRange(layout, sample)));
    const png = await encodePng(await yielder.run(drawRows(layout, sample, range)));
    return { png, hasMorePages: hasNext, range };
  } catch (cause) {
    if (cause instanceof UnshownImageError) throw cause;
    throw new UnshownImageError('is damaged, or is not a TIFF file', { cause });
  }
}

/** Describes the page as a grid of segments, which are its strips or tiles. Each plane has its own grid. */
function readLayout(tags: ReadonlyMap<number, number[]>, isLittleEndian: boolean) {
  const tag = (name: keyof typeof TAGS, usual = 1) => tags.get(TAGS[name])?.[0] ?? usual;
  const [width, height, bits, samples] = [tag('width', 0), tag('height', 0), tag('bits'), tag('samples')];
  const [colours, predictor] = [tag('colours'), tag('predictor')];
  const decompress = TIFF_DECOMPRESSORS.get(tag('compression'));
  if (decompress === undefined || predictor > 2 || (predictor === 2 && ![8, 16, 32].includes(bits)))
    throw new UnshownImageError('uses a compression that the preview cannot read, such as JPEG');
  const sampleType = Object.entries(SAMPLE_TYPES).find(([key]) => key === `${tag('format')}/${bits}`)?.[1];
  const isPacked = tag('format') === 1 && [1, 2, 4, 8].includes(bits);
  if (colours > COLOURS.palette || !(isPacked || (sampleType && colours !== COLOURS.palette)))
    throw new UnshownImageError('has a colour model or sample type that the preview cannot read, such as CMYK');
  const isTiled = tags.has(TAGS.tileOffsets);
  const segmentWidth = isTiled ? tag('tileWidth') : width;
  const segmentRows = isTiled ? tag('tileRows') : Math.min(tag('stripRows', height), height);
  if (width * height * samples * segmentWidth * segmentRows === 0) throw new RangeError('a dimension is zero');
  const hasAlpha = colours === COLOURS.rgb && samples > 3 && tag('extraSamples', 0) > 0;
  const channels: PngRows['channels'] = hasAlpha ? 4 : colours >= COLOURS.rgb ? 3 : 1;
  if (colours === COLOURS.rgb && samples < 3) throw new RangeError('a colour is missing');
  const isPlanar = tag('planar') === 2;
  const pixelSamples = isPlanar ? 1 : samples;
  const rowBytes = Math.ceil((segmentWidth * pixelSamples * bits) / 8);
  const across = Math.ceil(width / segmentWidth);
  const planeSegments = across * Math.ceil(height / segmentRows);
  const segments = planeSegments * (isPlanar ? Math.min(samples, channels) : 1);
  const size = Math.max(segments * segmentRows * rowBytes, height * (1 + width * channels));
  if (size > TIFF_PREVIEW_BYTES_MAX || segments > SEGMENTS_MAX)
    throw new UnshownImageError(`has ${width} × ${height} pixels, which is too large for the preview`);
  return {
    width,
    height,
    bits,
    colours,
    channels,
    sampleType,
    isLittleEndian,
    isPlanar,
    predictor,
    decompress,
    segmentWidth,
    segmentRows,
    pixelSamples,
    rowBytes,
    across,
    planeSegments,
    segments,
    offsets: tags.get(isTiled ? TAGS.tileOffsets : TAGS.stripOffsets) ?? [],
    sizes: tags.get(isTiled ? TAGS.tileSizes : TAGS.stripSizes) ?? [],
    palette: colours === COLOURS.palette ? (tags.get(TAGS.palette) ?? []) : undefined,
  };
}

async function decodeSegments(bytes: Buffer, layout: Layout, yielder: EventLoopYielder): Promise<DataView[]> {
  const segments: DataView[] = [];
  let storedBytes = 0;
  for (let index = 0; index < layout.segments; index++) {
    const [offset, size] = [layout.offsets[index], layout.sizes[index]];
    if (offset === undefined || size === undefined) throw new RangeError('a strip or tile is missing');
    // Segments may overlap, which would let a small file cause any amount of work.
    storedBytes += size;
    if (storedBytes > TIFF_PREVIEW_BYTES_MAX) throw new RangeError('the strips or tiles exceed the file');
    const data = await layout.decompress(
      bytes.subarray(offset, offset + size),
      layout.segmentRows * layout.rowBytes,
      yielder,
    );
    const segment = new DataView(data.buffer, data.byteOffset, data.length);
    if (layout.predictor === 2) await yielder.run(addLeftSamples(segment, layout));
    segments.push(segment);
    if (yielder.isDue()) await yielder.pause();
  }
  return segments;
}

/** Reverses the horizontal differencing of section 14 of the specification, in place. */
function* addLeftSamples(
  segment: DataView,
  { bits, pixelSamples, rowBytes, isLittleEndian }: Layout,
): Generator<void, void> {
  const type = bits === 8 ? 'Uint8' : bits === 16 ? 'Uint16' : 'Uint32';
  const [get, set] = [segment[`get${type}`].bind(segment), segment[`set${type}`].bind(segment)];
  const pixelBytes = (pixelSamples * bits) / 8;
  for (let at = 0; at < segment.byteLength; at += bits / 8) {
    if (at % rowBytes >= pixelBytes)
      set(at, get(at, isLittleEndian) + get(at - pixelBytes, isLittleEndian), isLittleEndian);
    if (at % STEP_SAMPLES === 0) yield;
  }
}

type SampleReader = (x: number, y: number, channel: number) => number;

/** The reader throws a `RangeError` where a segment is too short. */
function createSampleReader(layout: Layout, segments: readonly DataView[]): SampleReader {
  const { bits, segmentWidth, segmentRows, pixelSamples, rowBytes, across, planeSegments, isPlanar } = layout;
  const get = layout.sampleType && DataView.prototype[`get${layout.sampleType}`];
  return (x, y, channel) => {
    const index =
      (isPlanar ? channel * planeSegments : 0) + Math.floor(y / segmentRows) * across + Math.floor(x / segmentWidth);
    const segment = segments[index] as DataView;
    const bit = ((x % segmentWidth) * pixelSamples + (isPlanar ? 0 : channel)) * bits;
    const at = (y % segmentRows) * rowBytes + Math.floor(bit / 8);
    if (get) return get.call(segment, at, layout.isLittleEndian);
    return (segment.getUint8(at) >> (8 - bits - (bit % 8))) & ((1 << bits) - 1);
  };
}

/** Finds the lowest and highest sample, because a microscope fills only a part of a wide type's range. */
function* findRange({ width, height, channels }: Layout, sample: SampleReader): Generator<void, [number, number]> {
  let [low, high] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  for (let pixel = 0; pixel < width * height; pixel++) {
    for (let channel = 0; channel < Math.min(channels, 3); channel++) {
      const value = sample(pixel % width, Math.floor(pixel / width), channel);
      if (!Number.isFinite(value)) continue;
      low = Math.min(low, value);
      high = Math.max(high, value);
    }
    if (pixel % STEP_SAMPLES === 0) yield;
  }
  return low <= high ? [low, high] : [0, 0];
}

function* drawRows(layout: Layout, sample: SampleReader, range: TiffPreview['range']): Generator<void, PngRows> {
  const { width, height, channels, bits, palette } = layout;
  const [low, high] = range ?? [0, 2 ** bits - 1];
  const scale = 255 / (high - low || 1);
  const rows = Buffer.alloc(height * (1 + width * channels));
  const levels = new Uint8ClampedArray(rows.buffer, rows.byteOffset, rows.length);
  for (let pixel = 0; pixel < width * height; pixel++) {
    const [x, y] = [pixel % width, Math.floor(pixel / width)];
    for (let channel = 0; channel < channels; channel++) {
      // A palette lists all its red values, then the green and the blue ones, with 16 bits each.
      const level = palette
        ? (palette[(channel << bits) + sample(x, y, 0)] ?? 0) >> 8
        : (sample(x, y, channel) - low) * scale;
      levels[y + 1 + pixel * channels + channel] = layout.colours === COLOURS.inverted ? 255 - level : level;
    }
    if (pixel % STEP_SAMPLES === 0) yield;
  }
  return { width, height, channels, rows };
}
