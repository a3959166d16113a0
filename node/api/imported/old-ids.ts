/**
 * This folder lets every route accept the ids and links of imported Galaxy servers. Hooks replace old ids by ours
 * before the route sees them, so that it applies its usual checks. See docs/reference/import.md.
 */
import { stringify } from 'node:querystring';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  addImportedServerToLink,
  IMPORTED_SERVER_PARAMETER,
  isLinkWithoutServer,
} from '../../../protocol/wire/imported-links.js';
import { mayHaveImportedPrefix } from '../../../protocol/wire/imported-prefixes.js';
import type { ImportedIdResolver, ImportedIdTranslator } from '../../data/imported/id-resolver.js';
import { createParameterFinder, type ParameterFinder } from '../../toolbox/parameters/finder.js';
import { isDataParameter } from '../../workflows/invocations/step-state.js';
import { getRequestHost } from '../entrance/requests.js';
import type { ApiDeps } from '../http/context.js';
import { createIdTranslator } from '../http/id-translator.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import { getRouteRules, type RouteRules } from '../http/route-rules.js';
import { CLASSIC_LIBRARY_PATH, findPresentAddress, renderClassicLibraryPage } from './classic-links.js';
import {
  type Fields,
  type IdReplacer,
  isFields,
  replaceFieldIds,
  replacePagePathIds,
  replaceParameterIds,
} from './id-fields.js';
import { getPageFieldKinds, listRouteParameters, toText } from './id-kinds.js';

/**
 * Serves the addresses below the prefix of an imported server. Call this before installing any other hook: the request
 * is routed again from the start, and so passes the same checks as one without the prefix.
 */
export function installImportedPrefixes(
  app: FastifyInstance,
  { importedIds: resolver }: Pick<ApiDeps, 'importedIds'>,
  opening: Promise<unknown> | undefined,
): void {
  if (resolver === undefined) return;
  const serve = async ({ raw }: FastifyRequest, reply: FastifyReply) => {
    await opening;
    const target = resolver.isNeeded ? await resolver.removePrefix(raw) : undefined;
    if (target === undefined) return false;
    reply.hijack();
    raw.url = target.url;
    if (target.isRedirect) reply.raw.writeHead(307, { location: target.url, 'cache-control': 'no-store' }).end();
    else app.routing(raw, reply.raw);
    return true;
  };
  app.addHook('onRequest', (request, reply, done) => {
    if (!request.is404 || !mayHaveImportedPrefix(request.url)) return done();
    serve(request, reply).then((isAnswered) => isAnswered || done(), done);
  });
}

/** Keeps an old host name in a link. Call this before installing the hooks that redirect a browser to another host. */
export function installImportedHostMarking(
  app: FastifyInstance,
  { importedIds: resolver }: Pick<ApiDeps, 'importedIds'>,
): void {
  if (resolver === undefined) return;
  app.addHook('onRequest', (request, _reply, done) => {
    // A redirect to the user's home node or to the network's address would lose the old host name.
    if (resolver.hasServers && isPageLoad(request) && isLinkWithoutServer(request.url)) {
      const host = getRequestHost(request);
      if (resolver.isImportedHost(host)) request.raw.url = addImportedServerToLink(request.url, host);
    }
    done();
  });
}

/** Call this after `installFairScheduling`, so that the lookups wait for the caller's turn. */
export function installImportedIdTranslation(
  app: FastifyInstance,
  deps: Pick<ApiDeps, 'importedIds' | 'toolbox' | 'userTools'>,
): void {
  const { importedIds: resolver } = deps;
  if (resolver === undefined) return;
  app.decorateRequest('translateFormIds');
  app.addHook('preValidation', (request, reply, done) => {
    const { url: route, config } = request.routeOptions;
    // The requests to an interactive tool are the tool's own.
    const isExempt = config?.public || route?.startsWith('/interactivetool/');
    const translator = isExempt ? undefined : createIdTranslator(resolver, request);
    if (translator === undefined) return done();
    const translate = <T>(build: (replace: IdReplacer) => T) => withTranslatedIds(translator, resolver, build);
    const work =
      route === undefined || route === '/'
        ? redirectPage(request, reply, resolver, translate)
        : translateRequest(deps, request, route, translate);
    work.then((isAnswered) => isAnswered || done(), done);
  });
}

type Translate = <T>(build: (replace: IdReplacer) => T) => Promise<T>;

