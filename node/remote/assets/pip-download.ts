/**
 * Downloads the web client's wheel with the user's own pip, so that its index, proxy and credentials apply. Nothing is
 * installed or run. Errors never quote pip, because any part of a mirror's address can be a secret.
 */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  buildCertificateVariables,
  buildProxyVariables,
  readCertificateBundle,
} from '../../../protocol/runtime/outgoing/child-environment.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { webClientInstallErrors } from './client-errors.js';

export interface PinnedWheel {
  name: string;
  version: string;
  /** The wheel's SHA-256 in hexadecimal, as package indexes show it. */
  wheelSha256: string;
}

interface PipContext {
  environment: EnvironmentVariables;
  signal: AbortSignal;
  /** The working folder. `python -m` imports modules from it, so it must not have foreign files. */
  folder: string;
}

/** Some systems keep an old `python3` for themselves, and install newer ones only under their versions. */
const VERSIONED_PYTHONS = [15, 14, 13, 12, 11, 10, 9].map((minor) => `python3.${minor}`);
const asPip = (python: string) => [python, '-m', 'pip'];
const PIP_COMMANDS = [asPip('python3'), ['pip3'], asPip('python'), ['pip'], ...VERSIONED_PYTHONS.map(asPip)];
/** An older pip compares a wheel's required Python with its own, whatever `--python-version` says. */
const PIP_MAJOR_MIN = 20;
/** The wheel requires a recent Python, although its static files need none. */
const WHEEL_FLAGS = ['--no-deps', '--only-binary', ':all:', '--python-version', '3.12'];
const OUTPUT_BYTES_MAX = 32 * 2 ** 20;

/** The causes that pip's output can show. The first match applies, because pip ends most of them with the last. */
const FAILURES: [output: RegExp, reason: string, remedy: string][] = [
  [
    /CERTIFICATE_VERIFY_FAILED|suitable TLS CA certificate/,
    'pip does not trust the certificate of the package index or proxy',
    'Name its authority in NODE_EXTRA_CA_CERTS or PIP_CERT.',
  ],
  [
    /\b40[137] Client Error|HTTP error 40[137]|Tunnel connection failed: 40[137]/,
    'the package index or proxy denied access',
    'Check the credentials in pip.conf, PIP_INDEX_URL or HTTPS_PROXY.',
  ],
  [
    /\b(429 Client|5\d\d Server) Error|too many 5\d\d error|HTTP error (429|5\d\d)/,
    'the package index or proxy is busy or out of order',
    'Try again later.',
  ],
  [
    /connection broken by|connection error|ConnectionError|ProxyError|TimeoutError|incomplete-download/i,
    'pip cannot reach its package index',
    'Check the connection, and HTTPS_PROXY or PIP_INDEX_URL.',
  ],
  [
    /No matching distribution/,
    'pip’s package index does not offer this version',
    'Ask its operator to add it, or set PIP_INDEX_URL to another index.',
  ],
];

export function getWheelName({ name, version }: PinnedWheel): string {
  return `${name.replaceAll('-', '_')}-${version}-py3-none-any.whl`;
}

/**
 * Returns the first command that runs a suitable pip.
 * @throws `client/no-pip`
 */
export async function findPip(pin: PinnedWheel, context: PipContext): Promise<string[]> {
  let reason = 'pip is not installed';
  for (const command of PIP_COMMANDS) {
    const { output, ending } = await run([...command, '--version'], context);
    const major = /^pip (\d+)\./m.exec(output)?.[1];
    if (ending !== undefined || major === undefined) continue;
    if (Number(major) >= PIP_MAJOR_MIN) return command;
    reason = `pip ${major} is too old, as version ${PIP_MAJOR_MIN} or later is needed`;
  }
  throw webClientInstallErrors('no-pip', { reason, wheel: getWheelName(pin) });
}

/**
 * Downloads the wheel into the context's folder, and returns its path.
 * @throws `client/no-pip`, `client/not-fetched`, `client/wrong-hash`, `client/unwritable`, or a file system's error
 */
export async function downloadWheel(pin: PinnedWheel, context: PipContext): Promise<string> {
  const { folder } = context;
  const pip = await findPip(pin, context);
  const requirement = `${pin.name}==${pin.version}`;
  const requirements = join(folder, 'requirements.txt');
  await writeFile(requirements, `${requirement} --hash=sha256:${pin.wheelSha256}\n`);
  const download = [...pip, 'download', ...WHEEL_FLAGS];
  // Only the verbose output has an index's HTTP status.
  const flags = ['-vv', '--no-input', '--disable-pip-version-check', '--retries', '1', '--require-hashes'];
  const environment = await buildPipEnvironment(context);
  const { output, ending } = await run([...download, ...flags, '-r', requirements, '-d', folder], {
    ...context,
    environment,
  });
  if (ending === undefined) return join(folder, getWheelName(pin));
  if (output.includes('DO NOT MATCH THE HASHES')) throw webClientInstallErrors('wrong-hash', { version: pin.version });
  const fullDisk = /No space left on device|Disk quota exceeded/.exec(output)?.[0];
  if (fullDisk !== undefined) throw webClientInstallErrors('unwritable', { folder, reason: fullDisk });
  const [, reason = `pip ${ending}`, remedy] = FAILURES.find(([shape]) => shape.test(output)) ?? [];
  const hint = `To see pip’s own report, run \`${[...download, requirement].join(' ')}\`.`;
  throw webClientInstallErrors('not-fetched', { reason, remedy: remedy ? `${remedy} ${hint}` : hint });
}

async function buildPipEnvironment({ environment, folder }: PipContext): Promise<EnvironmentVariables> {
  return {
    ...(await passOnAuthorities(environment, folder)),
    ...environment,
    ...buildProxyVariables(environment, { withCredentials: true }),
    // This setting, which has two names, protects the system's Python from installations, but also stops downloads.
    PIP_REQUIRE_VIRTUALENV: '0',
    PIP_REQUIRE_VENV: '0',
    PIP_QUIET: '0',
    // A killed pip leaves its temporary files behind.
    TMPDIR: folder,
  };
}

/** Makes pip trust the private authority that the node trusts. */
async function passOnAuthorities(environment: EnvironmentVariables, folder: string): Promise<EnvironmentVariables> {
  const bundle = environment.NODE_EXTRA_CA_CERTS && !environment.PIP_CERT && readCertificateBundle(environment);
  if (!bundle) return {};
  const file = join(folder, 'authorities.pem');
  await writeFile(file, bundle);
  return buildCertificateVariables(file);
}

/** Runs a command. `ending` says how it failed, unless it succeeded. */
function run(
  [program = '', ...args]: readonly string[],
  { environment, signal, folder }: PipContext,
): Promise<{ output: string; ending: string | undefined }> {
  const options = {
    cwd: folder,
    env: environment,
    signal,
    killSignal: 'SIGKILL',
    maxBuffer: OUTPUT_BYTES_MAX,
  } as const;
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, out, err) => {
      if (signal.aborted) return reject(signal.reason);
      const ending = error?.signal ? `was killed by ${error.signal}` : `exited with status ${error?.code}`;
      resolve({ output: `${out}\n${err}`, ending: error === null ? undefined : ending });
    }).stdin?.end();
  });
}
