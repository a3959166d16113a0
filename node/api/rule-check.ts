/** Stops the start if a route omits a rule that it must state. See http/route-rules.ts. */
import type { FastifyInstance } from 'fastify';
import { combineRules, type RouteRules } from './http/route-rules.js';
import { listRouteParameters } from './imported/id-kinds.js';
import { findUserIdName } from './users/proxy-guard.js';

/** Checks every route that is added afterwards. */
export function installRouteRuleCheck(app: FastifyInstance): void {
  app.addHook('onRoute', function (route) {
    const methods = [route.method].flat();
    const rules = combineRules(this, route.config);
    // A public route has no caller whose rights it could use, and its ids are not translated.
    const faults = route.config?.public ? [] : findRuleFaults(methods, route.url, rules);
    if (faults.length > 0) {
      const name = `${methods.join(', ')} ${route.url}`;
      throw new Error(`The route ${name} ${faults.join(', and ')}. See "Adding a route" in CONTRIBUTING.md.`);
    }
    route.config = { ...route.config, checkedRules: rules };
  });
}

function findRuleFaults(methods: readonly string[], route: string, rules: RouteRules): string[] {
  const faults: string[] = [];
  if (methods.includes('GET') && rules.changesState === undefined) faults.push('must state `changesState`');
  for (const { name, kind } of listRouteParameters(route, rules.ids)) {
    if (kind === undefined) faults.push(`must state the kind of "${name}" in \`ids\``);
  }
  const takesUser = findUserIdName(route, rules) !== undefined;
  if (takesUser && rules.revealsUser === undefined)
    faults.push("must state `revealsUser`, because it takes a user's id");
  if (!takesUser && rules.revealsUser) faults.push("must name the user's id in `ids`, because it states `revealsUser`");
  return faults;
}
