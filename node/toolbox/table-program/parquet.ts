/** Converts Parquet to CSV in the notation of Apache Arrow, which Galaxy's converter uses. */
import zlib from 'node:zlib';
import {
  asyncBufferFromFile,
  type Compressors,
  parquetMetadataAsync,
  parquetRead,
  type SchemaElement,
} from 'hyparquet';
import { encodeTextAsByteString, type LineWriter } from './lines.js';

/** The annotations of the columns that can be converted exactly. */
const SUPPORTED = /^(STRING|UTF8|ENUM|INTEGER|U?INT_\d+|DATE|TIMESTAMP\w*|NULL)$/;

const compressors: Compressors = {
  GZIP: (bytes) => new Uint8Array(zlib.gunzipSync(bytes)),
  BROTLI: (bytes) => new Uint8Array(zlib.brotliDecompressSync(bytes)),
  ZSTD: (bytes) => new Uint8Array(zlib.zstdDecompressSync(bytes)),
};
const parsers = {
  stringFromBytes: (bytes: Uint8Array) => bytes && quote(Buffer.from(bytes).toString('latin1')),
  dateFromDays: (days: number) => new Date(days * 86_400_000).toISOString().split('T')[0],
  timestampFromMilliseconds: (ticks: bigint) => formatTimestamp(ticks, 3),
  timestampFromMicroseconds: (ticks: bigint) => formatTimestamp(ticks, 6),
  timestampFromNanoseconds: (ticks: bigint) => formatTimestamp(ticks, 9),
};

export async function parquetToCsv(input: string, out: LineWriter): Promise<string> {
  const file = await asyncBufferFromFile(input);
  const metadata = await parquetMetadataAsync(file);
  const columns = metadata.schema.slice(1);
  if (new Set(columns.map(({ name }) => name)).size < columns.length)
    throw new Error('The table has nested columns, or two columns with the same name.');
  const formats = columns.map(createCellFormatter);
  out.write(columns.map(({ name }) => quote(encodeTextAsByteString(name))).join(','));
  const onComplete = (rows: unknown[][]) => {
    for (const row of rows) out.write(formats.map((format, at) => (row[at] == null ? '' : format(row[at]))).join(','));
  };
  // Only one row group is in memory at a time.
  let rowStart = 0;
  for (const group of metadata.row_groups) {
    const rowEnd = rowStart + Number(group.num_rows);
    await parquetRead({ file, metadata, compressors, parsers, rowStart, rowEnd, onComplete });
    rowStart = rowEnd;
  }
  return '';
}

function createCellFormatter(column: SchemaElement): (value: unknown) => string {
  const { name, type, logical_type: logical } = column;
  const annotation = logical?.type ?? column.converted_type;
  const isNested = column.num_children || column.repetition_type === 'REPEATED';
  if (isNested || type === 'FIXED_LEN_BYTE_ARRAY' || (annotation && !SUPPORTED.test(annotation))) {
    throw new Error(
      `The column "${name}" has the type ${annotation ?? type ?? 'STRUCT'}, which cannot be converted. Store it as text.`,
    );
  }
  if (type === 'FLOAT') return (value) => formatFloat(shortenFloat32(Number(value)));
  if (type === 'DOUBLE') return (value) => formatFloat(Number(value));
  return logical?.type === 'TIMESTAMP' && logical.isAdjustedToUTC ? (value) => `${value}Z` : String;
}

function quote(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}

/** Returns the number with the fewest digits that is the same in single precision. */
function shortenFloat32(value: number): number {
  for (let digits = 1; digits <= 9 && value !== 0; digits++) {
    // JavaScript rounds a tie away from zero, and Arrow rounds it to the even digit.
    const longer = value.toExponential(digits);
    const isTie = Number(longer) === value && /[02468]5e/.test(longer);
    const short = Number(isTie ? longer.replace('5e', 'e') : value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
  return value;
}

function formatFloat(value: number): string {
  if (!Number.isFinite(value)) return String(value).replace('Infinity', 'inf').toLowerCase();
  if (Object.is(value, -0)) return '-0';
  return Math.abs(value) >= 1e10 ? value.toExponential() : String(value);
}

function formatTimestamp(ticks: bigint, digits: number): string {
  const perSecond = 10n ** BigInt(digits);
  const fraction = ((ticks % perSecond) + perSecond) % perSecond;
  const time = new Date(Number((ticks - fraction) / perSecond) * 1000).toISOString();
  return time.replace('T', ' ').replace('000Z', String(fraction).padStart(digits, '0'));
}
