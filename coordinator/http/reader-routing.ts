/** Keeps readers without an account away from the nodes that would ask them to sign in. Pure. */
import type { CoordinatorPeerView } from '../members/peer.js';
import { extractApiKey, type GatewayRequestInfo } from './request-kind.js';

/** The links that people pass on. Further pages stay at the node that the first one reached. */
const READER_PAGE =
  /^\/(?:(?:u|published|libraries|histories\/view|\w+\/list_published)\b|(?:datasets|workflows\/invocations)\/[0-9a-f]{16})/;
const ITEM_ROUTE =
  /^\/(?:api\/(?:histories|datasets|dataset_collection(?:s|_element)|pages|visualizations|workflows|libraries|folders)|datasets\/\w+\/display)\b/;

/** Whether a URL reads an item that visitors may see. A test compares the pattern with the node's routes. */
export function isItemRoute(url: string): boolean {
  return ITEM_ROUTE.test(url);
}

/** For a request that reads an item, puts the nodes first that would show it without an account. */
export function rankNodesForReader(request: GatewayRequestInfo, nodes: CoordinatorPeerView[]): CoordinatorPeerView[] {
  // The history of an anonymous session exists only at the node that the client already uses.
  const hasCredentials = request.headers.cookie?.includes('galaxysession=') || extractApiKey(request) !== undefined;
  const isRoute = isItemRoute(request.url);
  if (hasCredentials || !['GET', 'HEAD'].includes(request.method) || !(isRoute || READER_PAGE.test(request.url)))
    return nodes;
  const isOpen = ({ load }: CoordinatorPeerView) =>
    isRoute ? load?.refusesReaders !== 'all' : load?.refusesReaders === undefined;
  return [...nodes.filter(isOpen), ...nodes.filter((node) => !isOpen(node))];
}
