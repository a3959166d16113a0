/**
 * Fetches a revision's files with Mercurial, falling back to the archive, which the main Tool Shed denies to anonymous
 * users.
 */
import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { describeError } from '../../../protocol/runtime/errors.js';
import { download } from '../../remote/download.js';
import { TOOL_SHED_ARCHIVE_LIMITS, unpackToolShedArchive } from './archive.js';
import { toolShedErrors } from './errors.js';
import { cloneRevisionToArchive, type MercurialDeps } from './mercurial.js';
import { formatRepositoryLabel, type ToolShedRevision } from './names.js';
import { getShedPrivateHosts } from './shed-client.js';

export interface ToolShedFetchOptions {
  signal: AbortSignal;
  say(line: string): void;
  onBytes?: ((arrived: number, size: number | undefined) => void) | undefined;
}

/**
 * Fetches a revision and extracts it into the new folder `target`.
 * @throws `shed/no-files`, `shed/bad-archive`
 */
export async function fetchRevisionFiles(
  deps: MercurialDeps,
  of: ToolShedRevision,
  target: string,
  { signal, say, onBytes = () => {} }: ToolShedFetchOptions,
): Promise<{ by: 'archive' | 'hg'; paths: string[] }> {
  const archive = `${target}.tar.gz`;
  const { bytesMax } = TOOL_SHED_ARCHIVE_LIMITS;
  const url = `${of.shed}/repos/${of.owner}/${of.name}/archive/${of.revision}.tar.gz`;
  const sentence = (error: unknown) => describeError(error).replace(/\.?$/, '.');
  let by: 'archive' | 'hg' = 'hg';
  try {
    await cloneRevisionToArchive(deps, of, archive, { signal, bytesMax, onBytes });
  } catch (first) {
    signal.throwIfAborted();
    say(`${formatRepositoryLabel(of)} could not be cloned; trying the Tool Shed's archive.`);
    by = 'archive';
    const bytes = download(
      deps,
      { url },
      { privateHosts: getShedPrivateHosts(of.shed), bytesMax, signal, onProgress: onBytes },
    );
    await pipeline(bytes, createWriteStream(archive)).catch((cause: unknown) => {
      signal.throwIfAborted();
      const reasons = { archive: sentence(cause), mercurial: sentence(first) };
      throw toolShedErrors('no-files', { repository: formatRepositoryLabel(of), ...reasons }, { cause });
    });
  }
  const paths = await unpackToolShedArchive(archive, target, { of, signal });
  await rm(archive);
  return { by, paths };
}
