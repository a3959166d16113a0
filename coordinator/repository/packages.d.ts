/** What is used of a package, so that a checkout can be type checked before its packages are installed anew. */
declare module 's3mini' {
  export class S3mini {
    constructor(options: {
      accessKeyId: string;
      secretAccessKey: string;
      /** With the bucket. */
      endpoint: string;
      region?: string;
      fetch?: typeof fetch;
    });
    createBucket(): Promise<boolean>;
    bucketExists(): Promise<boolean>;
    /** Null: there is no such bucket. */
    listObjectsPaged(
      delimiter: string,
      prefix: string,
      max: number,
      after?: string,
    ): Promise<{ objects: { Key: string; Size: number }[] | null; nextContinuationToken?: string } | null | undefined>;
    /** Bytes from `from` up to, not including, `to`. */
    getObjectRaw(key: string, isWhole: boolean, from: number, to: number): Promise<Response>;
    objectExists(key: string): Promise<boolean | null>;
    getContentLength(key: string): Promise<number>;
    putObject(key: string, bytes: Uint8Array): Promise<Response>;
    deleteObject(key: string): Promise<boolean>;
    getMultipartUploadId(key: string): Promise<string>;
    uploadPart(
      key: string,
      upload: string,
      bytes: Uint8Array,
      part: number,
    ): Promise<{ partNumber: number; etag: string }>;
    completeMultipartUpload(
      key: string,
      upload: string,
      parts: { partNumber: number; etag: string }[],
    ): Promise<object>;
    abortMultipartUpload(key: string, upload: string): Promise<object>;
  }
}
