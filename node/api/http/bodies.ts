/**
 * Reads JSON and form bodies. Each is counted against its caller's limits before it is parsed, which is the costly
 * part.
 */
import { parse } from 'node:querystring';
import type { Readable } from 'node:stream';
import multipart from '@fastify/multipart';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { assertJsonTextWithinBudget, assertJsonWithinBudget } from '../../../protocol/runtime/input/json.js';
import type { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS } from '../../../protocol/wire/replayable-body.js';
import { apiErrors, FORM_PARTS_MAX, formatTooManyFormFieldsReason, URL_ENCODED_FORM_FIELDS_MAX } from './errors.js';
import { createBodyParseBudget, getCallerFairShare } from './request-share.js';
import { JSON_DEPTH_MAX } from './validation.js';

/** Size above which a request body needs one of the caller's limited slots for large requests. */
const SMALL_BODY_BYTES = 64 * 1024;

const bufferedBodies = new WeakMap<FastifyRequest, string>();

/** Returns the buffered text of a small JSON or form body, for forwarding if the account moves mid-request. */
export function getBufferedBody(request: FastifyRequest): string | undefined {
  return bufferedBodies.get(request);
}

export async function installBodyParsers(app: FastifyInstance, fileBytesMax: number): Promise<void> {
  // `readForm` takes every part as a stream and applies the limits in force.
  await app.register(multipart, { limits: { parts: 4 * FORM_PARTS_MAX, fileSize: fileBytesMax } });
  app.removeContentTypeParser(['application/json', 'text/plain']);
  const addParser = (type: string, decode: (text: string, reader: LimitedRequestBodyReader) => unknown) =>
    app.addContentTypeParser(type, async (request: FastifyRequest, payload: Readable) => {
      const reader = new LimitedRequestBodyReader(request);
      reader.budget.check('bytes', Number(request.headers['content-length'] ?? 0));
      const text = await reader.text(payload);
      if (text.length <= DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS.eachMax) bufferedBodies.set(request, text);
      return decode(text, reader);
    });
  // Galaxy's clients often send the JSON type without a body.
  addParser('application/json', (text, reader) => (text.trim() === '' ? undefined : reader.json(text)));
  addParser('application/x-www-form-urlencoded', (text, { budget }) => formFields(text, budget));
  // Scripts often send JSON without a type. A page of another site can do so too, without a preflight and with the
  // user's cookie, so only a request with an API key is read in this way.
  app.addHook('preParsing', (request, _reply, payload, done) => {
    const { headers, caller } = request;
    const hasKey = caller?.via === 'api-key' || caller?.via === 'master-key';
    const hasBody = Number(headers['content-length'] ?? 0) > 0 || headers['transfer-encoding'] !== undefined;
    if (hasKey && hasBody) headers['content-type'] ??= 'application/json';
    done(null, payload);
  });
}

/** Reads a request's body, or the text fields of its multipart form, within the caller's size limits. */
export class LimitedRequestBodyReader {
  readonly budget: UntrustedInputLimitTracker;
  private bytes = 0;

  constructor(private readonly request: FastifyRequest) {
    this.budget = createBodyParseBudget(request);
  }

  /** Reads the stream as UTF-8, then waits for the fair scheduler to admit the caller. */
  async text(stream: Readable): Promise<string> {
    const share = getCallerFairShare(this.request);
    const chunks: Buffer[] = [];
    try {
      // Do not destroy the stream, which would close the connection before the error response is sent.
      for await (const data of stream.iterator({ destroyOnReturn: false })) {
        const chunk: Buffer = typeof data === 'string' ? Buffer.from(data) : data;
        this.bytes += chunk.length;
        this.budget.check('bytes', this.bytes);
        if (this.bytes > SMALL_BODY_BYTES) await share.reserve(this.request.isMultipart() ? 'multipart' : 'body');
        chunks.push(chunk);
      }
    } catch (cause) {
      throw isDomainError(cause) ? cause : apiErrors('malformed-body', { reason: 'it is truncated' }, { cause });
    }
    await share.turn();
    return Buffer.concat(chunks).toString('utf8');
  }

  json(text: string): Promise<unknown> {
    const { request } = this;
    // Fastify's parser skips a byte order mark, and refuses keys that would change a prototype.
    assertJsonTextWithinBudget(text.trimStart(), this.budget, JSON_DEPTH_MAX);
    const parseJson = request.server.getDefaultJsonParser('error', 'error');
    return new Promise((resolve, reject) => {
      parseJson(request, text, (error, value) => (error ? reject(error) : resolve(value)));
    });
  }
}

function formFields(text: string, budget: UntrustedInputLimitTracker): Record<string, unknown> {
  if (text.split('&', URL_ENCODED_FORM_FIELDS_MAX + 1).length > URL_ENCODED_FORM_FIELDS_MAX) {
    throw apiErrors('too-large', { limit: formatTooManyFormFieldsReason(URL_ENCODED_FORM_FIELDS_MAX) });
  }
  const fields = parse(withSpaces(text), '&', '=', { maxKeys: URL_ENCODED_FORM_FIELDS_MAX });
  assertJsonWithinBudget(fields, budget);
  return fields;
}

/** Replaces `+` with spaces in advance. Node's parser allocates a string for each, which takes seconds for millions. */
function withSpaces(text: string): string {
  const [plus, space] = [0x2b, 0x20];
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length; at++) if (bytes[at] === plus) bytes[at] = space;
  return bytes.toString();
}
