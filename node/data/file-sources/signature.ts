/**
 * Signed requests as S3 and the stores that speak its language want them (AWS Signature Version 4), for reading alone. Pure.
 * A library was rejected: the smallest well-kept one is larger than this and brings a client for HTTP of its own, which would
 * ask other addresses than those that were judged.
 */
import { createHash, createHmac } from 'node:crypto';

export interface StoreKey {
  id: string;
  secret: string;
}

const EMPTY = createHash('sha256').update('').digest('hex');
const SIGNED = 'host;x-amz-content-sha256;x-amz-date';

/** `url`: with the path and the query as `encoded` writes them, and the query in order. */
export function signedHeaders(url: URL, { id, secret }: StoreKey, region: string, now: Date): Record<string, string> {
  const time = `${now.toISOString().slice(0, 19).replace(/[-:]/g, '')}Z`;
  const day = time.slice(0, 8);
  const request = [
    ...['GET', url.pathname, url.search.slice(1)],
    ...[`host:${url.host}`, `x-amz-content-sha256:${EMPTY}`, `x-amz-date:${time}`, ''],
    ...[SIGNED, EMPTY],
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
    'x-amz-content-sha256': EMPTY,
    'x-amz-date': time,
    authorization: `AWS4-HMAC-SHA256 Credential=${id}/${scope}, SignedHeaders=${SIGNED}, Signature=${signature}`,
  };
}

/** Stores compare what was signed letter by letter: nothing stays as it is but these. */
export function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
