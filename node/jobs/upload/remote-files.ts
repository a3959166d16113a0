/** Downloads the files of one job from URLs and file sources. It reports progress, and waits for servers that are down. */

import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import {
  getUriRoot,
  isFileSourceUri,
  type OfferedFileSource,
  parseFileSourceUri,
} from '../../data/file-sources/file-sources.js';
import { SourceOutage } from '../../data/file-sources/source-outage.js';
import { readFromFileSource } from '../../data/file-sources/sources.js';
import {
  download,
  type RemoteFileRequest,
  UnresumableDownloadError,
  type UrlDownloadDeps,
  type UrlDownloadOptions,
} from '../../remote/download.js';
import { getFreeDiskBytes, InsufficientSpaceError } from '../disk-space.js';

export interface RemoteFileDownloaderDeps extends Pick<UrlDownloadDeps, 'resolve' | 'pauses'> {
  clock: Clock;
  /** Reports the current activity, such as "downloading x". */
  tell: (text: string) => void;
}

export interface RemoteFileDownloaderOptions {
  bytesMax: number;
  /** The space that must stay free on the disk of `folder`, which receives the files. */
  minFreeBytes: number;
  folder: string;
  privateHosts: readonly string[];
  fileSources: readonly OfferedFileSource[];
  /** The node's folder for the host keys of file sources. */
  stateFolder: string | undefined;
  signal: AbortSignal;
}

/** Maximum number of attempts to download a file from the start, if the server cannot resume. */
const DOWNLOADS_MAX = 3;
/** How long one download waits for a server that limits its request rate. */
const WAIT_MAX_MS = 10 * 60_000;
const PROGRESS_INTERVAL_MS = 2000;

export class RemoteFileDownloader {
  /** By the root of the source's URIs. */
  private readonly outages = new Map<string, SourceOutage>();
  private reportedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: RemoteFileDownloaderDeps,
    private readonly options: RemoteFileDownloaderOptions,
  ) {}

  /** Passes the file's content to `save`, again from the start if necessary. `shown` names the file in reports. */
  async download<T>(
    remote: RemoteFileRequest,
    shown: string,
    save: (bytes: AsyncIterable<Buffer>) => Promise<T>,
    more: Pick<UrlDownloadOptions, 'keepsGzip' | 'onName'> = {},
  ): Promise<T> {
    const { bytesMax, minFreeBytes, folder, privateHosts, fileSources, stateFolder, signal } = this.options;
    const outage = isFileSourceUri(remote.url) ? this.getOutage(getUriRoot(remote.url)) : undefined;
    const onPosition = outage?.followFile();
    const onProgress = (arrived: number, size: number | undefined) => {
      onPosition?.(arrived);
      const now = this.deps.clock.monotonic();
      if (now - this.reportedAt < PROGRESS_INTERVAL_MS) return;
      this.reportedAt = now;
      const part =
        size === undefined ? formatGalaxySize(arrived) : `${formatGalaxySize(arrived)} of ${formatGalaxySize(size)}`;
      this.deps.tell(`downloading ${shown.slice(0, 255)} (${part})`);
    };
    const onWait = (host: string, ms: number) => {
      this.reportedAt = Number.NEGATIVE_INFINITY;
      this.deps.tell(
        `waiting ${Math.ceil(ms / 1000)} s to download ${shown.slice(0, 255)}, because ${host} is limiting requests`,
      );
    };
    // Do not start a download that will not fit on the disk.
    const onSize = async (bytes = 0) => {
      const needed = bytes + minFreeBytes;
      if (bytes > 0 && (await getFreeDiskBytes(folder)) < needed) throw new InsufficientSpaceError(needed);
    };
    for (let tries = 1; ; tries++) {
      try {
        const options = { bytesMax, signal, onProgress, onSize, onWait, waitMaxMs: WAIT_MAX_MS };
        const bytes = outage
          ? readFromFileSource(
              { ...this.deps, stateFolder, privateHosts },
              parseFileSourceUri(fileSources, remote.url),
              { ...options, awaitRetry: (error) => outage.awaitRetry(error) },
            )
          : download(this.deps, remote, { ...options, ...more, privateHosts });
        const saved = await save(bytes);
        outage?.end();
        return saved;
      } catch (error) {
        if (error instanceof UnresumableDownloadError && tries < DOWNLOADS_MAX) continue;
        if (outage === undefined) throw error;
        await outage.awaitRetry(error);
      }
    }
  }

  private getOutage(root: string): SourceOutage {
    const onWait = (cause: unknown) => {
      this.reportedAt = Number.NEGATIVE_INFINITY;
      this.deps.tell(`waiting to try again: ${getErrorMessage(cause).slice(0, 400).replace(/\.$/, '')}`);
    };
    const { signal } = this.options;
    const outage = this.outages.get(root) ?? new SourceOutage({ clock: this.deps.clock, signal, onWait });
    this.outages.set(root, outage);
    return outage;
  }
}
