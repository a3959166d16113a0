/**
 * Downloads package archives with `npm pack`, so that the user's registry, proxy and credentials apply. Runs no package
 * scripts and fetches no dependencies. Errors are created by the caller's error factory.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join, resolve as resolvePath } from 'node:path';
import { z } from 'zod';
import { buildProxyVariables, redactUrlCredentials } from '../../../protocol/runtime/outgoing/child-environment.js';
import { CONNECTION_ATTEMPT_MS } from '../../../protocol/runtime/outgoing/connection-attempts.js';
import type { PackageErrorFactory } from './pinned-package.js';

export type NpmPackageErrorFactory = PackageErrorFactory<'no-npm'>;

export interface NpmPackageSpec {
  name: string;
  version: string;
}

/** A script that npm loads first. A flag would do the same, but npm may run on a Node.js that rejects it. */
const PRELOAD_FILE = 'connection-attempts.cjs';
const PRELOAD_SCRIPT = `require('net').setDefaultAutoSelectFamilyAttemptTimeout?.(${CONNECTION_ATTEMPT_MS});`;
const NPM_OUTPUT_BYTES_MAX = 2 ** 20;
/** npm error codes that indicate a local file system problem. */
const DISK_CODES = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT', 'ENOENT', 'ENOTDIR', 'EIO']);

const NETWORK_REMEDY = 'Check that this machine can reach the npm registry (HTTPS_PROXY, npm_config_registry).';
/** The remedy for each kind of npm error code. The first match applies. */
const REMEDIES: [codes: RegExp, remedy: string][] = [
  [
    /^(ENOTFOUND|EAI_\w+|ECONN\w+|E\w*TIMEOUT|ETIMEDOUT|E(HOST|NET)UNREACH|EPIPE|ERR_SOCKET_\w+|FETCH_ERROR)$/,
    NETWORK_REMEDY,
  ],
  [
    /CERT|^UNABLE_TO_VERIFY_/,
    'npm does not trust the certificate of the registry or proxy. Name its authority in NODE_EXTRA_CA_CERTS.',
  ],
  [/^(E40[137]|ENEEDAUTH)$/, 'The registry or proxy denied access. Check the credentials in .npmrc or HTTPS_PROXY.'],
  [
    /^(E404|ETARGET|ENOVERSIONS)$/,
    'The registry does not offer this version. Ask its operator to add it, or set npm_config_registry to another.',
  ],
  [/^E(429|5\d\d)$/, 'The registry or proxy is busy or out of order. Try again later.'],
  [/^EINTEGRITY$/, 'The archive arrived damaged. Check whether a mirror or proxy modifies packages.'],
  [/^(ENOTCACHED|EALLOW\w+)$/, 'A setting of npm forbids this download. Check `npm config list`.'],
];

/**
 * Downloads the packages' archives into `folder` with one npm call, and returns their paths in the order of `wanted`.
 */
export async function downloadNpmPackageArchives(
  wanted: readonly NpmPackageSpec[],
  folder: string,
  signal: AbortSignal,
  errors: NpmPackageErrorFactory,
): Promise<string[]> {
  const names = wanted.map(({ name, version }) => `${name}@${version}`);
  const args = ['pack', ...names, '--fetch-retries=0', '--json', '--ignore-scripts', '--silent'];
  args.push('--no-update-notifier', ...(await cacheFor(folder)));
  // An outer npm command passes its own flags on through the environment.
  args.push('--pack-destination=.', '--dry-run=false');
  // When running under `npm ci`, use that same npm installation.
  const within = process.env.npm_execpath;
  const script = within?.endsWith('.js') ? within : undefined;
  const command = script ? process.execPath : 'npm';
  const remedy = `To see npm's full output, run \`npm pack ${names.join(' ')}\`.`;
  const preload = resolvePath(folder, PRELOAD_FILE);
  await writeFile(preload, PRELOAD_SCRIPT).catch((cause: Error) => {
    throw errors('unwritable', { folder, reason: cause.message }, { cause });
  });
  const running = run(command, script ? [script, ...args] : args, { cwd: folder, preload }, signal, errors);
  const result = await running.finally(() => rm(preload, { force: true }));
  if (result.ending !== undefined) throw npmError(result, { folder, remedy }, errors);
  // npm's report changes its shape between major versions, but the archives' names do not.
  const archives = wanted.map(({ name, version }) => `${name.replace(/^@/, '').replace('/', '-')}-${version}.tgz`);
  const written = await readdir(folder);
  const missing = archives.find((archive) => !written.includes(archive));
  if (missing !== undefined)
    throw errors('not-fetched', { reason: `npm reported success, but did not write ${missing}`, remedy });
  return archives.map((archive) => join(folder, archive));
}

