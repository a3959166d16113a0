/**
 * Returns the file sources that a caller may use. Routes must not read the option, which includes restricted sources.
 */
import { type FileSource, filterAllowedFileSources } from '../../data/file-sources/file-sources.js';
import type { ApiDeps } from '../http/context.js';

/** Dependencies for resolving file sources. Without `accounts`, only unrestricted sources are allowed. */
export type FileSourceAccessDeps = Pick<ApiDeps, 'options'> & Partial<Pick<ApiDeps, 'accounts'>>;

export function getCallerFileSources(
  { options, accounts }: FileSourceAccessDeps,
  { account }: { account?: string | undefined },
): FileSource[] {
  const user = account === undefined ? undefined : accounts?.membershipsOf(account);
  return filterAllowedFileSources(options['uploads.fileSources'], user ?? { groups: [] });
}
