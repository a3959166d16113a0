/**
 * Finds the Galaxy web client, or downloads it in the background while the node already serves its API. The state goes
 * from `looking` to `ready`, through `fetching` if needed. After a failed download, or if the operator's copy is
 * rejected, it is `waiting`, and retries with backoff.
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
  CLIENTS_FOLDER_NAME,
  type FetchWebClientOptions,
  fetchWebClient,
  getWebClientFolder,
  hasWebClient,
  WEB_CLIENT_PACKAGE,
  type WebClientFetchProgress,
} from '../remote/assets/client-asset.js';
import type { WebClientPin } from '../remote/assets/client-files.js';

export type WebClientInstallState =
  | { is: 'looking' }
  | ({ is: 'fetching' } & WebClientFetchProgress)
  /** `problem` is fit for anonymous visitors. */
  | { is: 'waiting'; problem: string; nextTryMs: number }
  | { is: 'ready'; folder: string };

export interface WebClientInstallerDeps {
  clock: Clock;
  log: Logger;
  /** Replaces the download function in tests. */
  fetch?: (options: FetchWebClientOptions) => Promise<{ version: string; fetched: boolean }>;
}

export interface WebClientInstallerOptions {
  /** The wheel or folder that the operator supplies. It is never modified. */
  source: string | null;
  folders: WebClientFolders;
  pin: WebClientPin;
}

export interface WebClientFolders {
  /** The installation's copy, which all local nodes share. */
  shared: string;
  /** The copy in the data folder, for a read-only installation or the operator's client. */
  own: string;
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

  /** Locates the web client or unpacks the operator's, but does not wait for a download. */
  async start(): Promise<void> {
    const { source, folders, pin } = this.options;
    const folder = source === null ? await findWebClient(folders, pin) : undefined;
    if (folder !== undefined) return this.setState({ is: 'ready', folder });
    const firstAttempt = Promise.withResolvers<void>();
    this.background.run('install the Galaxy web client', (signal) =>
      this.installWithRetry(signal, firstAttempt.resolve).finally(firstAttempt.resolve),
    );
    if (source !== null) await firstAttempt.promise;
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  private async installWithRetry(signal: AbortSignal, onFailure: () => void): Promise<void> {
    const { log, clock } = this.deps;
    const facts = { version: this.options.pin.version, source: this.options.source ?? 'pip' };
    for (let failures = 0; ; failures++) {
      try {
        if (failures === 0) log.info(facts, 'installing the Galaxy web client');
        this.setState({ is: 'ready', folder: await this.installOnce(signal) });
        log.info(facts, 'the Galaxy web client is ready');
        return;
      } catch (error) {
        signal.throwIfAborted();
        const retryMs = getExponentialDelayMs(failures, RETRY);
        log.warn({ ...facts, reason: describeError(error), retryMs }, 'failed to install the Galaxy web client');
        this.setState({ is: 'waiting', problem: describeForVisitors(error), nextTryMs: retryMs });
        onFailure();
        await sleep(clock, retryMs, signal);
      }
    }
  }

  private async installOnce(signal: AbortSignal): Promise<string> {
    const { source, folders, pin } = this.options;
    const fetch = this.deps.fetch ?? fetchWebClient;
    const onProgress = (progress: WebClientFetchProgress) => this.onProgress(progress);
    const installInto = async (folder: string) => {
      await fetch({ folder, source: source ?? undefined, pin, signal, onProgress });
      return folder;
    };
    if (source !== null) return installInto(folders.own);
    return installInto(folders.shared).catch((error: unknown) => {
      // If another user installed the package, its folder is read-only.
      if (!isDomainError(error, 'client/unwritable')) throw error;
      return installInto(folders.own);
    });
  }

  /** Updates the state, and periodically logs the unpacking rate and time left. */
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
        done: `${formatBytes(bytes)} of ${formatBytes(bytesTotal)}`,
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

export function getWebClientFolders(dataFolder: string): WebClientFolders {
  return { shared: getWebClientFolder(), own: join(dataFolder, CLIENTS_FOLDER_NAME, WEB_CLIENT_PACKAGE.version) };
}

/** Returns the first folder that has the web client. */
export async function findWebClient({ shared, own }: WebClientFolders, pin: WebClientPin): Promise<string | undefined> {
  for (const folder of [shared, own]) if (await hasWebClient(folder, pin)) return folder;
  return undefined;
}

/** Describes a failure without the machine's paths or any text of another program. */
function describeForVisitors(error: unknown): string {
  const isPublic = isDomainError(error) && error.code.startsWith('client/') && error.code !== 'client/unwritable';
  return isPublic ? describeError(error) : 'The Galaxy web client could not be stored. The node’s log has the reason.';
}
