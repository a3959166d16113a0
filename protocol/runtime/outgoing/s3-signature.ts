/** Signs requests to S3-compatible stores with aws4fetch. The callers send them, because each has its own rules for that. */
import { AwsV4Signer } from 'aws4fetch';

export interface S3Credentials {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
}

export interface UnsignedS3Request {
  url: URL | string;
  method: string;
  region: string;
  headers?: Headers;
  /** The body's SHA-256 in hexadecimal. Without it, the signature does not cover the body. */
  digest?: string;
  /** By default, the system's time. */
  nowMs?: number;
}

/** Returns the request's headers together with those of its signature (AWS Signature Version 4). */
export async function signS3Request(
  { url, method, region, digest, nowMs, ...request }: UnsignedS3Request,
  credentials: S3Credentials,
): Promise<Record<string, string>> {
  const headers = new Headers(request.headers);
  if (digest !== undefined) headers.set('x-amz-content-sha256', digest);
  const time = nowMs === undefined ? {} : { datetime: new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '') };
  const signer = new AwsV4Signer({ url: String(url), method, headers, service: 's3', region, ...time, ...credentials });
  return { ...Object.fromEntries(signer.headers), authorization: await signer.authHeader() };
}
