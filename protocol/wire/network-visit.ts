/**
 * The path at which a node notes that a browser came through the network's address. Only such a visitor is offered other
 * institutions; at a node's own address, the visitor has already chosen.
 */
export const NETWORK_VISIT_PATH = '/galaxy-node/visit';

/** Returns the link by which the network's address leads a newcomer to one node, even if that has no address of its own. */
export function buildInstitutionUrl(networkUrl: string, node: string, to: string): string {
  return `${networkUrl}/network/institution?node=${node}&to=${encodeURIComponent(to).replaceAll('%2F', '/')}`;
}
