/** Routes that generate and parse spreadsheet templates for uploads and sample sheets. Nothing is stored. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { sampleSheetColumnsSchema } from '../../data/collections/sample-sheet-columns.js';
import {
  buildUploadWorkbookTemplate,
  parseUploadWorkbook,
  WORKBOOK_UPLOAD_COLLECTION_TYPES,
  WORKBOOK_UPLOAD_TYPES,
} from '../../data/workbooks/fetch-workbook.js';
import {
  buildCollectionSheetTemplate,
  buildSampleSheetTemplate,
  parseCollectionSheet,
  parseSampleSheetWorkbook,
  SAMPLE_SHEET_TYPES,
} from '../../data/workbooks/sample-sheet-workbook.js';
import { parseBase64Spreadsheet, WORKBOOK_ROWS_MAX, XLSX_TYPE } from '../../data/workbooks/spreadsheet.js';
import { type WorkbookTemplate, writeWorkbookTemplate } from '../../data/workbooks/template.js';
import { getReadableCollection } from '../datasets/collections.js';
import { formatContentDisposition } from '../datasets/display.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { getCallerFairShare } from '../http/request-share.js';
import { requireAccountOrMasterKey } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

type ParsedForCollection = components['schemas']['ParsedWorkbookForCollection'];

const content = z.string().max(10 * 1024 * 1024);
const column_definitions = sampleSheetColumnsSchema;
const cell = z.union([z.string().max(32_767), z.number(), z.boolean()]).nullable();
const prefix_values = z
  .array(z.array(cell).max(8))
  .max(WORKBOOK_ROWS_MAX - 1)
  .nullish();

const fileName = z.object({ filename: z.string().max(255).nullish() });
const fetchQuery = fileName.extend({
  type: z.enum(WORKBOOK_UPLOAD_TYPES).default('datasets'),
  collection_type: z.enum(WORKBOOK_UPLOAD_COLLECTION_TYPES).default('list'),
});
const fetchBody = z.object({
  content,
  fill_identifiers: z
    .object({
      fill_inner_list_identifiers: z.boolean().default(false),
      deduplication_pattern: z.string().max(255).default('_{#}'),
      deduplication_index_from: z.number().int().min(0).default(1),
    })
    .nullish(),
});
const collection_type = z.enum(SAMPLE_SHEET_TYPES);
const sheetBody = z.object({
  title: z.string().max(255).default('Sample Sheet for Galaxy'),
  collection_type,
  prefix_columns_type: z.literal('URI').default('URI'),
  column_definitions,
  prefix_values,
});
const sheetContent = z.object({
  collection_type,
  prefix_columns_type: z.enum(['URI', 'ModelObjects']).default('URI'),
  column_definitions,
  content,
});
const elementsBody = z.object({ column_definitions, prefix_values });
const elementsContent = z.object({ column_definitions, content });

export const spreadsheetTemplateRoutes: ApiRouteRegistrar<'histories' | 'collections'> = (app, deps) => {
  app.get('/api/tools/fetch/workbook', reads({ administration: true, readsTables: true }), async (request, reply) => {
    const { type, collection_type: collectionType, filename } = parseRequestInput(fetchQuery, request.query);
    return download(reply, buildUploadWorkbookTemplate(type, collectionType), filename || 'galaxy_import.xlsx');
  });

  app.post('/api/tools/fetch/workbook/parse', rules({ readsTables: true, skipsActor: true }), async (request) => {
    requireAccountOrMasterKey(request);
    const body = parseRequestInput(fetchBody, request.body);
    return parseUploadWorkbook(await readSheet(request, body.content), body.fill_identifiers ?? undefined);
  });

  app.post('/api/sample_sheet_workbook', async (request, reply) => {
    requireAccountOrMasterKey(request);
    const { filename } = parseRequestInput(fileName, request.query);
    const {
      title,
      collection_type: type,
      column_definitions: columns,
      ...body
    } = parseRequestInput(sheetBody, request.body);
    return download(reply, buildSampleSheetTemplate(title, type, columns, body.prefix_values ?? []), filename);
  });

  app.post('/api/sample_sheet_workbook/parse', async (request) => {
    requireAccountOrMasterKey(request);
    const {
      collection_type: type,
      column_definitions: columns,
      ...body
    } = parseRequestInput(sheetContent, request.body);
    const isNamed = body.prefix_columns_type === 'ModelObjects';
    return parseSampleSheetWorkbook(await readSheet(request, body.content), type, columns, isNamed);
  });

  app.post('/api/dataset_collections/:id/sample_sheet_workbook', async (request, reply) => {
    const { filename } = parseRequestInput(fileName, request.query);
    const { record } = (await getReadableCollection(deps, request)).facts;
    const { column_definitions: columns } = parseRequestInput(elementsBody, request.body);
    const identifiers = record.elements.map(({ identifier }) => identifier);
    return download(reply, buildCollectionSheetTemplate(record.name, identifiers, columns), filename);
  });

  app.post(
    '/api/dataset_collections/:id/sample_sheet_workbook/parse',
    async (request): Promise<ParsedForCollection> => {
      const { record } = (await getReadableCollection(deps, request)).facts;
      const { column_definitions: columns, content: file } = parseRequestInput(elementsContent, request.body);
      const places = new Map(record.elements.map((element, index) => [element.identifier, { ...element, index }]));
      const { identifiers, ...parsed } = parseCollectionSheet(
        await readSheet(request, file),
        new Set(places.keys()),
        columns,
      );
      const elements = identifiers.flatMap((identifier): ParsedForCollection['elements'] => {
        const place = places.get(identifier);
        if (place === undefined) return [];
        const { id, index, kind } = place;
        return [
          {
            element_identifier: identifier,
            element_index: index,
            element_type: kind === 'dataset' ? 'hda' : 'child_collection',
            object:
              kind === 'dataset'
                ? { id, model_class: 'HistoryDatasetAssociation' }
                : { id, model_class: 'DatasetCollection' },
          },
        ];
      });
      return { ...parsed, elements };
    },
  );
};

async function readSheet(request: FastifyRequest, content: string) {
  const share = getCallerFairShare(request);
  await share.reserve('document');
  await share.turn();
  const sheet = await parseBase64Spreadsheet(content);
  await share.turn();
  return sheet;
}

async function download(
  reply: FastifyReply,
  template: WorkbookTemplate,
  name: string | null | undefined,
): Promise<unknown> {
  const share = getCallerFairShare(reply.request);
  await share.reserve('document');
  await share.turn();
  const bytes = await writeWorkbookTemplate(template);
  const file = name || 'sample_sheet_workbook.xlsx';
  return reply
    .type(XLSX_TYPE)
    .header('content-disposition', formatContentDisposition(file.endsWith('.xlsx') ? file : `${file}.xlsx`))
    .send(bytes);
}
