/**
 * This folder downloads the pinned packages that the node serves: the Galaxy web client and its visualisations.
 *
 * This file installs the web client, which Galaxy publishes only as a Python wheel. Whether it comes from pip or from
 * the operator, the node serves a copy of its own, which it has verified and compressed.
 */
import { join } from 'node:path';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { webClientInstallErrors } from './client-errors.js';
import { readConfiguredFiles, readWheelFiles, WEB_CLIENT_ENTRY_FILE, type WebClientPin } from './client-files.js';
import {
  findPackageProblem,
  installPackageFiles,
  type PackageLayout,
  withDownloadDeadline,
  withTemporarySiblingFolder,
  wrapWriteErrors,
} from './pinned-package.js';
import { downloadWheel } from './pip-download.js';
import type { TarFileEntry } from './tar.js';

/**
 * To compute `integrity` for another release, run this in the wheel's dist/:
 * `find . -type f -not -path './.*' -printf '%P\n' | LC_ALL=C sort | xargs sha256sum | sha256sum`
 */
export const WEB_CLIENT_PACKAGE = {
  name: 'galaxy-web-client',
  version: '26.1.2',
  wheelSha256: '5c052bcc7b1ee4db8471e0c74866e24a6ab28e8faa7e16e1a591a10060d1995c',
  integrity: 'sha256:75fcbf0bac8eccf87566ce3df3e03ba06955e779c643bf896cc9ce046ce179f9',
  bytes: 34_397_698,
} as const satisfies WebClientPin;

export interface WebClientFetchProgress {
  step: 'fetch' | 'check' | 'unpack';
  /** Bytes unpacked so far. Stays 0 during the download. */
  bytes: number;
  /** Total number of bytes to unpack. */
  bytesTotal: number;
}

export interface FetchWebClientOptions {
  folder: string;
  /** The path in the option `client.folder`, which then replaces the download. */
  source?: string | undefined;
  signal?: AbortSignal;
  /** Time limit for the download, excluding unpacking. */
  deadlineMs?: number;
  onProgress?: (progress: WebClientFetchProgress) => void;
  /** Overrides the pinned package in tests. `environment` likewise replaces that of the process. */
  pin?: WebClientPin;
  environment?: EnvironmentVariables;
}

/** The folder, in the installation's .cache/ and in a data folder, that has a subfolder for each version. */
export const CLIENTS_FOLDER_NAME = 'galaxy-client';
const DEADLINE_MS = 120_000;
const LAYOUT: PackageLayout = { kept: 'dist', needed: [WEB_CLIENT_ENTRY_FILE], errors: webClientInstallErrors };

/** Returns the folder in which this installation has the web client. `files` in package.json names it too. */
export function getWebClientFolder(): string {
  return join(packageRoot(), '.cache', CLIENTS_FOLDER_NAME, WEB_CLIENT_PACKAGE.version);
}

/** Whether `folder` has a complete copy of the web client that `fetchWebClient` made. */
export async function hasWebClient(folder: string, pin: WebClientPin = WEB_CLIENT_PACKAGE): Promise<boolean> {
  return (await findPackageProblem(folder, LAYOUT, pin)) === undefined;
}

/**
 * Installs the web client into `folder` if it is missing. A `source` is checked even if it is not. Safe to call from
 * several processes concurrently.
 * @throws `client/…`
 */
export async function fetchWebClient(options: FetchWebClientOptions): Promise<{ version: string; fetched: boolean }> {
  const { folder, source, onProgress, signal, pin = WEB_CLIENT_PACKAGE } = options;
  const supplied = source === undefined ? undefined : await readConfiguredFiles(source, pin);
  if (await hasWebClient(folder, pin)) return { version: pin.version, fetched: false };
  await withTemporarySiblingFolder(folder, webClientInstallErrors, async (work) => {
    const files = supplied ?? (await downloadFiles(pin, work, options));
    const onBytes = (bytes: number) => onProgress?.({ step: 'unpack', bytes, bytesTotal: pin.bytes });
    await installPackageFiles(files, folder, work, pin, LAYOUT, { signal, onBytes });
  });
  return { version: pin.version, fetched: true };
}

async function downloadFiles(pin: WebClientPin, work: string, options: FetchWebClientOptions): Promise<TarFileEntry[]> {
  const { onProgress, deadlineMs = DEADLINE_MS, environment = process.env } = options;
  onProgress?.({ step: 'fetch', bytes: 0, bytesTotal: pin.bytes });
  const wheel = await withDownloadDeadline(deadlineMs, options.signal, webClientInstallErrors, (signal) =>
    wrapWriteErrors(work, webClientInstallErrors, () => downloadWheel(pin, { environment, signal, folder: work })),
  );
  onProgress?.({ step: 'check', bytes: 0, bytesTotal: pin.bytes });
  const files = await readWheelFiles(wheel, pin).catch((cause: unknown) => {
    const problem = { reason: 'pip reported success, but left no readable wheel', remedy: 'Check `pip config list`.' };
    throw webClientInstallErrors('not-fetched', problem, { cause });
  });
  if (files === undefined) throw webClientInstallErrors('wrong-hash', { version: pin.version });
  return files;
}
