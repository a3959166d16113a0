/** `GET /api/datasets/ID?data_type=raw_data&provider=…`: rows of a dataset, for visualisations and scripts. */
import { buffer } from 'node:stream/consumers';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  computeColumnStatistics,
  createDatasetLineToRowConverter,
  DATASET_ROW_PROVIDER_NAMES,
} from '../../data/datasets/data-providers.js';
import type { OpenedDatasetContent } from '../../data/datasets/dataset-reader.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { type DatasetRowReader, datasetRowErrors } from '../../data/datasets/row-reader.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';

const COLUMNS_MAX = 10_000;
const list = z
  .string()
  .max(100_000)
  .transform((text) => (text === '' ? [] : text.split(',').map((part) => part.trim())));
const columns = list
  .transform((parts) => parts.map(Number))
  .pipe(z.array(z.number().int().min(0).max(1_000_000)).max(COLUMNS_MAX));
const texts = list.pipe(z.array(z.string().max(1000)).max(COLUMNS_MAX));
const count = z.coerce.number().int().min(0).max(Number.MAX_SAFE_INTEGER);

const rawQuery = z.object({
  provider: z.enum(DATASET_ROW_PROVIDER_NAMES).default('dataset-column'),
  offset: count.default(0),
  limit: count.optional(),
  // The misspelling `indeces` matches Galaxy's API.
  indeces: columns.optional(),
  column_count: count.max(COLUMNS_MAX).optional(),
  column_types: texts.optional(),
  column_names: texts.optional(),
  deliminator: z.string().min(1).max(1).optional(),
  parse_columns: booleanParam.default(true),
  comment_char: z.string().max(10).default('#'),
  provide_blank: booleanParam.default(false),
});

const STATISTICS_ROWS_MAX = 30_000;
/** Bounds the response, whose size is the product of its rows and columns. */
const STATISTICS_COLUMNS_MAX = 100;
const statisticsQuery = z.object({
  columns: z
    .string()
    .max(1000)
    .regex(/^\[ *\d+ *(, *\d+ *)*\]$/, 'must be a JSON list of column numbers, such as [0,2]')
    .transform((text) => text.slice(1, -1).split(',').map(Number))
    .pipe(z.array(z.number()).max(STATISTICS_COLUMNS_MAX)),
  start_val: count.default(0),
  max_vals: count.default(STATISTICS_ROWS_MAX),
  skip_comments: booleanParam.default(true),
});

const CHUNK_BYTES = 2 ** 16;
const chunkQuery = z.object({
  provider: z.enum(['chunk', 'chunk64']),
  chunk_index: count.default(0),
  chunk_size: count
    .min(1)
    .max(16 * CHUNK_BYTES)
    .default(CHUNK_BYTES),
});

/** Query parameters of Galaxy's data providers that are not supported; see data-providers.ts. */
const UNSUPPORTED_PARAMETERS = ['filters', 'regex_list'] as const;

export async function readRawDatasetRows(
  { datasets }: Pick<ApiDeps, 'datasets'>,
  rows: DatasetRowReader,
  view: AccountView,
  facts: ComputedDatasetState,
  request: FastifyRequest,
): Promise<{ data: JsonValue[] }> {
  for (const parameter of UNSUPPORTED_PARAMETERS) {
    if ((request.query as Record<string, unknown>)[parameter] === undefined) continue;
    throw apiErrors('bad-parameter', { parameter, reason: 'is not supported; filter the dataset with a tool instead' });
  }
  const { provider, columns: chosen } = request.query as Record<string, unknown>;
  if (provider === 'column_with_stats' || (provider === undefined && chosen !== undefined)) {
    const query = parseRequestInput(statisticsQuery, request.query);
    return readColumnsWithStatistics(query, rows, facts, await datasets.open(view, facts.id));
  }
  if (/^chunk(64)?$/.test(String(provider))) {
    return { data: await readChunk(parseRequestInput(chunkQuery, request.query), await datasets.open(view, facts.id)) };
  }
  const query = parseRequestInput(rawQuery, request.query);
  const open = await datasets.open(view, facts.id);
  const { name } = facts.record;
  if (!/^(text\/|application\/(json|xml))/.test(open.mimetype)) {
    throw datasetRowErrors('no-text', { name, extension: facts.extension });
  }
  const shape = createDatasetLineToRowConverter(query.provider, facts.metadata, {
    indices: query.indeces,
    count: query.column_count,
    types: query.column_types,
    names: query.column_names,
    delimiter: query.deliminator,
    parsed: query.parse_columns,
  });
  if (shape === undefined) {
    throw apiErrors('bad-parameter', {
      parameter: 'provider',
      reason: `"${query.provider}" needs columns for chromosome, start and end, which "${name}" does not have`,
    });
  }
  const lines = await rows.read(open, {
    offset: query.offset,
    limit: query.limit,
    comment: query.comment_char,
    blankLines: query.provide_blank,
  });
  const isWhole = query.indeces === undefined && query.offset === 0;
  return { data: lines.map((line, index) => shape(line, isWhole && index === 0)) };
}

/** Returns the values of each column, and their statistics. `start_val` counts comment lines too. */
async function readColumnsWithStatistics(
  query: z.output<typeof statisticsQuery>,
  rows: DatasetRowReader,
  { metadata, record: { name }, extension }: ComputedDatasetState,
  open: OpenedDatasetContent,
) {
  const width = Number(metadata.columns) || 0;
  const toRow = createDatasetLineToRowConverter('dataset-column', metadata, { indices: query.columns, parsed: true });
  if (width === 0 || !open.mimetype.startsWith('text/') || toRow === undefined)
    throw datasetRowErrors('no-text', { name, extension });
  const outside = query.columns.find((column) => column >= width);
  if (outside !== undefined)
    throw apiErrors('bad-parameter', {
      parameter: 'columns',
      reason: `names column ${outside}, but "${name}" has only 0 to ${width - 1}`,
    });
  const offset = Math.max(query.start_val, (query.skip_comments && Number(metadata.comment_lines)) || 0);
  const limit = Math.min(query.max_vals, STATISTICS_ROWS_MAX);
  const lines = await rows.read(open, { offset, limit, comment: '', blankLines: true });
  const table = lines.map((line) => toRow(line, false) as JsonValue[]);
  const data = query.columns.map((_, index) => table.map((row) => row[index] ?? null));
  return { data, meta: data.map(computeColumnStatistics) };
}

/** Reads one of the equal parts of a file, as text or as base64. A part beyond the end is empty. */
async function readChunk(
  { provider, chunk_index: index, chunk_size: size }: z.output<typeof chunkQuery>,
  open: OpenedDatasetContent,
): Promise<string[]> {
  const start = index * size;
  if (start >= open.size) return [''];
  const bytes = await buffer(open.stream({ start, end: Math.min(start + size, open.size) }));
  return [bytes.toString(provider === 'chunk' ? 'utf8' : 'base64')];
}
