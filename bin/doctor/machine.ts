/** The checks of `doctor` that both programs have. They look at the machine and the data folder, and change nothing. */
import { execFile } from 'node:child_process';
import { accessSync, constants, lstatSync, readdirSync, statfsSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { type Clock, systemClock } from '../../protocol/runtime/clock.js';
import { askControl } from '../../protocol/runtime/control.js';
import { DataFolder, folderErrors } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { publicUrlMend } from '../../protocol/runtime/http/public-url.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { loadNodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import { type Finding, failed, failedBy, judgeClock, judgeDisk, ok, type Verdict, warning } from './findings.js';

/** By name; one that gives undefined does not apply here. */
export type Checks = Record<string, () => Verdict | undefined | Promise<Verdict | undefined>>;

const PROGRAM_MS = 10_000;

/** A check that throws has failed, and the others still run. */
export async function runChecks(checks: Checks): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const [check, look] of Object.entries(checks)) {
    const verdict = await Promise.resolve().then(look).catch(failedBy);
    if (verdict !== undefined) findings.push({ check, ...verdict });
  }
  return findings;
}

/** The process of a data folder. One that hangs, is starting or is older is a finding, and the other checks still run. */
export class Patient {
  readonly isRunning: boolean;
  /** Why a question got no answer. No further one is asked then. */
  failure: Verdict | undefined;

  constructor(
    private readonly folder: string,
    private readonly clock: Clock = systemClock,
  ) {
    this.isRunning = DataFolder.running(folder) !== undefined;
  }

  async ask<T>(command: string, args: Record<string, unknown> = {}): Promise<T | undefined> {
    if (!this.isRunning || this.failure !== undefined) return undefined;
    try {
      return (await askControl(this.folder, command, this.clock, args)) as T;
    } catch (error) {
      this.failure = failedBy(error);
      return undefined;
    }
  }
}

export function tryProgram(
  [program, ...args]: readonly [string, ...string[]],
  path = process.env.PATH,
): Promise<{ isThere: boolean; hasWorked: boolean; said: string }> {
  return new Promise((resolve) => {
    execFile(program, args, { timeout: PROGRAM_MS, env: { ...process.env, PATH: path } }, (error, stdout, stderr) =>
      resolve({ isThere: error?.code !== 'ENOENT', hasWorked: !error, said: (error ? stderr : stdout).trim() }),
    );
  });
}

export async function checkClock(folder: DataFolder, aheadMs: number | null): Promise<Verdict> {
  const { hasWorked, said } = await tryProgram(['timedatectl', 'show', '--property=NTPSynchronized', '--value']);
  return judgeClock({
    now: systemClock.now(),
    folderMadeAt: Date.parse(folder.info.createdAt),
    aheadMs,
    isSynchronised: hasWorked ? said === 'yes' : null,
  });
}

export function checkDisk(folder: string, minFreeBytes: number): Verdict {
  accessSync(folder, constants.W_OK);
  const { bsize, blocks, bavail, files, ffree } = statfsSync(folder);
  const sizes = { freeBytes: bavail * bsize, totalBytes: blocks * bsize, freeFiles: files > 0 ? ffree : null };
  return judgeDisk({ folder, minFreeBytes, ...sizes });
}

/** Somebody else's files in it are what keeps a service from starting. The store is read only while nobody writes it. */
export async function checkFolder(folder: DataFolder, isRunning: boolean): Promise<Verdict> {
  const { uid } = statSync(folder.path);
  const store = folder.file('store');
  const within = (path: string) => readdirSync(path).map((name) => join(path, name));
  const paths = [...within(folder.path), ...(statSync(store, { throwIfNoEntry: false }) ? within(store) : [])];
  const foreign = paths.find(
    (path) => !path.endsWith('lost+found') && (lstatSync(path, { throwIfNoEntry: false })?.uid ?? uid) !== uid,
  );
  if (foreign !== undefined) {
    return failed(
      `${foreign} belongs to another user than the folder.`,
      `chown -R --reference=${folder.path} ${folder.path}`,
    );
  }
  if (isRunning) return ok(`${folder.path} is in use.`);
  const { refuseDamaged } = await import('../../protocol/runtime/store/store.js');
  refuseDamaged(store, { mustExist: folder.info.boot > 0, tables: false });
  return ok(`${folder.path} can be opened.`);
}

export async function checkKey(folder: DataFolder): Promise<Verdict> {
  const file = folder.file(KEY_FILES[folder.info.kind]);
  const { peerId } = await loadNodeKey(file);
  if (peerId !== folder.info.peerId) {
    throw folderErrors('other-owner', { folder: folder.path, found: folder.info.peerId, peer: peerId });
  }
  if ((statSync(file).mode & 0o077) !== 0) return warning(`Other users may read ${file}.`, `chmod 600 ${file}`);
  return ok(`It is that of ${peerId}.`);
}

/**
 * Tries an https address at this moment, as a browser would: the coordinator's check of a node may be five minutes old,
 * and nobody checks the coordinator. A failure is only a warning, because some networks do not let a machine reach its own name.
 */
export async function checkCertificate(url: string): Promise<Verdict | undefined> {
  if (!url.startsWith('https:')) return undefined;
  try {
    const health = `${url.replace(/\/$/, '')}/healthz`;
    const { status } = await within(systemClock, PROGRAM_MS, undefined, (signal) =>
      fetch(health, { method: 'HEAD', redirect: 'manual', signal }),
    );
    if (status < 500) return ok(`${url} answers, and this machine trusts its certificate.`);
    return warning(
      `${url} answers with status ${status}.`,
      'Check that the proxy passes requests on to the option listen.',
    );
  } catch (error) {
    const reason = describeError(error instanceof TypeError && error.cause ? error.cause : error);
    return warning(`This machine cannot use ${url}: ${reason}.`, publicUrlMend(reason));
  }
}

const TCP_ADDRESS = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)/;

/** `listens` has, for the name of each option, its HOST:PORT, its multiaddrs, or null when it is off. */
export async function checkPorts(listens: Record<string, string | readonly string[] | null>): Promise<Verdict> {
  const free: string[] = [];
  for (const [option, value] of Object.entries(listens)) {
    for (const address of typeof value === 'string' ? [value] : (value ?? [])) {
      const [, host, port] = TCP_ADDRESS.exec(address) ?? [];
      const code = await tryToListen(host === undefined ? splitHostPort(address) : { host, port: Number(port) });
      if (code === 'EADDRINUSE') {
        return failed(`${address} is used by another program.`, `Stop that program, or change the option ${option}.`);
      }
      if (code !== undefined) {
        return failed(`This user cannot listen on ${address} (${code}).`, `Change the option ${option}.`);
      }
      free.push(address);
    }
  }
  return ok(`Free: ${free.join(', ')}.`);
}

/** Gives the system's code for why not. */
function tryToListen(at: { host: string; port: number }): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen(at, () => server.close(() => resolve(undefined)));
  });
}
