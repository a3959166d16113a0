/** Matches replay steps to the route table of a release. */
import { readReleaseRecord } from '../releases/interface.js';
import { COORDINATOR_CALLERS } from './player.js';
import type { RecordedHttpExchange } from './records.js';
import type { ReplayStep } from './steps.js';

/** The HTTP methods to cover. The framework adds the others automatically. */
const METHODS = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'];

export interface ReleaseRoute {
  /** Method, program and path, such as `GET galaxy-node /api/jobs/:id`. */
  name: string;
  pattern: RegExp;
}

/** Returns a release's routes in the router's matching order: fixed segments, then parameters, then wildcards. */
export function readReleaseRoutes(release: string): ReleaseRoute[] {
  const rank = (name: string) => name.replaceAll(':id', '}').replaceAll('*', '~');
  return Object.entries(readReleaseRecord(release, 'routes'))
    .flatMap(([subject, methods]) => methods.filter((one) => METHODS.includes(one)).map((one) => `${one} ${subject}`))
    .sort((a, b) => (rank(a) < rank(b) ? -1 : 1))
    .map((name) => {
      const source = name.replaceAll('.', '\\.').replaceAll(':id', '[^/]+').replaceAll('*', '.*');
      return { name, pattern: new RegExp(`^${source}$`) };
    });
}

export function findRouteForStep(
  routes: readonly ReleaseRoute[],
  { callers, method, path }: ReplayStep,
): string | undefined {
  const program = callers.some((caller) => COORDINATOR_CALLERS.includes(caller)) ? 'galaxy-coordinator' : 'galaxy-node';
  const request = `${method} ${program} ${path.split('?')[0]}`;
  return routes.find(({ pattern }) => pattern.test(request))?.name;
}

/** Groups a release's routes by whether recorded requests succeeded, were all rejected, or never reached them. */
export function computeRouteCoverage(release: string, exchanges: readonly RecordedHttpExchange[]) {
  const routes = readReleaseRoutes(release);
  const reachedBy = (some: readonly RecordedHttpExchange[]) =>
    new Set(some.map(({ step }) => findRouteForStep(routes, step)));
  const requested = reachedBy(exchanges);
  const served = reachedBy(
    exchanges.filter(({ outcomes }) => [...outcomes.values()].some(({ status }) => status < 400)),
  );
  const names = routes.map(({ name }) => name);
  return {
    served: names.filter((name) => served.has(name)),
    onlyRefused: names.filter((name) => requested.has(name) && !served.has(name)),
    notRequested: names.filter((name) => !requested.has(name)),
  };
}
