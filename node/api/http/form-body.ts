/**
 * A request body that is JSON, a form, or a form with files. Files are streamed to the upload folder while the form is
 * read; whoever asked for them hands them on or gives them back.
 */
import type { FastifyRequest } from 'fastify';
import { refuseDeepText } from '../../../protocol/runtime/json-bounds.js';
import type { UploadedFile, Uploads } from '../../data/uploads/uploads.js';
import { apiErrors, FILE_LIMIT } from './errors.js';
import { JSON_DEPTH_MAX, shallow } from './validation.js';

export interface FormBody {
  fields: Record<string, unknown>;
  /** By field name. */
  files: Map<string, UploadedFile>;
}

export async function readForm(
  request: FastifyRequest,
  uploads: Pick<Uploads, 'receive'> & Partial<Pick<Uploads, 'sizeMaxBytes'>>,
): Promise<FormBody> {
  const files = new Map<string, UploadedFile>();
  if (!request.isMultipart()) {
    const { body } = request;
    if (typeof body !== 'object' || body === null || Array.isArray(body)) {
      throw apiErrors('malformed-body', { reason: 'it is not an object' });
    }
    return { fields: body as Record<string, unknown>, files };
  }
  const fields: Record<string, unknown> = Object.create(null) as Record<string, unknown>;
  const limits = uploads.sizeMaxBytes === undefined ? {} : { fileSize: uploads.sizeMaxBytes };
  try {
    for await (const part of request.parts({ limits })) {
      // A field that says it is JSON comes parsed.
      if (part.type === 'field') fields[part.fieldname] = shallow(part.value, 'A field of the form');
      else {
        const file = await uploads.receive(part.filename ?? '', part.file);
        await files.get(part.fieldname)?.release();
        files.set(part.fieldname, file);
        if (part.file.truncated) throw apiErrors('too-large', { limit: FILE_LIMIT });
      }
    }
  } catch (error) {
    await releaseAll(files.values());
    throw isBrokenForm(error) ? apiErrors('malformed-body', { reason: error.message }) : error;
  }
  return { fields, files };
}

/** The reader of forms tells of what it cannot read by plain errors, which have nothing but a text. */
function isBrokenForm(error: unknown): error is Error {
  return error instanceof Error && /^Multipart: |^Unsupported content type|end of multipart data$/.test(error.message);
}

export async function releaseAll(files: Iterable<UploadedFile>): Promise<void> {
  for (const file of files) await file.release().catch(() => undefined);
}

/** A field that holds JSON, as forms send it; other values are passed as they are. */
export function jsonField(value: unknown, name: string): unknown {
  if (typeof value !== 'string' || !/^\s*[[{]/.test(value)) return value;
  refuseDeepText(value, name.slice(0, 100), JSON_DEPTH_MAX);
  try {
    return JSON.parse(value);
  } catch {
    throw apiErrors('bad-parameter', { parameter: name, reason: 'is not valid JSON' });
  }
}
