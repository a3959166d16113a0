/**
 * Finds the Galaxy web client, or downloads it in the background while the node already serves its API. The state goes
 * from `looking` to `ready`, through `fetching` if needed. After a failed download it is `waiting`, and retries with
 * backoff.
 */
import { join } from 'node:path';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { ProgressRateMeter } from '../../protocol/runtime/rate-meter.js';
import { formatBytes, formatDuration } from '../../protocol/runtime/text/amounts.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import {
  assertWebClientComplete,
  type FetchWebClientOptions,
  fetchWebClient,
  getWebClientFolder,
  hasWebClient,
  WEB_CLIENT_PACKAGE,
  type WebClientFetchProgress,
} from '../remote/assets/client-asset.js';

export type WebClientInstallState =
  | { is: 'looking' }
  | ({ is: 'fetching' } & WebClientFetchProgress)
  | { is: 'waiting'; problem: string; nextTryMs: number }
  | { is: 'ready'; folder: string };

export interface WebClientInstallerDeps {
  clock: Clock;
  log: Logger;
  /** Replaces the download function in tests. */
  fetch?: (options: FetchWebClientOptions) => Promise<{ version: string; fetched: boolean }>;
}

export interface WebClientInstallerOptions {
  /** A client folder supplied by the operator. It is never modified. */
  folder: string | null;
  /** Candidate folders for the downloaded client, in order of preference. A download goes to the first writable one. */
  own: readonly string[];
}

const RETRY = { firstMs: 15_000, mostMs: 10 * 60_000 };
const LOG_INTERVAL_MS = 3000;

export class WebClientInstaller implements LifecycleService {
  private current: WebClientInstallState = { is: 'looking' };
  private readonly background: BackgroundTasks;
  private readonly pace = new ProgressRateMeter();
  private loggedAt = 0;

  constructor(
    private readonly deps: WebClientInstallerDeps,
    private readonly options: WebClientInstallerOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  get state(): WebClientInstallState {
    return this.current;
  }

  /**
   * Locates the web client, or starts downloading it without waiting.
   * @throws `client/incomplete` if the operator's folder contains no client
   */
  async start(): Promise<void> {
    const { folder, own } = this.options;
    if (folder !== null) {
      await assertWebClientComplete(folder);
      this.setState({ is: 'ready', folder });
      return;
    }
    for (const candidate of own) {
      if (!(await hasWebClient(candidate))) continue;
      this.setState({ is: 'ready', folder: candidate });
      return;
    }
    this.background.run('fetch the Galaxy web client', (signal) => this.fetchWithRetry(signal));
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  private async fetchWithRetry(signal: AbortSignal): Promise<void> {
    for (let failures = 0; ; failures++) {
      try {
        this.deps.log.info({ version: WEB_CLIENT_PACKAGE.version }, 'fetching the Galaxy web client');
        this.setState({ is: 'ready', folder: await this.fetchOnce(signal) });
        this.deps.log.info({ version: WEB_CLIENT_PACKAGE.version }, 'the Galaxy web client is ready');
        return;
      } catch (error) {
        signal.throwIfAborted();
        const retryMs = getExponentialDelayMs(failures, RETRY);
        const problem = describeError(error);
        this.deps.log.warn({ reason: problem, retryMs }, 'failed to fetch the Galaxy web client');
        this.setState({ is: 'waiting', problem, nextTryMs: retryMs });
        await sleep(this.deps.clock, retryMs, signal);
      }
    }
  }

  private async fetchOnce(signal: AbortSignal): Promise<string> {
    const fetch = this.deps.fetch ?? fetchWebClient;
    let unwritable: unknown;
    for (const folder of this.options.own) {
      try {
        await fetch({ folder, signal, onProgress: (progress) => this.onProgress(progress) });
        return folder;
      } catch (error) {
        // If another user installed the package, its folder is read-only. Fall back to the data folder.
        if (!isDomainError(error, 'client/unwritable')) throw error;
        unwritable = error;
      }
    }
    throw unwritable;
  }

  /** Updates the state, and periodically logs the unpacking rate and time left. npm reports no download progress. */
  private onProgress(progress: WebClientFetchProgress): void {
    const isNewStep = this.current.is !== 'fetching' || this.current.step !== progress.step;
    this.setState({ is: 'fetching', ...progress });
    if (progress.step !== 'unpack') return;
    const now = this.deps.clock.monotonic();
    this.pace.record(now, progress.bytes);
    if (!isNewStep && now - this.loggedAt < LOG_INTERVAL_MS) return;
    this.loggedAt = now;
    const { bytes, bytesTotal } = progress;
    const rate = this.pace.perSecond();
    this.deps.log.info(
      {
        done: bytesTotal > 0 ? `${formatBytes(bytes)} of ${formatBytes(bytesTotal)}` : formatBytes(bytes),
        ...(rate === undefined ? {} : { rate: `${formatBytes(rate)}/s` }),
        ...(rate === undefined || bytesTotal <= bytes
          ? {}
          : { left: formatDuration(((bytesTotal - bytes) * 1000) / rate) }),
      },
      'unpacking the Galaxy web client',
    );
  }

  private setState(state: WebClientInstallState): void {
    this.current = state;
  }
}

/**
 * Returns the web client's candidate folders: the package's copy from `npm ci`, shared by all local nodes, then one in
 * the data folder.
 */
export function getWebClientFolders(dataFolder: string): string[] {
  return [getWebClientFolder(), join(dataFolder, 'galaxy-client', WEB_CLIENT_PACKAGE.version)];
}