/**
 * Returns arguments for a temporary npm cache in `folder` if the usual one is not writable, as is common for service
 * users. Without a writable cache, npm fails or hangs.
 */
async function cacheFor(folder: string): Promise<string[]> {
  try {
    const usual = join(process.env.npm_config_cache ?? join(homedir(), '.npm'), '_cacache', 'tmp');
    await mkdir(usual, { recursive: true });
    await rm(await mkdtemp(join(usual, 'galaxy-')), { recursive: true });
    return [];
  } catch {
    return ['--cache', join(folder, 'npm-cache')];
  }
}

interface NpmResult {
  out: string;
  err: string;
  /** How npm ended, unless it succeeded. */
  ending: string | undefined;
}

function run(
  command: string,
  args: string[],
  { cwd, preload }: { cwd: string; preload: string },
  signal: AbortSignal,
  errors: NpmPackageErrorFactory,
): Promise<NpmResult> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, ...buildProxyVariables(process.env, { withCredentials: true }) };
    env.NODE_OPTIONS = `${env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(preload)}`.trim();
    const child = spawn(command, args, { cwd, env, signal, killSignal: 'SIGKILL', stdio: ['ignore', 'pipe', 'pipe'] });
    const capture = (stream: NodeJS.ReadableStream) => {
      let text = '';
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        if (text.length < NPM_OUTPUT_BYTES_MAX) text += chunk;
      });
      return () => text;
    };
    const out = capture(child.stdout);
    const err = capture(child.stderr);
    child.on('error', (cause) => {
      if (signal.aborted) reject(signal.reason);
      else reject(errors('no-npm', { reason: cause.message }, { cause }));
    });
    child.on('close', (code, killedBy) => {
      const ending = killedBy ? `npm was killed by ${killedBy}` : `npm exited with status ${code}`;
      resolve({ out: out(), err: err(), ending: code === 0 ? undefined : ending });
    });
  });
}

/** Builds an error from npm's output: JSON on stdout, or else an error line on stderr. */
function npmError(
  { out, err, ending }: NpmResult,
  { folder, remedy }: { folder: string; remedy: string },
  errors: NpmPackageErrorFactory,
): Error {
  const errorSchema = z.object({ error: z.object({ summary: z.string().optional(), code: z.string().optional() }) });
  const parsed = errorSchema.safeParse(parseJson(out));
  const { summary, code } = parsed.success ? parsed.data.error : {};
  // An npm that cannot start, for example on a Node.js that it does not support, prints a stack trace instead.
  const line = /^npm (?:ERR!|error)\s*(.+)|^(\w*Error\b.*)/im.exec(err)?.slice(1).join('');
  const text = summary?.split('\n')[0] || code || (line ? `${ending}: ${line}` : `${ending}`);
  const reason = redactUrlCredentials(text).replace(/\.+$/, '');
  // A firewall rejects a connection with the same codes as a file system denies access.
  if (/\bconnect E[A-Z]+\b/.test(text)) return errors('not-fetched', { reason, code, remedy: NETWORK_REMEDY });
  if (code !== undefined && DISK_CODES.has(code)) {
    return errors('unwritable', { folder, reason: `npm reported ${code}: ${reason}` });
  }
  const known = REMEDIES.find(([codes]) => codes.test(code ?? ''))?.[1];
  return errors('not-fetched', { reason, code, remedy: known ?? remedy });
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}
