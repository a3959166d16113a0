/**
 * Decides which pages of the web client open for a visitor who has no account and may not get an anonymous one. A page
 * opens if it only shows an item, and the API gives the visitor that item. See docs/design/decisions/025-visitors.md.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { hasFailedByDeparture } from '../http/departure.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { toGalaxyErrorResponse } from '../http/errors.js';
import { entityId } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { type ClientBootstrapProvider, hasNoAccount } from './boot.js';

type ItemServices = Pick<ApiDeps, 'histories' | 'pages' | 'savedVisualizations' | 'workflows' | 'libraries'>;
type VisitorPagesDeps = ItemServices & Pick<ApiDeps, 'options'>;
type ClientPageHandler = (
  request: FastifyRequest,
  reply: FastifyReply,
  boot: ClientBootstrapProvider,
) => Promise<boolean>;

/** Each reader checks access as the item's API route does. It throws or returns undefined if there is none. */
const ITEM_READERS = {
  history: ({ histories }, caller, id) => histories.readable(caller, id),
  dataset: ({ histories }, caller, id) => histories.items.holderOf(caller, id),
  collection: ({ histories }, caller, id) => histories.items.collectionHolder(caller, id),
  job: ({ histories }, caller, id) => histories.items.jobHolder(caller, id),
  invocation: async ({ histories }, caller, id) => caller.links && histories.items.invocationHolder(caller, id),
  page: ({ pages }, caller, id) => pages.shown.readable(caller, id),
  visualization: ({ savedVisualizations }, caller, id) => savedVisualizations.shown.readable(caller, id),
  workflow: ({ workflows }, caller, id) => workflows.readable(caller, id),
  libraryFolder: ({ libraries }, caller, id) => libraries.folder(caller, id),
  libraryDataset: ({ libraries }, caller, id) => libraries.dataset(caller, id),
} satisfies Record<string, (services: ItemServices, caller: ApiCaller, id: string) => Promise<unknown>>;

type ItemKind = keyof typeof ITEM_READERS;

/** Pages that show only what the API lists for their reader. */
const LIST_PAGES = /^\/((histories|pages|visualizations|workflows)\/list_published|libraries)$/;

/** Pages that show one item. Its id is the pattern's group, or else the query's `parameter`. The first match counts. */
const ITEM_PAGES: readonly { path: RegExp; kind: ItemKind; parameter?: string }[] = [
  { path: /^\/(?:published\/history|histories\/view|histories\/citations)$/, kind: 'history', parameter: 'id' },
  { path: /^\/histories\/(\w+)\/export$/, kind: 'history' },
  { path: /^\/published\/page$/, kind: 'page', parameter: 'id' },
  { path: /^\/published\/visualization$/, kind: 'visualization', parameter: 'id' },
  { path: /^\/(?:published\/workflow|workflows\/export)$/, kind: 'workflow', parameter: 'id' },
  { path: /^\/visualizations\/display$/, kind: 'visualization', parameter: 'visualization_id' },
  { path: /^\/visualizations\/display$/, kind: 'dataset', parameter: 'dataset_id' },
  { path: /^\/datasets\/(\w+)(?:\/(?:preview|raw|details|show_params|visualize|error|report))?$/, kind: 'dataset' },
  { path: /^\/collection\/(\w+)\/sheet$/, kind: 'collection' },
  { path: /^\/jobs\/(\w+)\/view$/, kind: 'job' },
  { path: /^\/workflows\/invocations\/report$/, kind: 'invocation', parameter: 'id' },
  { path: /^\/workflows\/invocations\/(\w+)(?:\/\w+)?$/, kind: 'invocation' },
  { path: /^\/libraries\/folders\/F?(\w+)(?:\/page\/\d+)?$/, kind: 'libraryFolder' },
  { path: /^\/libraries\/folders\/\w+\/dataset\/(\w+)$/, kind: 'libraryDataset' },
];

const RETRY_SECONDS = 10;

/** Whether the node's options let anybody open shared items in the web client. */
export function admitsVisitorsToPages(options: Pick<ApiDeps['options'], 'requireLogin' | 'sharing.visitors'>): boolean {
  return options['sharing.visitors'] && options.requireLogin !== true;
}

