/**
 * The rules that a route states about itself in Fastify's `config`, and that the hooks apply. `rule-check.ts` stops the
 * start if a route omits a required one. See docs/design/decisions/153-route-rules.md.
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { isApiPath } from '../../../protocol/runtime/http/api-path.js';

export interface RouteRules {
  /**
   * Required for GET, and implied by POST and the like. `true` rejects requests from other sites and audits those of
   * administrators. `by-link` writes although links in mails or on other sites must work, so the handler has to be
   * harmless or check a token. Creating on first use what the response shows, such as a first history, is `false`.
   */
  changesState?: boolean | 'by-link';
  /** Set if each GET creates another item. The gateway then must not send it twice: see `mayResendRequest`. */
  createsItem?: true;
  /**
   * Required if the route takes a user's id. `true` if the request or response has that user's keys, password or
   * settings, which may not pass through a proxy that the user's placement rules forbid.
   */
  revealsUser?: boolean;
  /**
   * The kinds of the ids in path parameters and fields, by name, for translating the ids of imported servers. Required
   * for a path parameter unless the segment before it names its kind, as in `/histories/:id`. Null translates nothing.
   */
  ids?: Readonly<Record<string, ImportedIdKind | null>>;
  /** Whether this node serves the route to its administrators, even if their home is another node. */
  administration?: boolean | ((request: FastifyRequest) => boolean);
  /** Whether changes in the files of data tables are read first. */
  readsTables?: boolean;
  /** Set if the route runs a tool or workflow. Such requests take turns, also at the gateway: see `isJobSubmission`. */
  submitsJobs?: true;
  /** Whether the request names a tool, so that a bare id in one of its data parameters is a dataset's. */
  namesTool?: boolean;
  /** Whether most fields are a tool's parameters, whose names say nothing about the kinds of ids. */
  hasToolFields?: boolean;
  /** Whether the audit log does not follow the caller into the handler. Only for busy routes that change no rights. */
  skipsActor?: boolean;
  /**
   * By default, a request uses the histories that it names, which restores expired ones. `none` is for routes that list
   * or delete histories, and `progress` for those that the web client polls for the states of jobs.
   */
  historyUse?: 'none' | 'progress' | undefined;
}

/** The rules that a module may state for all its routes. The others need a decision for each route. */
type SharedRules = Omit<RouteRules, 'changesState' | 'createsItem' | 'revealsUser' | 'submitsJobs'>;

declare module 'fastify' {
  interface FastifyContextConfig extends RouteRules {
    /** The rules of the route and of its module, once they are checked. Unset if no route matched. */
    checkedRules?: RouteRules;
  }
}

const sharedRules = new WeakMap<FastifyInstance, SharedRules>();

/** Returns the options of a route with these rules, which may include `UNCOMPRESSED`. */
export function rules({ compress, ...config }: RouteRules & { compress?: false }): {
  config: RouteRules;
  compress?: false;
} {
  return compress === undefined ? { config } : { config, compress };
}

/** Returns the options of a GET route that changes nothing. */
export function reads(more: Omit<Parameters<typeof rules>[0], 'changesState' | 'createsItem'> = {}) {
  return rules({ ...more, changesState: false });
}

/** Returns a view of `app` whose routes have these rules, unless they state others. */
export function withRules(app: FastifyInstance, shared: SharedRules): FastifyInstance {
  const view: FastifyInstance = Object.create(app);
  sharedRules.set(view, shared);
  return view;
}

/** Combines a route's own rules with those of the view through which it was added. */
export function combineRules(app: FastifyInstance, own: RouteRules = {}): RouteRules {
  const shared = sharedRules.get(app);
  return { ...shared, ...own, ids: { ...shared?.ids, ...own.ids } };
}

/** The web client's pages on which an administrator works with this node. */
const ADMIN_PAGES = /^\/(admin|data_manager|forms)([/?]|$)|^\/user\/(login|logout|create)(\?|$)/;

/**
 * The rules of a request that matches no route. It gets one of the web client's pages or an error, and changes nothing.
 * An administrator's call of the API gets its error here, because a route that only their home has would change that node.
 */
const UNMATCHED_REQUEST_RULES: RouteRules = {
  changesState: false,
  administration: ({ url }) => isApiPath(url) || ADMIN_PAGES.test(url),
};

export function getRouteRules(request: FastifyRequest): RouteRules {
  return request.routeOptions.config?.checkedRules ?? UNMATCHED_REQUEST_RULES;
}
