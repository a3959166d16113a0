/** Returns the file sources that a caller may use. Routes must not read the options, which include restricted sources. */
import { FileSourceCatalog } from '../../data/file-sources/catalog.js';
import type { OfferedFileSource } from '../../data/file-sources/file-sources.js';
import type { ApiDeps } from '../http/context.js';

export type FileSourceAccessDeps = Pick<ApiDeps, 'options' | 'fileSourceCatalog'> & Partial<Pick<ApiDeps, 'accounts'>>;

const NO_MEMBERSHIPS = { roles: [], groups: [], isAdmin: false };

/** Programs written against earlier releases pass no catalogue, and get one of `uploads.fileSources` alone. */
export function getFileSourceCatalog({
  fileSourceCatalog,
  options,
  accounts,
}: FileSourceAccessDeps): FileSourceCatalog {
  return (
    fileSourceCatalog ??
    new FileSourceCatalog(
      { membershipsOf: (account) => accounts?.membershipsOf(account) ?? NO_MEMBERSHIPS, places: undefined },
      { sources: options['uploads.fileSources'] },
    )
  );
}

/** Pass the `uris` that a request names, so that the caller's other sources are left untouched. */
export function loadCallerFileSources(
  deps: FileSourceAccessDeps,
  { account }: { account?: string | undefined },
  uris?: readonly string[],
): Promise<OfferedFileSource[]> {
  return getFileSourceCatalog(deps).sourcesFor(account, uris);
}

/** Returns the URI of a place that a request names as one of this server, and not by a URI. */
export function toLocalUri(
  deps: FileSourceAccessDeps,
  { account }: { account?: string | undefined },
  uri: string,
): string {
  return deps.fileSourceCatalog?.places?.toLocalUri(account, uri) ?? uri;
}
