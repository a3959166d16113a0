/**
 * This folder downloads pinned npm packages that the node serves: the Galaxy web client and its visualisations.
 *
 * This file fetches the web client once with `npm pack`, so that the user's registry, proxy and credentials apply. The
 * archive is checked against the pinned hash and unpacked without running any scripts. It is not a regular dependency,
 * because its own dependencies take 900 MB and are not needed.
 */
import { join } from 'node:path';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { downloadNpmPackageArchives } from './npm-pack.js';
import {
  checkIntegrity,
  findPackageProblem,
  installPackageArchive,
  type NpmPackageLayout,
  type PinnedNpmPackage,
  withDownloadDeadline,
  withTemporarySiblingFolder,
} from './pinned-package.js';

export const webClientInstallErrors = defineErrors('client', {
  'no-npm': {
    kind: 'unavailable',
    say: 'The Galaxy web client cannot be fetched: npm could not be run ({reason}).',
    mend: 'Install npm, or unpack the client yourself and set the option client.folder to its folder.',
  },
  'not-fetched': {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be fetched: {reason}.',
    mend: '{remedy} The API works without the client, and `start` retries the download.',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The Galaxy web client was not fetched within {seconds} s.',
    mend: 'Check the connection to the npm registry. The API works without the client, and `start` retries the download.',
  },
  'wrong-hash': {
    kind: 'untrusted',
    say: 'The downloaded package does not match the expected checksum of the Galaxy web client {version} (found: {found}).',
    mend: 'The download was discarded. Check which registry npm uses: a mirror or proxy may be modifying packages.',
  },
  incomplete: {
    kind: 'corrupt',
    say: 'The folder {folder} does not contain a complete Galaxy web client: {reason}.',
    mend: 'Set the option client.folder to the unpacked @galaxyproject/galaxy-client (the folder that contains dist/), or to null.',
  },
  unwritable: {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be stored in {folder}: {reason}.',
    mend: 'Check the folder’s permissions and the space on its disk, or set the option client.folder.',
  },
});

export const WEB_CLIENT_PACKAGE = {
  name: '@galaxyproject/galaxy-client',
  version: '26.1.2',
  integrity: 'sha512-CoBG0kPqtBZElIe4EWkpYef1TpTP8lCsP1CPw9hvuf6WsGPzOCcO5WHsjHYLHTVHeDeBGE2UJ9I+rMEHFKurAg==',
  bytes: 48_507_640,
} as const;

export interface WebClientPackagePin extends PinnedNpmPackage {
  /** The package's unpacked size. Used only for progress reporting. */
  bytes?: number;
}

export interface WebClientFetchProgress {
  step: 'fetch' | 'check' | 'unpack';
  /** Bytes unpacked so far. Stays 0 during the download, because npm reports no progress. */
  bytes: number;
  /** Total number of bytes to unpack, or 0 if unknown. */
  bytesTotal: number;
}

export interface FetchWebClientOptions {
  folder: string;
  signal?: AbortSignal;
  /** Time limit for the download, excluding unpacking. */
  deadlineMs?: number;
  onProgress?: (progress: WebClientFetchProgress) => void;
  /** Overrides the pinned package in tests. `pack` likewise replaces npm. */
  pin?: WebClientPackagePin;
  pack?: (pin: WebClientPackagePin, folder: string, signal: AbortSignal) => Promise<string>;
}

const DEADLINE_MS = 60_000;
const SHAPE: NpmPackageLayout = {
  kept: 'dist',
  // Files without which the client cannot load.
  needed: ['libs.bundled.js', 'analysis.bundled.js', 'base.css'],
  errors: webClientInstallErrors,
};

/** Returns the folder in which this installation caches the web client. */
export function getWebClientFolder(): string {
  return join(packageRoot(), '.cache', 'galaxy-client', WEB_CLIENT_PACKAGE.version);
}

/** Whether `folder` contains a complete web client. A downloaded one is also checked against its manifest. */
export async function hasWebClient(folder: string): Promise<boolean> {
  return (await findPackageProblem(folder, SHAPE)) === undefined;
}

/**
 * Checks a client folder that the operator configured, without modifying it.
 * @throws `client/incomplete`
 */
export async function assertWebClientComplete(folder: string): Promise<void> {
  const reason = await findPackageProblem(folder, SHAPE);
  if (reason !== undefined) throw webClientInstallErrors('incomplete', { folder, reason });
}

/**
 * Downloads the web client into `folder` if it is missing. Safe to call from several processes concurrently.
 * @throws `client/no-npm`, `client/not-fetched`, `client/too-slow`, `client/wrong-hash`, `client/unwritable`,
 * `tar/unsafe`
 */
export async function fetchWebClient(options: FetchWebClientOptions): Promise<{ version: string; fetched: boolean }> {
  const pin = options.pin ?? WEB_CLIENT_PACKAGE;
  const { folder, onProgress, signal } = options;
  if ((await findPackageProblem(folder, SHAPE, pin)) === undefined) return { version: pin.version, fetched: false };
  const bytesTotal = pin.bytes ?? 0;
  await withTemporarySiblingFolder(folder, webClientInstallErrors, async (work) => {
    onProgress?.({ step: 'fetch', bytes: 0, bytesTotal });
    const limitMs = options.deadlineMs ?? DEADLINE_MS;
    const archive = await withDownloadDeadline(limitMs, signal, webClientInstallErrors, (deadline) =>
      (options.pack ?? packWithNpm)(pin, work, deadline),
    );
    onProgress?.({ step: 'check', bytes: 0, bytesTotal });
    await checkIntegrity(archive, pin, webClientInstallErrors);
    const onBytes = (bytes: number) => onProgress?.({ step: 'unpack', bytes, bytesTotal });
    await installPackageArchive(archive, folder, work, pin, SHAPE, { signal, onBytes });
  });
  return { version: pin.version, fetched: true };
}

async function packWithNpm(pin: WebClientPackagePin, folder: string, signal: AbortSignal): Promise<string> {
  const [archive = ''] = await downloadNpmPackageArchives([pin], folder, signal, webClientInstallErrors);
  return archive;
}
