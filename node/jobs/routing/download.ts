/** Downloads the TPV files that job_conf names by URL, such as the shared database. */
import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { ADMIN_FILE_BYTES_MAX } from '../../formats/admin-files.js';
import { fetchText } from '../../remote/text.js';
import type { JobRoutingProblemCollector } from './problems.js';
import { type JobRoutingYamlSource, parseJobRoutingYaml } from './source.js';

const DOWNLOAD_MS = 15_000;
/** The `entity` of the problem that reports a failed download. */
export const ROUTING_DOWNLOAD_ENTITY = 'the download';

export interface RoutingDownloadSettings {
  clock: Clock;
  privateHosts: readonly string[];
  /** Where the last download of each URL is stored, so that the node can start while its server is unreachable. */
  copyFolder?: string | undefined;
}

/** Removes credentials and the query from a URL, because routing messages are shown to users. */
export function redactRoutingUrl(url: string): string {
  return url.replace(/\/\/[^/]*@/, '//').replace(/\?.*/, '');
}

/** Rejects a URL that is neither encrypted nor local, because rules contain shell code. */
function checkUrl({ protocol, hostname }: URL): void {
  if (protocol !== 'https:' && !/^127(\.\d+){3}$/.test(hostname))
    throw new Error('rules need an https URL, also after a redirect');
}

/** Returns the file at `url`, or else its stored copy. Reports a failure to `problems`. */
export async function downloadRoutingFile(
  url: string,
  { clock, privateHosts, copyFolder }: RoutingDownloadSettings,
  problems: JobRoutingProblemCollector,
): Promise<JobRoutingYamlSource | undefined> {
  const file = redactRoutingUrl(url);
  const name = `${createHash('sha256').update(url).digest('hex')}.yml`;
  try {
    const text = await runWithTimeout(clock, DOWNLOAD_MS, undefined, (signal) =>
      fetchText({ clock }, { url }, { privateHosts, bytesMax: ADMIN_FILE_BYTES_MAX, signal, checkUrl }),
    );
    const source = parseJobRoutingYaml(file, text);
    if (!['global', 'tools', 'users', 'roles', 'destinations'].some((key) => key in source.data))
      throw new Error('The response contains no TPV rules.');
    if (copyFolder !== undefined) {
      await mkdir(copyFolder, { recursive: true, mode: 0o700 });
      writeDurably(copyFolder, name, text);
    }
    return source;
  } catch (error) {
    const copy = copyFolder && (await readFile(join(copyFolder, name), 'utf8').catch(() => undefined));
    const message = `${getErrorMessage(error)}${copy ? ' The last downloaded copy is used.' : ''}`;
    problems.add(copy ? 'note' : 'waits', { file, entity: ROUTING_DOWNLOAD_ENTITY }, message);
    return copy ? parseJobRoutingYaml(file, copy) : undefined;
  }
}
