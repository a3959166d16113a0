/** Runs a real PostgreSQL server that listens on a socket in its own folder. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { chown, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../../bin/demo/waits.js';

/** Debian keeps the server's programs out of PATH. */
const DEBIAN_FOLDER = '/usr/lib/postgresql';
/** PostgreSQL refuses to run as root. */
const NOBODY = 65534;

function findPrograms(): string | undefined {
  const versions = existsSync(DEBIAN_FOLDER) ? readdirSync(DEBIAN_FOLDER) : [];
  return [
    ...(process.env.PATH ?? '').split(delimiter),
    ...versions.map((name) => join(DEBIAN_FOLDER, name, 'bin')),
  ].find((folder) => existsSync(join(folder, 'initdb')));
}

/** For `it.skipIf`. With CI=true, a test fails without PostgreSQL instead. */
export const skipsPostgres = findPrograms() === undefined && process.env.CI !== 'true';

export interface RunningPostgres {
  /** The folder of the socket. The user `galaxy` owns the database `postgres`, and needs no password. */
  host: string;
  /** The folder with `pg_hba.conf`. */
  dataFolder: string;
  stop(): Promise<void>;
}

/** With `port`, it also listens on 127.0.0.1. */
export async function startPostgres(port?: number): Promise<RunningPostgres> {
  const programs = findPrograms();
  if (programs === undefined) throw new Error('PostgreSQL is not installed');
  const host = await mkdtemp(join(tmpdir(), 'galaxy-postgres-'));
  const dataFolder = join(host, 'data');
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
  if (user !== undefined) await chown(host, user.uid, user.gid);
  const options = { ...user, cwd: host, env: {} };
  const flags = ['-D', dataFolder, '-U', 'galaxy', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'];
  await promisify(execFile)(join(programs, 'initdb'), flags, { ...options, timeout: 120_000 });
  // The zone and the date style are unusual, so that a reader that depends on them fails.
  const settings = ['listen_addresses=', 'fsync=off', 'timezone=Pacific/Chatham', 'datestyle=German'];
  if (port !== undefined) settings.push('listen_addresses=127.0.0.1', `port=${port}`);
  const child = spawn(
    join(programs, 'postgres'),
    ['-D', dataFolder, '-k', host, ...settings.map((one) => `--${one}`)],
    {
      ...options,
      stdio: ['ignore', 'ignore', 'pipe'],
    },
  );
  let output = '';
  child.stderr.on('data', (part) => {
    output = (output + part).slice(-10_000);
  });
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const stop = async () => {
    child.kill('SIGQUIT');
    await closed;
    await rm(host, { recursive: true, force: true });
  };
  try {
    await eventually('PostgreSQL serves', 60_000, async () => output.includes('ready to accept connections'));
  } catch (cause) {
    await stop();
    throw new Error(output, { cause });
  }
  return { host, dataFolder, stop };
}
