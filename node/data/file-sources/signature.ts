/**
 * Signs requests to S3-compatible stores (AWS Signature Version 4). No I/O. No library is used: the smallest
 * maintained one is larger than this file, and its own HTTP client would connect to addresses that were not validated.
 */
import { createHash, createHmac } from 'node:crypto';

export interface S3AccessKey {
  id: string;
  secret: string;
}

const EMPTY = createHash('sha256').update('').digest('hex');
const SIGNED = 'host;x-amz-content-sha256;x-amz-date';

/**
 * Returns the signature headers for a request, by default a GET. The URL's path and query must be escaped with `encodeS3UriComponent`, and
 * the query sorted.
 */
export function signS3Request(
  url: URL,
  { id, secret }: S3AccessKey,
  region: string,
  now: Date,
  { method, digest: bodyDigest } = { method: 'GET', digest: EMPTY },
): Record<string, string> {
  const time = `${now.toISOString().slice(0, 19).replace(/[-:]/g, '')}Z`;
  const day = time.slice(0, 8);
  const request = [
    ...[method, url.pathname, url.search.slice(1)],
    ...[`host:${url.host}`, `x-amz-content-sha256:${bodyDigest}`, `x-amz-date:${time}`, ''],
    ...[SIGNED, bodyDigest],
  ].join('\n');
  const scope = `${day}/${region}/s3/aws4_request`;
  const digest = createHash('sha256').update(request).digest('hex');
  const text = ['AWS4-HMAC-SHA256', time, scope, digest].join('\n');
  const key = [day, region, 's3', 'aws4_request'].reduce<string | Buffer>(
    (above, part) => createHmac('sha256', above).update(part).digest(),
    `AWS4${secret}`,
  );
  const signature = createHmac('sha256', key).update(text).digest('hex');
  return {
    'x-amz-content-sha256': bodyDigest,
    'x-amz-date': time,
    authorization: `AWS4-HMAC-SHA256 Credential=${id}/${scope}, SignedHeaders=${SIGNED}, Signature=${signature}`,
  };
}

/** Percent-encodes all but unreserved characters. S3 requires exactly this encoding for a signature to match. */
export function encodeS3UriComponent(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