/** Calls `build` to collect the ids and, if any of them is an old one, again to replace them. */
async function withTranslatedIds<T>(
  translator: ImportedIdTranslator,
  resolver: ImportedIdResolver,
  build: (replace: IdReplacer) => T,
): Promise<T> {
  const named = new Map<string, { id: string; kind: ImportedIdKind }>();
  const unchanged = build((id, kind) => {
    named.set(kind + id, { id, kind });
    return id;
  });
  const translated = new Map<string, string>();
  const slices = new EventLoopYielder('translating the ids of an imported server');
  for (const [key, { id, kind }] of named) {
    if (slices.isDue()) await slices.pause();
    const here = await translator.translate(id, kind);
    if (here !== undefined) translated.set(key, here);
    // Routes would call a long id malformed, whereas it is one that no item has.
    else if (id.length > 16 && resolver.hasServers) translated.set(key, deriveEntityId(id));
  }
  return translated.size === 0 ? unchanged : build((id, kind) => translated.get(kind + id) ?? id);
}

/** Says where the requests to a route have ids. */
function getIdPlaces(route: string, rules: RouteRules) {
  const { ids = {}, namesTool = false, hasToolFields = false } = rules;
  const parameters = listRouteParameters(route, ids);
  const fields = Object.entries(ids).filter(([field]) => !parameters.some(({ name }) => name === field));
  return { parameters, fieldKinds: Object.fromEntries(fields), namesTool, hasToolFields };
}

async function translateRequest(
  deps: Pick<ApiDeps, 'toolbox' | 'userTools'>,
  request: FastifyRequest,
  path: string,
  translate: Translate,
): Promise<false> {
  const { params, query, body } = request as { params: Fields; query: Fields; body: unknown };
  const { parameters, namesTool, ...places } = getIdPlaces(path, getRouteRules(request));
  const inFields = (fields: Fields, replace: IdReplacer) => {
    const isDataInput = namesTool ? createDataInputCheck(deps, request, fields) : undefined;
    return replaceFieldIds(fields, { ...places, path, replace, isDataInput });
  };
  const options = isFields(body) ? { ...query, ...body } : query;
  const parts = await translate((replace) => ({
    params: replaceParameterIds(parameters, params, options, replace),
    query: inFields(query, replace),
    body: isFields(body) ? inFields(body, replace) : body,
  }));
  Object.assign(request, parts);
  request.translateFormIds = (fields) => translate((replace) => inFields(fields, replace));
  return false;
}

/** Returns which parameters of the requested tool take data. */
function createDataInputCheck(
  { toolbox, userTools }: Pick<ApiDeps, 'toolbox' | 'userTools'>,
  { params, caller }: FastifyRequest,
  fields: Fields,
): (name: string) => boolean {
  let finder: ParameterFinder | undefined;
  const createFinder = () => {
    const id = toText(fields.tool_uuid ?? fields.tool_id ?? (params as Fields)['*']).replace(/\/build$/, '');
    const version = typeof fields.tool_version === 'string' ? fields.tool_version : undefined;
    const own = caller.view && userTools.tool(caller.view, caller, id);
    return createParameterFinder((own ?? toolbox.tool(id, version) ?? toolbox.tool(id))?.inputs ?? []);
  };
  return (name) => {
    finder ??= createFinder();
    const parameters = finder(name);
    return parameters.length > 0 && parameters.every(isDataParameter);
  };
}

/**
 * Redirects a page of the web client whose address has old ids, since the client compares the ids in its address with
 * those in responses. Returns whether it responded.
 */
async function redirectPage(
  request: FastifyRequest,
  reply: FastifyReply,
  resolver: ImportedIdResolver,
  translate: Translate,
): Promise<boolean> {
  const path = request.url.split('?')[0] ?? '/';
  if (!['GET', 'HEAD'].includes(request.method) || /^\/(api|static)(\/|$)/.test(path)) return false;
  const query = request.query as Fields;
  const here = await translate((replace) => ({
    path: replacePagePathIds(path, replace),
    query: replaceFieldIds(query, { path, fieldKinds: getPageFieldKinds(path), replace }),
  }));
  if (!resolver.hasServers) return false;
  if (CLASSIC_LIBRARY_PATH.test(path)) {
    const { html, policy } = renderClassicLibraryPage();
    reply.header(CSP_HEADER, policy).type('text/html; charset=utf-8').send(html);
    return true;
  }
  const present = findPresentAddress(here.path, here.query);
  if (present === undefined && here.path === path && here.query === query) return false;
  const { [IMPORTED_SERVER_PARAMETER]: server, ...rest } = here.query as Record<string, string | string[]>;
  // A sharing link has no id, so it still needs its server.
  const kept = present === undefined ? rest : { ...(server && present.startsWith('/u/') && { old_server: server }) };
  const address = `${present ?? here.path}${Object.keys(kept).length > 0 ? `?${stringify(kept)}` : ''}`;
  reply.header('cache-control', 'no-store').redirect(toSafeRedirectPath(address), 302);
  return true;
}
