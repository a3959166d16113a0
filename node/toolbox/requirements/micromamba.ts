/** Downloads conda-forge's build of micromamba for a machine without conda. The hash decides, so any source will do. */
import { createWriteStream } from 'node:fs';
import { copyFile, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { computeFileChecksum, readArchiveFiles } from '../../formats/archives/archive.js';
import { getBareHostname } from '../../remote/allowed-hosts.js';
import { download } from '../../remote/download.js';
import { programErrors } from './errors.js';

export interface MicromambaBuild {
  /** The version and the build number. */
  release: string;
  /** Conda's name for the platform. */
  subdir: string;
  sha256: string;
}

export const MICROMAMBA_RELEASE = '2.9.0-0';
const BUILDS_BY_PLATFORM: Readonly<Record<string, Omit<MicromambaBuild, 'release'>>> = {
  'linux-x64': { subdir: 'linux-64', sha256: '8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd' },
  'linux-arm64': {
    subdir: 'linux-aarch64',
    sha256: 'e705ffeed90ce0659eb546e4b1e1028c9eaf0bc9cc854867b19ac5ce0ba5852f',
  },
};
/** Micromamba's makers publish an unchanged copy of each package of conda-forge here. */
const MAKERS_COPIES_URL = 'https://github.com/mamba-org/micromamba-releases/releases/download';
const PACKAGE_BYTES_MAX = 64 * 2 ** 20;

export function findMicromambaBuild(platform = `${process.platform}-${process.arch}`): MicromambaBuild | undefined {
  const build = BUILDS_BY_PLATFORM[platform];
  return build && { ...build, release: MICROMAMBA_RELEASE };
}

/** Lists where to get the package: from the site's own addresses of conda-forge, or else from micromamba's makers. */
export function listMicromambaSources(
  { release, subdir }: MicromambaBuild,
  channels: readonly string[],
  channelAlias: string | undefined,
): string[] {
  const own = [...channels, ...(channelAlias ? [`${channelAlias.replace(/\/+$/, '')}/conda-forge`] : [])]
    .map((channel) => channel.replace(/\/+$/, ''))
    .filter((channel) => /^(?:\/|(?:https?|file):\/\/)(?:.*\/)?conda-forge$/.test(channel))
    .map((channel) => `${channel}/${subdir}/micromamba-${release}.tar.bz2`);
  return own.length > 0 ? own : [`${MAKERS_COPIES_URL}/${release}/micromamba-${subdir}.tar.bz2`];
}

/**
 * Installs the program as `bin/micromamba` in the conda folder.
 * @throws `programs/no-micromamba`
 */
export async function installMicromamba(
  deps: { clock: Clock },
  { folder, sources, sha256 }: { folder: string; sources: readonly string[]; sha256: string },
  signal: AbortSignal,
): Promise<string> {
  await mkdir(join(folder, 'bin'), { recursive: true, mode: 0o755 });
  const staging = await mkdtemp(join(folder, '.micromamba-'));
  const [archive, unpacked, program] = [
    join(staging, 'package'),
    join(staging, 'program'),
    join(folder, 'bin', 'micromamba'),
  ];
  const reasons: string[] = [];
  try {
    for (const source of sources) {
      try {
        await fetchPackage(deps, source, archive, signal);
        if ((await computeFileChecksum(archive, 'sha256')) !== sha256)
          throw new Error('The package does not have the expected hash.');
        await unpackProgram(archive, unpacked);
        await rename(unpacked, program);
        return program;
      } catch (error) {
        signal.throwIfAborted();
        reasons.push(getErrorMessage(error).replace(/\.?$/, '.'));
      }
    }
    throw programErrors('no-micromamba', { reasons: reasons.join(' ') });
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

async function fetchPackage(deps: { clock: Clock }, source: string, file: string, signal: AbortSignal): Promise<void> {
  if (isAbsolute(source)) return copyFile(source, file);
  if (source.startsWith('file:')) return copyFile(fileURLToPath(source), file);
  const options = { privateHosts: [getBareHostname(new URL(source))], bytesMax: PACKAGE_BYTES_MAX, signal };
  await pipeline(download(deps, { url: source }, options), createWriteStream(file));
}

async function unpackProgram(archive: string, file: string): Promise<void> {
  for await (const { path, content } of await readArchiveFiles(archive)) {
    if (path !== 'bin/micromamba') continue;
    await pipeline(content, createWriteStream(file, { mode: 0o755 }));
    return fsyncPath(file);
  }
  throw new Error('The package does not contain the program.');
}
