/**
 * Converts TUS error responses from plain text to Galaxy's JSON format; the TUS protocol defines only the status.
 * Writes to the response are intercepted, because the library has no content type option and sends header errors
 * itself.
 */
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { toGalaxyErrorBody } from '../http/errors.js';

/**
 * Patches `response` so that errors are sent as `{err_msg, err_code}`. `directUrl` prefixes a new upload's Location.
 */
export function rewriteTusResponse(response: ServerResponse, directUrl?: string): void {
  const { writeHead, write, end } = response;
  let pendingError: { status: number; headers: OutgoingHttpHeaders; text: string } | undefined;

  const begin = (status: number, ...rest: unknown[]): ServerResponse => {
    if (status === 201 && directUrl !== undefined) {
      const headers = toHeaderObject(rest.at(-1));
      const location = directUrl + String(headers.location ?? response.getHeader('location'));
      return writeHead.call(response, status, { ...headers, location });
    }
    if (status < 400 || response.req.method === 'HEAD') {
      return (writeHead as (...args: unknown[]) => ServerResponse).call(response, status, ...rest);
    }
    pendingError = { status, headers: toHeaderObject(rest.at(-1)), text: '' };
    return response;
  };
  const capture = (chunk: unknown): void => {
    if (pendingError && chunk != null && typeof chunk !== 'function')
      pendingError.text += Buffer.from(chunk as string).toString('utf8');
  };
  response.writeHead = begin as typeof writeHead;
  response.write = ((...args: unknown[]) => {
    if (pendingError === undefined) return (write as (...args: unknown[]) => boolean).apply(response, args);
    capture(args[0]);
    const done = args.at(-1);
    if (typeof done === 'function') done();
    return true;
  }) as typeof write;
  response.end = ((...args: unknown[]) => {
    if (pendingError === undefined) return (end as (...args: unknown[]) => ServerResponse).apply(response, args);
    capture(args[0]);
    const { status, headers, text } = pendingError;
    pendingError = undefined;
    const body = JSON.stringify(toGalaxyErrorBody(status, text));
    // Drop the `Connection: close` that the library sets for an unread body; see rest-of-body.ts.
    delete headers.connection;
    writeHead.call(response, status, {
      ...headers,
      'content-type': 'application/json; charset=utf-8',
      'content-length': String(Buffer.byteLength(body)),
    });
    const done = args.at(-1);
    return end.call(response, body, 'utf8', typeof done === 'function' ? (done as () => void) : undefined);
  }) as typeof end;
}

/** Normalises the headers argument of `writeHead`, which is an object or a flat array of names and values. */
function toHeaderObject(given: unknown): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = {};
  if (Array.isArray(given)) {
    for (let index = 0; index + 1 < given.length; index += 2)
      headers[String(given[index]).toLowerCase()] = given[index + 1];
  } else if (typeof given === 'object' && given !== null) {
    for (const [name, value] of Object.entries(given)) headers[name.toLowerCase()] = value as string;
  }
  return headers;
}
