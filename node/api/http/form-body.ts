/**
 * Reads a JSON, URL-encoded or multipart request body. Files are streamed to the upload folder, and the caller must
 * either pass them on or release them.
 */

import type { FastifyRequest } from 'fastify';
import { assertJsonWithinBudget, parseUserJson } from '../../../protocol/runtime/input/json.js';
import type { UploadedFile, Uploads } from '../../data/uploads/uploads.js';
import { LimitedRequestBodyReader } from './bodies.js';
import { apiErrors, FORM_PARTS_MAX, formatTooManyFormFieldsReason, TOO_MANY_FILES_REASON } from './errors.js';
import { getCallerFairShare } from './request-share.js';
import { findBodyRunAs } from './run-as.js';
import { JSON_DEPTH_MAX } from './validation.js';

export interface FormBody {
  fields: Record<string, unknown>;
  /** The uploaded files, keyed by field name. */
  files: Map<string, UploadedFile>;
}

/**
 * Multipart options that stream every part, so fields are counted before parsing. `Uploads.receive` limits file size.
 */
const ALL_PARTS_AS_STREAMS = { isPartAFile: () => true, limits: { fileSize: Number.MAX_SAFE_INTEGER } };

/** Multipart fields that are repeated to send a list. Of any other repeated field, the last value counts. */
const LIST_FIELDS = ['tags', 'roles'];

/** Fields that hold an id or a keyword, whose value can have quotes only if it was encoded as JSON. */
const KEYWORD_FIELD = /^(history_id|tool_id|folder_id|create_type|archive_source|archive_type)$/;

/**
 * Reads the fields and files of a request.
 * @param fileKey returns a file's key in `files`, from its field name and its position among the files
 */
export async function readForm(
  request: FastifyRequest,
  uploads: Pick<Uploads, 'receive'> & Partial<Pick<Uploads, 'sizeMaxBytes'>>,
  fileKey: (name: string, index: number) => string = (name) => name,
): Promise<FormBody> {
  const files = new Map<string, UploadedFile>();
  if (!request.isMultipart()) {
    const { body } = request;
    if (typeof body !== 'object' || body === null || Array.isArray(body)) {
      throw apiErrors('malformed-body', { reason: 'it is not an object' });
    }
    const isForm = request.headers['content-type']?.startsWith('application/x-www-form-urlencoded');
    if (isForm) Object.assign(body, decodeQuotedFields(body as Record<string, unknown>));
    return { fields: body as Record<string, unknown>, files };
  }
  const fields: Record<string, unknown> = Object.create(null) as Record<string, unknown>;
  const reader = new LimitedRequestBodyReader(request);
  const lists = new Map<string, unknown[]>(LIST_FIELDS.map((name) => [name, []]));
  const count = { fields: 0, files: 0 };
  try {
    for await (const part of request.files(ALL_PARTS_AS_STREAMS)) {
      const { fieldname: name, filename, mimetype } = part;
      if (filename !== undefined || mimetype === 'application/octet-stream') {
        if (++count.files > FORM_PARTS_MAX) throw apiErrors('too-large', { limit: TOO_MANY_FILES_REASON });
        const file = await uploads.receive(filename ?? '', part.file);
        const key = fileKey(name, count.files - 1);
        await files.get(key)?.release();
        files.set(key, file);
        continue;
      }
      if (++count.fields > FORM_PARTS_MAX)
        throw apiErrors('too-large', { limit: formatTooManyFormFieldsReason(FORM_PARTS_MAX) });
      const text = await reader.text(part.file);
      const isJson = mimetype.startsWith('application/json');
      if (!isJson) assertJsonWithinBudget({ [name]: text }, reader.budget);
      const value = isJson ? await reader.json(text) : text;
      fields[name] = value;
      lists.get(name)?.push(value);
    }
    for (const [name, values] of lists) if (values.length > 1) fields[name] = values.flat();
    await getCallerFairShare(request).turn();
    Object.assign(fields, decodeQuotedFields(fields));
    // The route has already checked the caller's rights, so it is too late to change the caller.
    if (findBodyRunAs(request, fields) !== undefined)
      throw apiErrors('bad-parameter', {
        parameter: 'run_as',
        reason: 'cannot be a field of a multipart form. Send it as the header run-as',
      });
    Object.assign(fields, await request.translateFormIds?.(fields));
  } catch (error) {
    await releaseUploadedFiles(files.values());
    throw isBrokenForm(error) ? apiErrors('malformed-body', { reason: error.message }) : error;
  }
  return { fields, files };
}

/**
 * Returns the decoded strings and nulls of a form whose fields are JSON, as BioBlend 0.16 and older send them. Other
 * forms give nothing, so that a name or a pasted text keeps its quotes.
 */
function decodeQuotedFields(fields: Record<string, unknown>): Record<string, unknown> {
  const encoded = Object.entries(fields).filter(
    (field): field is [string, string] => typeof field[1] === 'string' && (field[1][0] === '"' || field[1] === 'null'),
  );
  if (!encoded.some(([name, text]) => KEYWORD_FIELD.test(name) && text !== 'null')) return {};
  const decoded = encoded.map(([name, text]) => [name, parseUserJson(text, name.slice(0, 100), JSON_DEPTH_MAX)]);
  return Object.fromEntries(decoded.filter(([, value]) => value !== undefined));
}

/** Whether the multipart parser rejected the form. Its errors have no code, so the message is matched. */
function isBrokenForm(error: unknown): error is Error {
  return error instanceof Error && /^Multipart: |^Unsupported content type|end of multipart data$/.test(error.message);
}

export async function releaseUploadedFiles(files: Iterable<UploadedFile>): Promise<void> {
  for (const file of files) await file.release().catch(() => undefined);
}

/** Parses a form field that contains a JSON object or array. Other values are returned unchanged. */
export function parseJsonField(value: unknown, name: string): unknown {
  if (typeof value !== 'string' || !/^\s*[[{]/.test(value)) return value;
  const parsed = parseUserJson(value, name.slice(0, 100), JSON_DEPTH_MAX);
  if (parsed === undefined) throw apiErrors('bad-parameter', { parameter: name, reason: 'is not valid JSON' });
  return parsed;
}
