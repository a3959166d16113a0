/** How the door reads JSON and forms. Each is held to its bounds before it is taken apart, which is what costs. */
import { parse } from 'node:querystring';
import formbody from '@fastify/formbody';
import multipart from '@fastify/multipart';
import type { FastifyInstance } from 'fastify';
import { refuseDeepText } from '../../../protocol/runtime/json-bounds.js';
import { API_BODY_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { apiErrors, FORM_FIELDS_MAX, FORM_PARTS_MAX, fieldsLimit } from './errors.js';
import { JSON_DEPTH_MAX } from './validation.js';

export async function installBodies(app: FastifyInstance, fileBytesMax: number): Promise<void> {
  await app.register(formbody, { bodyLimit: API_BODY_BYTES_MAX, parser: formFields });
  await app.register(multipart, {
    limits: {
      fieldSize: API_BODY_BYTES_MAX,
      fields: FORM_PARTS_MAX,
      files: FORM_PARTS_MAX,
      parts: 4 * FORM_PARTS_MAX,
      // `readForm` puts the value in force in its place.
      fileSize: fileBytesMax,
    },
  });
  readJsonBodies(app);
}

/**
 * JSON as Galaxy's clients send it: often with the JSON type and no body at all (DELETE, POST api_key), and from
 * BioBlend with no type named.
 */
function readJsonBodies(app: FastifyInstance): void {
  const parseJson = app.getDefaultJsonParser('error', 'error');
  app.removeContentTypeParser(['application/json', 'text/plain']);
  app.addContentTypeParser<string>('application/json', { parseAs: 'string' }, (request, body, done) => {
    if (body.trim() === '') return done(null, undefined);
    refuseDeepText(body, 'The JSON of the request', JSON_DEPTH_MAX);
    parseJson(request, body, done);
  });
}

function formFields(text: string): Record<string, unknown> {
  if (text.split('&', FORM_FIELDS_MAX + 1).length > FORM_FIELDS_MAX) {
    throw apiErrors('too-large', { limit: fieldsLimit(FORM_FIELDS_MAX) });
  }
  return parse(text, '&', '=', { maxKeys: FORM_FIELDS_MAX });
}