/** Returns what the node's options close to readers without an account, for the coordinator's routing. */
export function getReaderRefusal(options: ApiDeps['options']): 'pages' | 'all' | undefined {
  if (admitsVisitorsToPages(options)) return undefined;
  return options['sharing.visitors'] ? 'pages' : 'all';
}

/**
 * Whether a visitor's page, on a node that opens such pages, asks for something that scripts get only with an account.
 * Any caller can look like a page, so the item's own access check must follow.
 */
export function isVisitorPageRequest(request: FastifyRequest, options: ApiDeps['options']): boolean {
  const isRead = request.method === 'GET' && request.caller.via === 'anonymous';
  return isRead && admitsVisitorsToPages(options) && isWebClient(request);
}

/** Wraps the function that serves the web client, so that a page which is open to the caller skips the sign-in page. */
export function withVisitorPages(deps: VisitorPagesDeps, servePage: ClientPageHandler): ClientPageHandler {
  return async (request, reply, boot) => {
    let isOpen: boolean;
    try {
      isOpen = hasNoAccount(request) && (await isOpenToVisitor(deps, request));
    } catch (error) {
      sendUnavailableItemPage(request, reply, error);
      return true;
    }
    if (!isOpen) return servePage(request, reply, boot);
    return servePage(request, reply, () => ({ ...boot(request, reply), mustSignIn: false, isReadOnly: true }));
  };
}

/** @throws the API's error, if the item's permissions cannot be confirmed at present */
async function isOpenToVisitor(
  deps: VisitorPagesDeps,
  { url, query, caller }: Pick<FastifyRequest, 'url' | 'query' | 'caller'>,
): Promise<boolean> {
  if (!admitsVisitorsToPages(deps.options)) return false;
  const path = getPagePath(url);
  if (LIST_PAGES.test(path)) return true;
  const item = findPageItem(path, query as Record<string, unknown>);
  if (item === undefined) return false;
  try {
    return (await ITEM_READERS[item.kind](deps, caller, item.id)) !== undefined;
  } catch (error) {
    // A private item and a missing one both lead to the sign-in page, so that its address reveals nothing.
    if (isDomainError(error) && toGalaxyErrorResponse(error).status < 500) return false;
    throw error;
  }
}

/** Whether the page shows one item, and this node can give that item to the caller at present. */
export async function isReadableItemPage(deps: VisitorPagesDeps, request: FastifyRequest): Promise<boolean> {
  if (LIST_PAGES.test(getPagePath(request.url))) return false;
  return isOpenToVisitor(deps, request).catch((error: unknown) => {
    if (hasFailedByDeparture(request, error)) return false;
    // The page itself reports any other failure.
    return true;
  });
}

function getPagePath(url: string): string {
  return url.replace(/\/?(\?.*)?$/s, '');
}

function findPageItem(path: string, query: Record<string, unknown>): { kind: ItemKind; id: string } | undefined {
  for (const page of ITEM_PAGES) {
    const match = page.path.exec(path);
    const id = entityId.safeParse(match && (page.parameter ? query[page.parameter] : match[1]));
    if (id.success) return { kind: page.kind, id: id.data };
  }
  return undefined;
}

/**
 * Answers a link to an item whose permissions cannot be confirmed at present, with a page that tries again. If
 * the owner's rules keep the item from this node, the page says that instead.
 * @throws `error`, if it has another cause or the request is not a browser's
 */
export function sendUnavailableItemPage(request: FastifyRequest, reply: FastifyReply, error: unknown): FastifyReply {
  const { status, body } = toGalaxyErrorResponse(error);
  if (![403, 503].includes(status) || !request.headers.accept?.includes('text/html')) throw error;
  if (hasFailedByDeparture(request, error)) throw error;
  reply.code(status).header('cache-control', 'no-store').type('text/html; charset=utf-8');
  if (status === 403) {
    const text = [body.err_msg, "Ask the owner for a link with the address of their institution's own node."];
    const link = { url: '/', text: 'Go to the start page' };
    return reply.send(renderInterstitialPage({ title: 'This shared item is not available at this node', text, link }));
  }
  const page = renderInterstitialPage({
    title: 'This shared item is not available at the moment',
    text: [body.err_msg, 'This page tries again by itself.'],
    link: { url: request.url, text: 'Try again' },
    retrySeconds: RETRY_SECONDS,
  });
  return reply.header('retry-after', RETRY_SECONDS).send(page);
}
