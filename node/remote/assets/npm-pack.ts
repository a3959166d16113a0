/**
 * Packages as archives, packed by npm: so that the user's own registry, proxy and credentials count. Nothing of a package
 * is run, and none of what it depends on is fetched. What went wrong is told in the words of whoever needs the package.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import { z } from 'zod';
import type { DomainError, ErrorData } from '../../../protocol/runtime/errors.js';

/** What can go wrong with a pinned package; each kind of package has its own sentences for these. */
export type PackageProblem = 'no-npm' | 'not-fetched' | 'too-slow' | 'wrong-hash' | 'incomplete' | 'unwritable';

export type PackageErrors = (name: PackageProblem, data?: ErrorData, options?: { cause?: unknown }) => DomainError;

export interface PackageName {
  name: string;
  version: string;
}

const NPM_OUTPUT_BYTES_MAX = 2 ** 20;
/** npm's codes for what it could not read or write here; everything else is between it and the registry. */
const DISK_CODES = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT', 'ENOENT', 'ENOTDIR', 'EIO']);

const packOutput = z.array(z.object({ filename: z.string().min(1).max(255) }));

/** The archives that npm would install, as files in `folder`, in the order of `wanted`: one run of npm for all. */
export async function npmPack(
  wanted: readonly PackageName[],
  folder: string,
  signal: AbortSignal,
  errors: PackageErrors,
): Promise<string[]> {
  const names = wanted.map(({ name, version }) => `${name}@${version}`);
  const args = ['pack', ...names, '--fetch-retries=0', '--json', '--ignore-scripts', '--silent'];
  args.push('--no-update-notifier', ...(await cacheFor(folder)));
  // Under `npm ci` the same npm is used again, wherever it is installed.
  const within = process.env.npm_execpath;
  const script = within?.endsWith('.js') ? within : undefined;
  const command = script ? process.execPath : 'npm';
  const output = await run(command, script ? [script, ...args] : args, folder, signal, errors);
  const parsed = packOutput.length(wanted.length).safeParse(parseJson(output));
  if (!parsed.success) throw errors('not-fetched', { reason: 'npm did not say which file it wrote' });
  return parsed.data.map(({ filename }) => join(folder, basename(filename)));
}

/**
 * npm does nothing without a cache that it can write, and may wait for ever for one. A service has often no home of its
 * own; then the cache is beside the archive, and goes with it.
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
  errors: PackageErrors,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { cwd, signal, killSignal: 'SIGKILL', stdio: ['ignore', 'pipe', 'pipe'] });
    const take = (stream: NodeJS.ReadableStream) => {
      let text = '';
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        if (text.length < NPM_OUTPUT_BYTES_MAX) text += chunk;
      });
      return () => text;
    };
    const out = take(child.stdout);
    const err = take(child.stderr);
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

/** npm says why in JSON on stdout, or in lines on stderr. */
function npmError(out: string, err: string, status: number | null, folder: string, errors: PackageErrors): Error {
  const said = z.object({ error: z.object({ summary: z.string().optional(), code: z.string().optional() }) });
  const parsed = said.safeParse(parseJson(out));
  const { summary, code } = parsed.success ? parsed.data.error : {};
  const line = err.split('\n').find((candidate) => /npm (ERR!|error)/.test(candidate));
  const text =
    summary?.split('\n')[0] || code || line?.replace(/^npm (ERR!|error)\s*/, '') || `npm ended with ${status}`;
  const reason = text.replace(/\.+$/, '');
  if (code !== undefined && DISK_CODES.has(code)) {
    return errors('unwritable', { folder, reason: `npm says ${code}: ${reason}` });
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
