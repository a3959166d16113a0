/**
 * Routes for tool data tables: /api/tool_data. Anyone may list the names. Only administrators may read the contents,
 * except for the genome tables, which users' genome browsers need.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { GENOME_DATA_TABLES } from '../../data/visualizations/initial-config.js';
import type { DataTable } from '../../toolbox/data-tables/data-tables.js';
import {
  columnNames,
  type DataTableRowDetails,
  getTableRowDetails,
  removeDataTableRow,
} from '../../toolbox/data-tables/table-fields.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseRange } from '../http/ranges.js';
import { requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import { getRouteRules, reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

const MODEL = 'TabularToolDataTable';

const tableParams = z.object({ table: z.string().max(1024) });
const fieldParams = tableParams.extend({ field: z.string().max(4096) });
const fileParams = fieldParams.extend({ file: z.string().max(4096) });
const removed = z.object({ values: z.string().min(1).max(100_000) });

export const toolDataRoutes: ApiRouteRegistrar<'tables'> = (parent, { tables }) => {
  const app = withRules(parent, {
    administration: true,
    readsTables: true,
    ids: { table: null, field: null, file: null },
  });
  const tableOf = (params: unknown): DataTable => {
    const { table: name } = parseRequestInput(tableParams, params);
    const table = tables.table(name);
    if (table === undefined) throw apiErrors('no-such', { what: 'data table', id: name });
    return table;
  };
  const fieldOf = async (params: unknown): Promise<DataTableRowDetails> => {
    const { field: value } = parseRequestInput(fieldParams, params);
    const field = await getTableRowDetails(tableOf(params), value);
    if (field === undefined) throw apiErrors('no-such', { what: 'data table entry', id: value });
    return field;
  };

  app.addHook('preHandler', (request, _reply, done) => {
    if (!getRouteRules(request).readsTables || tables?.refresh === undefined) return done();
    // A fault in the tables is reported by the route that reads them.
    const proceed = () => done();
    tables.refresh().then(proceed, proceed);
  });

  app.get('/api/tool_data', reads(), async () => tables.names().map((name) => ({ name, model_class: MODEL })));

  // Table files are re-read whenever they change, so a reload only brings the next check forward.
  for (const path of ['/api/tool_data/:table', '/api/tool_data/:table/reload']) {
    app.get(path, reads(), async (request) => {
      requireReader(request);
      if (path.endsWith('/reload')) await tables.refresh?.(true);
      return serializeTable(tableOf(request.params));
    });
  }

  app.delete('/api/tool_data/:table', async (request) => {
    requireAdmin(request);
    const { name } = tableOf(request.params);
    const { values } = parseRequestInput(removed, request.body);
    removeDataTableRow(tables, name, values.split('\t'));
    await tables.refresh?.(true);
    return serializeTable(tableOf(request.params));
  });

  app.get('/api/tool_data/:table/fields/:field', reads(), async (request) => {
    requireAdmin(request);
    const { fields, folder, files, fingerprint } = await fieldOf(request.params);
    const { name } = tableOf(request.params);
    return {
      name,
      model_class: 'TabularToolDataField',
      fields,
      base_dir: folder === undefined ? [] : [folder],
      files: Object.fromEntries([...files].map(([file, bytes]) => [basename(file), bytes])),
      fingerprint,
    };
  });

  app.get('/api/tool_data/:table/fields/:field/files/:file', reads(), async (request, reply) => {
    requireReader(request);
    const { file: name } = parseRequestInput(fileParams, request.params);
    const file = [...(await fieldOf(request.params)).files.keys()].find((one) => basename(one) === name);
    if (file === undefined) throw apiErrors('no-such', { what: 'data table file', id: name });
    return sendFile(request, reply, file);
  });
};

function requireReader(request: FastifyRequest): void {
  const { table } = request.params as { table: string };
  if ((GENOME_DATA_TABLES as readonly string[]).includes(table)) requireSignedInUser(request);
  else requireAdmin(request);
}

/** Sends a file with Range support, which genome browsers use to read only the visible region. */
async function sendFile(request: FastifyRequest, reply: FastifyReply, path: string): Promise<unknown> {
  const { size } = await stat(path);
  reply.type('application/octet-stream').header('accept-ranges', 'bytes').header('cache-control', 'private, no-cache');
  const range = parseRange(request.headers.range, size);
  if (range === 'unsatisfiable') return reply.code(416).header('content-range', `bytes */${size}`).send();
  const { start, end } = range ?? { start: 0, end: size };
  reply.header('content-length', String(end - start));
  if (range) reply.code(206).header('content-range', `bytes ${start}-${end - 1}/${size}`);
  return reply.send(end === start ? '' : createReadStream(path, { start, end: end - 1 }));
}

function serializeTable(table: DataTable) {
  return { name: table.name, model_class: MODEL, columns: columnNames(table), fields: table.rows };
}
