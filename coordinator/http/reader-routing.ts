/** Keeps readers without an account away from the nodes that would ask them to sign in. Pure. */
import { compareVersions, FIRST_RELEASE_VERSION } from '../../protocol/wire/versions.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { extractApiKey, type GatewayRequestInfo } from './request-kind.js';

const FIRST_VERSION_WITH_READER_PAGES = '0.5.0';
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
  const isOpen = (node: CoordinatorPeerView) => (isRoute ? node.load?.refusesReaders !== 'all' : hasReaderPages(node));
  return [...nodes.filter(isOpen), ...nodes.filter((node) => !isOpen(node))];
}

function hasReaderPages({ record, load }: CoordinatorPeerView): boolean {
  const version = record.version ?? FIRST_RELEASE_VERSION;
  return load?.refusesReaders === undefined && compareVersions(version, FIRST_VERSION_WITH_READER_PAGES) >= 0;
}
