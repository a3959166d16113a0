/** Returns the file sources that a caller may use. Routes must not read the options, which include restricted sources. */
import type { OfferedFileSource } from '../../data/file-sources/file-sources.js';
import type { ApiDeps } from '../http/context.js';

export type FileSourceAccessDeps = Pick<ApiDeps, 'fileSourceCatalog'>;

/** Pass the `uris` that a request names, so that the caller's other sources are left untouched. */
export function loadCallerFileSources(
  deps: FileSourceAccessDeps,
  { account }: { account?: string | undefined },
  uris?: readonly string[],
): Promise<OfferedFileSource[]> {
  return deps.fileSourceCatalog.sourcesFor(account, uris);
}

/** Returns the URI of a place that a request names as one of this server, and not by a URI. */
export function toLocalUri(
  deps: FileSourceAccessDeps,
  { account }: { account?: string | undefined },
  uri: string,
): string {
  return deps.fileSourceCatalog.places?.toLocalUri(account, uri) ?? uri;
}
