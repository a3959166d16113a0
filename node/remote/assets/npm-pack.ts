/**
 * Downloads package archives with `npm pack`, so that the user's registry, proxy and credentials apply. Runs no package
 * scripts and fetches no dependencies. Errors are created by the caller's error factory.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import { z } from 'zod';
import type { DomainError, ErrorData } from '../../../protocol/runtime/errors.js';
import { buildProxyVariables, redactUrlCredentials } from '../../../protocol/runtime/outgoing/child-environment.js';

/** Error codes for pinned packages. Each kind of package defines its own messages for them. */
export type NpmPackageErrorCode = 'no-npm' | 'not-fetched' | 'too-slow' | 'wrong-hash' | 'incomplete' | 'unwritable';

export type NpmPackageErrorFactory = (
  name: NpmPackageErrorCode,
  data?: ErrorData,
  options?: { cause?: unknown },
) => DomainError;

export interface NpmPackageSpec {
  name: string;
  version: string;
}

const NPM_OUTPUT_BYTES_MAX = 2 ** 20;
/** npm error codes that indicate a local file system problem. All others are treated as download failures. */
const DISK_CODES = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT', 'ENOENT', 'ENOTDIR', 'EIO']);

const packOutput = z.array(z.object({ filename: z.string().min(1).max(255) }));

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
  const output = await run(command, script ? [script, ...args] : args, folder, signal, errors);
  const parsed = packOutput.length(wanted.length).safeParse(parseJson(output));
  if (!parsed.success) throw errors('not-fetched', { reason: 'npm did not report which file it wrote' });
  return parsed.data.map(({ filename }) => join(folder, basename(filename)));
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

function run(
  command: string,
  args: string[],
  cwd: string,
  signal: AbortSignal,
  errors: NpmPackageErrorFactory,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, ...buildProxyVariables(process.env, { withCredentials: true }) };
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
    child.on('close', (code) => {
      if (code === 0) resolve(out());
      else reject(npmError(out(), err(), code, cwd, errors));
    });
  });
}

/** Builds an error from npm's output: JSON on stdout, or else an error line on stderr. */
function npmError(
  out: string,
  err: string,
  status: number | null,
  folder: string,
  errors: NpmPackageErrorFactory,
): Error {
  const errorSchema = z.object({ error: z.object({ summary: z.string().optional(), code: z.string().optional() }) });
  const parsed = errorSchema.safeParse(parseJson(out));
  const { summary, code } = parsed.success ? parsed.data.error : {};
  const line = err.split('\n').find((candidate) => /npm (ERR!|error)/.test(candidate));
  const text =
    summary?.split('\n')[0] || code || line?.replace(/^npm (ERR!|error)\s*/, '') || `npm exited with status ${status}`;
  const reason = redactUrlCredentials(text).replace(/\.+$/, '');
  if (code !== undefined && DISK_CODES.has(code)) {
    return errors('unwritable', { folder, reason: `npm reported ${code}: ${reason}` });
  }
  return errors('not-fetched', { reason, code });
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}
