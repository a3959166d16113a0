/**
 * The Galaxy web client: an asset of a pinned version and hash, fetched once and served as it is. It is packed by npm
 * (so that the user's own registry, proxy and credentials count), checked against the pin, and unpacked without running
 * anything of it. Rejected: a dependency on the package, whose own dependencies unpack to 900 MB and are not needed.
 */
import { join } from 'node:path';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { npmPack } from './npm-pack.js';
import {
  checkIntegrity,
  lacking,
  type PackagePin,
  type PackageShape,
  placePackage,
  timed,
  withWorkFolder,
} from './pinned-package.js';

export const clientErrors = defineErrors('client', {
  'no-npm': {
    kind: 'unavailable',
    say: 'The Galaxy web client cannot be fetched: npm could not be run ({reason}).',
    mend: 'Install npm, or unpack the client yourself and name its folder with the option client.folder.',
  },
  'not-fetched': {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be fetched: {reason}.',
    mend: 'Check that this machine reaches the npm registry (HTTPS_PROXY, npm_config_registry). The API works meanwhile; `start` tries again.',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The Galaxy web client was not fetched within {seconds} s.',
    mend: 'Check the connection to the npm registry. The API works meanwhile; `start` tries again.',
  },
  'wrong-hash': {
    kind: 'untrusted',
    say: 'What was fetched is not the Galaxy web client {version} that this program pins (its hash is {found}).',
    mend: 'Nothing of it was kept. Check which registry npm uses: something between here and there changes packages.',
  },
  incomplete: {
    kind: 'corrupt',
    say: 'The folder {folder} does not hold a whole Galaxy web client: {reason}.',
    mend: 'Set the option client.folder to the unpacked @galaxyproject/galaxy-client (the folder that contains dist/), or to null.',
  },
  unwritable: {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be stored in {folder}: {reason}.',
    mend: 'Check the folder’s permissions and the space on its disk, or set the option client.folder.',
  },
});

export const CLIENT_ASSET = {
  name: '@galaxyproject/galaxy-client',
  version: '25.1.2',
  integrity: 'sha512-CoBG0kPqtBZElIe4EWkpYef1TpTP8lCsP1CPw9hvuf6WsGPzOCcO5WHsjHYLHTVHeDeBGE2UJ9I+rMEHFKurAg==',
  bytes: 48_507_640,
} as const;

export interface ClientPin extends PackagePin {
  /** What it unpacks to, so that progress knows its end; nothing is checked by it. */
  bytes?: number;
}

export interface ClientProgress {
  step: 'fetch' | 'check' | 'unpack';
  /** Bytes unpacked so far; 0 before. npm does not say how far it is. */
  bytes: number;
  /** All that there is to unpack; 0 when that is not known. */
  bytesTotal: number;
}

export interface FetchClientOptions {
  folder: string;
  signal?: AbortSignal;
  /** For fetching alone. */
  deadlineMs?: number;
  onProgress?: (progress: ClientProgress) => void;
  /** For tests: another pin, and another way to get the archive than npm. */
  pin?: ClientPin;
  pack?: (pin: ClientPin, folder: string, signal: AbortSignal) => Promise<string>;
}

const DEADLINE_MS = 60_000;
const SHAPE: PackageShape = {
  kept: 'dist',
  // Without these there is no page.
  needed: ['libs.bundled.js', 'analysis.bundled.js', 'base.css'],
  errors: clientErrors,
};

/** Where this installation keeps its own copy. */
export function clientFolder(): string {
  return join(packageRoot(), '.cache', 'galaxy-client', CLIENT_ASSET.version);
}

/** Whether `folder` holds a whole client, fetched by us (checked against what was written) or put there by hand. */
export async function hasClient(folder: string): Promise<boolean> {
  return (await lacking(folder, SHAPE)) === undefined;
}

/** Errors: `client/incomplete`. For a folder that the operator named: it is used as it is, never written. */
export async function requireClient(folder: string): Promise<void> {
  const reason = await lacking(folder, SHAPE);
  if (reason !== undefined) throw clientErrors('incomplete', { folder, reason });
}

/**
 * Fetches the client into `folder` unless it is there. Safe to call from several processes at once.
 * Errors: `client/no-npm`, `client/not-fetched`, `client/too-slow`, `client/wrong-hash`, `client/unwritable`, `tar/unsafe`.
 */
export async function fetchClient(options: FetchClientOptions): Promise<{ version: string; fetched: boolean }> {
  const pin = options.pin ?? CLIENT_ASSET;
  const { folder, onProgress, signal } = options;
  if ((await lacking(folder, SHAPE, pin)) === undefined) return { version: pin.version, fetched: false };
  const bytesTotal = pin.bytes ?? 0;
  await withWorkFolder(folder, clientErrors, async (work) => {
    onProgress?.({ step: 'fetch', bytes: 0, bytesTotal });
    const limitMs = options.deadlineMs ?? DEADLINE_MS;
    const archive = await timed(limitMs, signal, clientErrors, (ends) => (options.pack ?? packed)(pin, work, ends));
    onProgress?.({ step: 'check', bytes: 0, bytesTotal });
    await checkIntegrity(archive, pin, clientErrors);
    const onBytes = (bytes: number) => onProgress?.({ step: 'unpack', bytes, bytesTotal });
    await placePackage(archive, folder, work, pin, SHAPE, { signal, onBytes });
  });
  return { version: pin.version, fetched: true };
}

async function packed(pin: ClientPin, folder: string, signal: AbortSignal): Promise<string> {
  const [archive = ''] = await npmPack([pin], folder, signal, clientErrors);
  return archive;
}
