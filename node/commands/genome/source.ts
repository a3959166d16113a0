/** Reads the FASTA file or URL from which a genome is installed. */
import { createReadStream } from 'node:fs';
import { rm, stat, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { decompressFile } from '../../formats/archives/decompress.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { formatRedactedUrl, getBareHostname, parseDownloadUrl } from '../../remote/allowed-hosts.js';
import { download, type UrlDownloadOptions } from '../../remote/download.js';
import { genomeErrors } from './errors.js';
import { type FastaSummary, FastaTidier } from './fasta.js';

/** The usual ratio for DNA with gzip and bzip2. */
const COMPRESSION_RATIO = 3.5;
const CHUNK_BYTES = 1024 * 1024;
const FILE_ERRORS: Record<string, string> = {
  ENOENT: 'there is no such file',
  EACCES: "the data folder's owner, as whom this command runs, may not read it",
};

export interface GenomeSourceOptions {
  /** Private hosts that a redirect may lead to. The URL's own host is allowed, because the administrator named it. */
  privateHosts: readonly string[];
  /** The limit for a download, and for the decompressed file. */
  bytesMax: number;
  signal: AbortSignal;
}

type ByteProgress = (done: number, total: number) => void;

/** Its methods throw `genome/unreadable-source` and `genome/bad-fasta`. */
export class GenomeSource {
  /** The path, or the URL without its secrets. */
  readonly label: string;
  private readonly url: URL | undefined;

  constructor(
    private readonly deps: { clock: Clock },
    given: string,
    private readonly options: GenomeSourceOptions,
  ) {
    this.url = parseDownloadUrl(given);
    this.label = this.url ? formatRedactedUrl(this.url) : resolve(given);
  }

  /** Estimates the genome's size from the file's. Undefined if a server does not report that. */
  estimateBases(): Promise<number | undefined> {
    return this.explainFailure(async () => {
      const { size, head } = this.url ? await this.peekAtUrl(this.url) : await peekAtFile(this.label);
      return size === undefined ? undefined : Math.round(size * (detectCompression(head) ? COMPRESSION_RATIO : 1));
    });
  }

  /** Checks the genome, and writes its tidy form to `target`. A failure leaves no file. */
  copyTo(target: string, onProgress: (phase: 'download' | 'check', done: number, total: number) => void) {
    const downloaded = `${target}.download`;
    const copy = async () => {
      if (this.url) {
        const report = (done: number, total = 0) => onProgress('download', done, total);
        await writeFile(downloaded, this.download(this.url, { onProgress: report }));
      }
      const tidier = new FastaTidier(this.label);
      const pieces = this.tidy(this.url ? downloaded : this.label, tidier, (...amounts) =>
        onProgress('check', ...amounts),
      );
      await writeFile(target, pieces);
      const { rest, summary } = tidier.finish();
      await writeFile(target, rest, { flag: 'a' });
      return summary;
    };
    return this.explainFailure(copy)
      .catch(async (error: unknown) => {
        await rm(target, { force: true });
        throw error;
      })
      .finally(() => rm(downloaded, { force: true }));
  }

  /** Checks a local file without copying it. */
  summarise(): Promise<FastaSummary> {
    return this.explainFailure(async () => {
      const tidier = new FastaTidier(this.label);
      for await (const _ of this.tidy(this.label, tidier, () => {}));
      return tidier.finish().summary;
    });
  }

  private async *tidy(file: string, tidier: FastaTidier, onProgress: ByteProgress): AsyncGenerator<Buffer> {
    const { size, head } = await peekAtFile(file);
    const compression = detectCompression(head);
    if (compression === 'xz') throw new Error('it is compressed with xz');
    const chunks: AsyncIterable<Buffer> = compression
      ? decompressFile(file, compression)
      : createReadStream(file, { highWaterMark: CHUNK_BYTES });
    let done = 0;
    for await (const chunk of chunks) {
      this.options.signal.throwIfAborted();
      done += chunk.length;
      if (done > this.options.bytesMax) throw new Error('it is larger than the free space');
      onProgress(done, compression ? 0 : size);
      yield tidier.push(chunk);
    }
  }

  private async peekAtUrl(url: URL): Promise<{ size: number | undefined; head: Buffer }> {
    let size: number | undefined;
    const onSize = async (bytes: number | undefined) => {
      size = bytes;
    };
    for await (const head of this.download(url, { onSize })) return { size, head };
    return { size: 0, head: Buffer.alloc(0) };
  }

  private download(url: URL, listeners: Pick<UrlDownloadOptions, 'onSize' | 'onProgress'>) {
    const privateHosts = [...this.options.privateHosts, getBareHostname(url)];
    return download(this.deps, { url: url.href }, { ...this.options, ...listeners, privateHosts });
  }

  private async explainFailure<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (cause) {
      this.options.signal.throwIfAborted();
      if (isDomainError(cause)) throw cause;
      const reason = FILE_ERRORS[(cause as NodeJS.ErrnoException).code ?? ''] ?? getErrorMessage(cause);
      throw genomeErrors('unreadable-source', { source: this.label, reason }, { cause });
    }
  }
}

async function peekAtFile(file: string): Promise<{ size: number; head: Buffer }> {
  const stats = await stat(file);
  if (!stats.isFile()) throw new Error('it is not a regular file');
  return { size: stats.size, head: (await readLeadingFileBytes(file, COMPRESSION_HEAD_BYTES)).bytes };
}
