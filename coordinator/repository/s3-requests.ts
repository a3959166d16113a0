/** Signs and sends s3mini's requests. s3mini itself has no session tokens, and drops the service's error messages. */
import { type Clock, startDeadline } from '../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { outgoingFetch } from '../../protocol/runtime/outgoing/client.js';
import { type S3Credentials, signS3Request } from '../../protocol/runtime/outgoing/s3-signature.js';

/** Timeout of one request, enough for one part at 150 kB/s. */
export const S3_REQUEST_MS = 120_000;

/** HTTP statuses that a retry cannot fix. */
const PERMANENT_STATUSES = [301, 400, 401, 403, 404];
const ERROR_BYTES_MAX = 8192;
const XML_ENTITIES: Record<string, string> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

export class S3RequestError extends Error {
  constructor(
    message: string,
    readonly isPermanent: boolean,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Returns a `fetch` that buffers the response, and rejects with `S3RequestError` unless the request succeeded. */
export function createS3Fetch(
  deps: { clock: Clock; credentials: () => Promise<S3Credentials> },
  region: string,
): typeof fetch {
  return async (url, init = {}) => {
    const request = { url: String(url), method: init.method ?? 'GET', headers: new Headers(init.headers) };
    const signed = await signS3Request({ ...request, region }, await deps.credentials());
    const limit = startDeadline(deps.clock, S3_REQUEST_MS);
    try {
      // A redirect would take the session token to another host, where the signature is invalid anyway.
      const options = { headers: signed, signal: limit.signal, redirect: 'manual' } as const;
      const response = await outgoingFetch(url, { ...init, ...options });
      // Read the body now, so that the timeout covers it too.
      const body = await response.arrayBuffer();
      // A range is part of a user's file, which may itself look like an S3 error document.
      const isContent = response.ok && request.headers.has('range');
      const isAbsentObject = request.method === 'HEAD' && response.status === 404;
      if (!isContent && !isAbsentObject) assertNoError(response, body);
      const { status, statusText, headers } = response;
      return new Response(body.byteLength === 0 ? null : body, { status, statusText, headers });
    } catch (error) {
      if (error instanceof S3RequestError) throw error;
      const reason = getErrorMessage((error as Error).cause ?? error);
      throw new S3RequestError(`the request to the S3 service failed: ${reason}`, false, { cause: error });
    } finally {
      limit.cancel();
    }
  };
}

/** Throws the service's error. Status 200 can have one too, because S3 sends it before a long operation finishes. */
function assertNoError({ ok, status, statusText }: Response, body: ArrayBuffer): void {
  const text = Buffer.from(body).toString('utf8').trimStart();
  if (ok && !/^(?:<\?xml[^>]*>\s*)?<Error[\s>]/.test(text)) return;
  // The document's other elements may repeat the session token.
  const [code = statusText, message] = ['Code', 'Message'].map((name) =>
    new RegExp(`<${name}>([^<]+)<`)
      .exec(text.slice(0, ERROR_BYTES_MAX))?.[1]
      ?.replace(
        /&(?:#(\d+)|(amp|lt|gt|quot|apos));/g,
        (_, n, entity) => XML_ENTITIES[entity] ?? String.fromCharCode(n),
      ),
  );
  throw new S3RequestError(
    `the S3 service returned ${status} ${code}${message ? `: ${message}` : ''}`,
    PERMANENT_STATUSES.includes(status) && code !== 'RequestTimeout',
  );
}
