/** Read-only `doctor` checks of the machine and the data folder, shared by both programs. */
import { execFile } from 'node:child_process';
import { accessSync, constants, lstatSync, readdirSync, statfsSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { type Clock, systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { DataFolder, dataFolderErrors } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import { outgoingFetch } from '../../protocol/runtime/outgoing/client.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { loadNodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import {
  assessClock,
  assessDiskSpace,
  createDoctorFailure,
  createDoctorOkResult,
  createDoctorWarning,
  type DoctorCheckResult,
  type DoctorFinding,
  errorToCheckResult,
} from './findings.js';

/** Checks by name. A check returns undefined if it does not apply. */
export type DoctorChecks = Record<string, () => DoctorCheckResult | undefined | Promise<DoctorCheckResult | undefined>>;

const PROGRAM_MS = 10_000;

/** Runs the checks in order. A check that throws is recorded as failed, and the others still run. */
export async function runDoctorChecks(checks: DoctorChecks): Promise<DoctorFinding[]> {
  const findings: DoctorFinding[] = [];
  for (const [check, run] of Object.entries(checks)) {
    const result = await Promise.resolve().then(run).catch(errorToCheckResult);
    if (result !== undefined) findings.push({ check, ...result });
  }
  return findings;
}

/**
 * Queries the server that runs on a data folder. If it hangs, is still starting or is too old, the error becomes a
 * finding and the other checks still run.
 */
export class DoctorServerProbe {
  readonly isRunning: boolean;
  /** The `doctor` finding for the first failed query to the server. Once it is set, no further queries are sent. */
  failure: DoctorCheckResult | undefined;

  constructor(
    private readonly folder: string,
    private readonly clock: Clock = systemClock,
  ) {
    this.isRunning = DataFolder.running(folder) !== undefined;
  }

  async ask<T>(command: string, args: Record<string, unknown> = {}): Promise<T | undefined> {
    if (!this.isRunning || this.failure !== undefined) return undefined;
    try {
      return (await sendControlCommandWithTimeout(this.folder, command, this.clock, args)) as T;
    } catch (error) {
      this.failure = errorToCheckResult(error);
      return undefined;
    }
  }
}

export function tryRunProgramOnSearchPath(
  [program, ...args]: readonly [string, ...string[]],
  path = process.env.PATH,
): Promise<{ isThere: boolean; hasWorked: boolean; said: string }> {
  return new Promise((resolve) => {
    execFile(program, args, { timeout: PROGRAM_MS, env: { ...process.env, PATH: path } }, (error, stdout, stderr) =>
      resolve({ isThere: error?.code !== 'ENOENT', hasWorked: !error, said: (error ? stderr : stdout).trim() }),
    );
  });
}

export async function checkClock(folder: DataFolder, aheadMs: number | null): Promise<DoctorCheckResult> {
  const { hasWorked, said } = await tryRunProgramOnSearchPath([
    'timedatectl',
    'show',
    '--property=NTPSynchronized',
    '--value',
  ]);
  return assessClock({
    now: systemClock.now(),
    folderMadeAt: Date.parse(folder.info.createdAt),
    aheadMs,
    isSynchronised: hasWorked ? said === 'yes' : null,
  });
}

export function checkDisk(folder: string, minFreeBytes: number, hint?: string): DoctorCheckResult {
  accessSync(folder, constants.W_OK);
  const { bsize, blocks, bavail, files, ffree } = statfsSync(folder);
  const sizes = { freeBytes: bavail * bsize, totalBytes: blocks * bsize, freeFiles: files > 0 ? ffree : null };
  return assessDiskSpace({ folder, minFreeBytes, ...sizes }, hint);
}

/**
 * Checks that all files belong to the data folder's owner, since other owners prevent a service from starting. Also
 * checks the store for damage if the server is stopped.
 */
export async function checkDataFolderHealth(folder: DataFolder, isRunning: boolean): Promise<DoctorCheckResult> {
  const { uid } = statSync(folder.path);
  const store = folder.file('store');
  const within = (path: string) => readdirSync(path).map((name) => join(path, name));
  const paths = [...within(folder.path), ...(statSync(store, { throwIfNoEntry: false }) ? within(store) : [])];
  const foreign = paths.find(
    (path) => !path.endsWith('lost+found') && (lstatSync(path, { throwIfNoEntry: false })?.uid ?? uid) !== uid,
  );
  if (foreign !== undefined) {
    // A blob with several links is also a file of the Galaxy server that was imported in place.
    const adopted = `-path '*/blobs/*' -type f -links +1`;
    return createDoctorFailure(
      `${foreign} has a different owner than the data folder.`,
      `find ${folder.path}/ ${adopted} -o -exec chown -h --reference=${folder.path} {} +`,
    );
  }
  if (isRunning) return createDoctorOkResult(`The data folder ${folder.path} is in use by the running server.`);
  const { assertStoreIntact } = await import('../../protocol/runtime/store/store.js');
  assertStoreIntact(store, { mustExist: folder.info.boot > 0, tables: false });
  return createDoctorOkResult(`${folder.path} can be opened.`);
}

export async function checkIdentityKey(folder: DataFolder): Promise<DoctorCheckResult> {
  const file = folder.file(KEY_FILES[folder.info.kind]);
  const { peerId } = await loadNodeKey(file);
  if (peerId !== folder.info.peerId) {
    throw dataFolderErrors('other-owner', { folder: folder.path, found: folder.info.peerId, peer: peerId });
  }
  if ((statSync(file).mode & 0o077) !== 0)
    return createDoctorWarning(`Other users can read ${file}.`, `chmod 600 ${file}`);
  return createDoctorOkResult(`The key matches this folder's PeerId, ${peerId}.`);
}

/**
 * Requests an HTTPS URL to verify its certificate now: the coordinator's check of a node may be five minutes old, and
 * nothing checks the coordinator. A failure is only a warning, because on some networks a machine cannot reach its own
 * name.
 */
export async function checkCertificate(url: string): Promise<DoctorCheckResult | undefined> {
  if (!url.startsWith('https:')) return undefined;
  try {
    const health = `${url.replace(/\/$/, '')}/healthz`;
    const { status } = await runWithTimeout(systemClock, PROGRAM_MS, undefined, (signal) =>
      outgoingFetch(health, { method: 'HEAD', redirect: 'manual', signal }),
    );
    if (status < 500) return createDoctorOkResult(`${url} responds, and this machine trusts its certificate.`);
    return createDoctorWarning(
      `${url} responds with status ${status}.`,
      'Check that the proxy forwards requests to the address in the listen option.',
    );
  } catch (error) {
    const reason = describeError(error instanceof TypeError && error.cause ? error.cause : error);
    return createDoctorWarning(`This machine cannot use ${url}: ${reason}.`, getRejectedPublicUrlHint(reason));
  }
}

const TCP_ADDRESS = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)/;

/**
 * Checks that the listen addresses are free. `listens` maps each option name to HOST:PORT, multiaddrs, or null if
 * disabled.
 */
export async function checkPorts(
  listens: Record<string, string | readonly string[] | null>,
): Promise<DoctorCheckResult> {
  const free: string[] = [];
  for (const [option, value] of Object.entries(listens)) {
    for (const address of typeof value === 'string' ? [value] : (value ?? [])) {
      const [, host, port] = TCP_ADDRESS.exec(address) ?? [];
      const code = await tryToListen(host === undefined ? splitHostPort(address) : { host, port: Number(port) });
      if (code === 'EADDRINUSE') {
        return createDoctorFailure(
          `${address} is used by another program.`,
          `Stop that program, or change the option ${option}.`,
        );
      }
      if (code !== undefined) {
        return createDoctorFailure(`This user cannot listen on ${address} (${code}).`, `Change the option ${option}.`);
      }
      free.push(address);
    }
  }
  return createDoctorOkResult(`These addresses are free: ${free.join(', ')}.`);
}

/** Binds an address briefly. Returns the system's error code, or undefined on success. */
function tryToListen(at: { host: string; port: number }): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen(at, () => server.close(() => resolve(undefined)));
  });
}
