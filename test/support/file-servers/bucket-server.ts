/** SeaweedFS as a file source. */
import type { BucketFileSource } from '../../../node/data/file-sources/file-sources.js';
import { S3_TEST_CREDENTIALS, type S3Server } from '../s3-server.js';

/** Returns a writable source with the id `lab` for the bucket of a server from `startS3`. */
export function buildBucketSource(
  { endpoint }: Pick<S3Server, 'endpoint'>,
  more: Partial<BucketFileSource> = {},
): BucketFileSource {
  const accessKey = { id: S3_TEST_CREDENTIALS.AWS_ACCESS_KEY_ID, secret: S3_TEST_CREDENTIALS.AWS_SECRET_ACCESS_KEY };
  const bucket = { bucket: `${endpoint}/galaxy`, prefix: '', region: 'us-east-1', keyFile: null, accessKey };
  return { id: 'lab', label: 'Lab', doc: '', writable: true, ...bucket, ...more };
}
