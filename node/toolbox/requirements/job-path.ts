/**
 * Determines the PATH for jobs: the node's own, which its handler processes inherit, or else a standard system PATH.
 */
const DEFAULT_PATH = '/usr/local/bin:/usr/bin:/bin:/usr/local/sbin:/usr/sbin:/sbin';

export function getJobSearchPath(given: string | undefined = process.env.PATH): string {
  return given ?? DEFAULT_PATH;
}
