/** The URLs from which external viewers read a dataset. They name the account, so that proxies can route them. */

export const VIEWER_LINK_ROUTE = '/display_data/:account/:token/:file';

export function formatViewerLinkPath(account: string, token: string, file: string): string {
  return `/display_data/${account}/${token}/${file}`;
}

/** Returns the account that a viewer link claims. Only the account's home node verifies the link. */
export function getViewerLinkAccount(url: string): string | undefined {
  return /^\/display_data\/([0-9a-f]{16})\//.exec(url)?.[1];
}

/**
 * The URLs of a report's files. `reader` is an account, or else the PeerId of the node that serves a reader who is not
 * signed in. Proxies route the first form as a viewer link, and redact the token by its shape.
 */
export const REPORT_LINK_ROUTE = '/display_data/:reader/:dataset/:token/*';

/** Returns the part of a report's address that comes before the token. */
export function formatReportFolder(reader: string, dataset: string): string {
  return `/display_data/${reader}/${dataset}/`;
}

export function isReportLink(url: string): boolean {
  return /^\/display_data\/\w+\/[0-9a-f]{16}\//.test(url);
}

/** Returns the node that a report's address names in place of an account. */
export function getReportLinkNode(url: string): string | undefined {
  return /^\/display_data\/(\w{17,128})\/[0-9a-f]{16}\//.exec(url)?.[1];
}
