/** The URLs from which external viewers read a dataset. They name the account, so that proxies can route them. */

export const VIEWER_LINK_ROUTE = '/display_data/:account/:token/:file';

export function formatViewerLinkPath(account: string, token: string, file: string): string {
  return `/display_data/${account}/${token}/${file}`;
}

/** Returns the account that a viewer link claims. Only the account's home node verifies the link. */
export function getViewerLinkAccount(url: string): string | undefined {
  return /^\/display_data\/([0-9a-f]{16})\//.exec(url)?.[1];
}
