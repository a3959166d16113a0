/**
 * URL paths of interactive tool entry points. A path contains the job id and an index, so nothing needs to be stored.
 */

export const INTERACTIVE_TOOL_PATH_ROOT = '/interactivetool/';

export interface InteractiveToolEntryPointRef {
  job: string;
  /** Index of the entry point among those of its tool. */
  index: number;
}

const PATH = /^\/interactivetool\/ep\/([0-9a-f]{16})\/(0|[1-9]\d?)((?:[/?].*)?)$/;

/** Returns the entry point's URL path prefix, without a trailing slash. */
export function entryPointPathPrefix({ job, index }: InteractiveToolEntryPointRef): string {
  return `${INTERACTIVE_TOOL_PATH_ROOT}ep/${job}/${index}`;
}

/** Returns the URL path of the entry point's start page. */
export function entryPointStartPath(address: InteractiveToolEntryPointRef, url: string): string {
  return `${entryPointPathPrefix(address)}/${url.replace(/^\/+/, '')}`;
}

/** Parses an entry point's URL. `rest` is everything after the prefix, including the query. */
export function parseEntryPointUrl(url: string): (InteractiveToolEntryPointRef & { rest: string }) | undefined {
  const [, job, index, rest = ''] = PATH.exec(url) ?? [];
  return job === undefined ? undefined : { job, index: Number(index), rest };
}
