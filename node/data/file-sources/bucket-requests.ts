/** Sends the signed requests that write to a bucket, and names the cause of their failures. */
import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { sleep } from '../../../protocol/runtime/clock.js';
import { sendOutgoingRequest } from '../../../protocol/runtime/outgoing/client.js';
import { signS3Request } from '../../../protocol/runtime/outgoing/s3-signature.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type BucketFileSource, type FileSourceLocation, formatFileSourceUri } from './file-sources.js';
import { type FileSourceDeps, isRetryableSourceError } from './source-access.js';
import { findSourceRoute, toConnectionError } from './source-connection.js';
import { buildBucketUrl, readBucketCredentials } from './source-store.js';
import { WRITE_IDLE_MS } from './source-write.js';

const RESPONSE_BYTES_MAX = 2 ** 20;
const RETRY_PAUSES_MS = [200, 1000];
const CAUSES: [code: RegExp, name: Parameters<typeof fileSourceErrors>[0]][] = [
  [/^(InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken|InvalidToken|401)$/, 'credentials-rejected'],
  [/Quota|StorageFull|InsufficientStorage|EntityTooLarge|^(507|413)$/, 'full'],
  [/^(AccessDenied|AllAccessDisabled|403)$/, 'access-denied'],
  [/^(InternalError|SlowDown|RequestTimeout|408|429|50[0234])$/, 'down'],
];

export interface BucketRequest {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The whole key. Without it, the request is for the bucket. */
  key?: string;
  query?: Record<string, string>;
  headers?: Record<string, string>;
  body?: Buffer;
  /** The body's SHA-256 in hexadecimal, if it is already known. */
  digest?: string;
  /** Error statuses that are returned instead of thrown. */
  accepted?: number[];
  signal: AbortSignal;
}

export interface BucketResponse {
  status: number;
  etag: string;
  text: string;
}

/** Repeats a request after a brief fault, except a POST, which may have taken effect. Errors name `location`. */
export async function sendBucketRequest(
  deps: FileSourceDeps,
  location: FileSourceLocation<BucketFileSource>,
  request: BucketRequest,
): Promise<BucketResponse> {
  for (const pauseMs of request.method === 'POST' ? [] : RETRY_PAUSES_MS) {
    try {
      return await sendOnce(deps, location, request);
    } catch (error) {
      if (!isRetryableSourceError(error)) throw error;
    }
    await sleep(deps.clock, pauseMs, request.signal);
  }
  return sendOnce(deps, location, request);
}

/** Returns the text of the first element of a name, without decoding entities. */
export function findElementText(xml: string, name: string): string | undefined {
  return xml.split(`<${name}>`, 2)[1]?.split('<', 1)[0];
}

async function sendOnce(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation<BucketFileSource>,
  { method, key, query, body = Buffer.alloc(0), signal, ...request }: BucketRequest,
): Promise<BucketResponse> {
  const uri = formatFileSourceUri(source, path);
  const url = new URL(buildBucketUrl(source, { key, query }));
  const credentials = await readBucketCredentials(source).catch((cause: Error) => {
    throw fileSourceErrors('failed', { uri, reason: cause.message }, { cause });
  });
  const route = await findSourceRoute(deps, { source, uri }, url, signal);
  const digest = request.digest ?? createHash('sha256').update(body).digest('hex');
  const unsigned = { url, method, region: source.region, digest, nowMs: deps.clock.now() };
  const headers = {
    ...{ 'user-agent': 'distributed-galaxy', 'content-length': String(body.length), ...request.headers },
    ...(credentials && (await signS3Request(unsigned, credentials))),
  };
  const response = await sendOutgoingRequest(url, route, { method, headers, body, signal, idleMs: WRITE_IDLE_MS })
    .then(readResponse)
    .catch((error: unknown) => {
      signal.throwIfAborted();
      throw toConnectionError(error, uri);
    });
  const { status, text } = response;
  // The completion of an upload can fail after status 200 has been sent.
  if ((status < 300 && !text.includes('<Error>')) || request.accepted?.includes(status)) return response;
  const code = /^[\w.]{1,60}$/.exec(findElementText(text, 'Code') ?? '')?.[0] ?? '';
  const [, name = 'failed'] = [code, String(status)].flatMap((one) => CAUSES.filter(([is]) => is.test(one)))[0] ?? [];
  throw fileSourceErrors(name, { uri, reason: `the bucket answered ${status} ${code}`.trim() });
}

async function readResponse(response: IncomingMessage): Promise<BucketResponse> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > RESPONSE_BYTES_MAX) throw new Error('its response is too long');
  }
  return { status: response.statusCode ?? 0, etag: response.headers.etag ?? '', text };
}
