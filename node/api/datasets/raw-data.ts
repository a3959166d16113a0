/** `GET /api/datasets/ID?data_type=raw_data&provider=…`: rows of a dataset, for visualisations and scripts. */
import { buffer } from 'node:stream/consumers';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { createDatasetLineToRowConverter, DATASET_ROW_PROVIDER_NAMES } from '../../data/datasets/data-providers.js';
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
  if (/^chunk(64)?$/.test(String((request.query as Record<string, unknown>).provider))) {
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
