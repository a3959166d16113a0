/** Tells which imported Galaxy server a request is meant for, also after a redirect to another host. Pure. */

/** The query parameter that names an imported server by one of its host names, or by its id. */
export const IMPORTED_SERVER_PARAMETER = 'old_server';

const NAMES_ITEM = /^\/u\/|[0-9a-f]{16}|[?&]slug=/;
const NAMES_SERVER = new RegExp(`[?&]${IMPORTED_SERVER_PARAMETER}=`);

/** Returns the servers that users reached under `host`. Ports count only if they tell servers of one name apart. */
export function selectServersAtHost<S extends { hosts: readonly string[] }>(servers: readonly S[], host: string): S[] {
  const wanted = host.split(',')[0]?.trim().toLowerCase() ?? '';
  const nameOf = (address: string) => address.replace(/:\d+$/, '');
  const exact = servers.filter(({ hosts }) => hosts.includes(wanted));
  return exact.length > 0 ? exact : servers.filter(({ hosts }) => hosts.some((one) => nameOf(one) === nameOf(wanted)));
}

/** Whether a path with its query may name an item of an imported server, and does not say which server. */
export function isLinkWithoutServer(url: string): boolean {
  return NAMES_ITEM.test(url) && !namesImportedServer(url);
}

export function namesImportedServer(url: string): boolean {
  return NAMES_SERVER.test(url);
}

export function addImportedServerToLink(url: string, host: string): string {
  return `${url}${url.includes('?') ? '&' : '?'}${IMPORTED_SERVER_PARAMETER}=${encodeURIComponent(host)}`;
}
