/** Compares the tables of expectations with the client's routes and the node's datatypes. */
import type { Datatype } from '../../../node/formats/datatypes/datatypes.js';

/** A route of the client's router, with the source of the regular expression that matches its addresses. */
export interface ClientRoute {
  path: string;
  pattern: string;
}

export interface CoverageGaps {
  withoutExpectation: string[];
  /** Expectations for something that does not exist. */
  withoutSubject: string[];
}

export const NO_COVERAGE_GAPS: CoverageGaps = { withoutExpectation: [], withoutSubject: [] };

/** The route that the node adds for addresses that the client does not know. */
const FALLBACK_ROUTE = '*';
/** Number of direct subtypes from which a datatype heads a family. */
const FAMILY_SUBTYPES_MIN = 10;

/** Assigns each address to the first route that matches it, as the router does. */
export function findRouteGaps(routes: readonly ClientRoute[], addresses: readonly string[]): CoverageGaps {
  const known = routes.filter(({ path }) => path !== FALLBACK_ROUTE);
  // A parent and its default child are one page, and their paths differ only in the final slash.
  const getPageName = ({ path }: ClientRoute) => path.replace(/\/$/, '') || '/';
  return findGaps(known.map(getPageName), addresses, (address) => {
    const route = known.find(({ pattern }) => new RegExp(pattern, 'i').test(address.replace(/\?.*/, '')));
    return route && getPageName(route);
  });
}

/** A family has the datatypes with the same MIME type and the same nearest ancestor that has many subtypes. */
export function findFamilyGaps(datatypes: readonly Datatype[], extensions: readonly string[]): CoverageGaps {
  const countSubtypes = (extension: string) => datatypes.filter(({ parents }) => parents[0] === extension).length;
  const heads = new Set(
    datatypes.map((one) => one.extension).filter((one) => countSubtypes(one) >= FAMILY_SUBTYPES_MIN),
  );
  const families = new Map(
    datatypes.map(({ extension, parents, mimetype }) => {
      const head = [extension, ...parents].find((ancestor) => heads.has(ancestor));
      return [extension, `${head} as ${mimetype}`];
    }),
  );
  return findGaps([...families.values()], extensions, (extension) => families.get(extension));
}

function findGaps(
  subjects: readonly string[],
  expectations: readonly string[],
  findSubject: (expectation: string) => string | undefined,
): CoverageGaps {
  const covered = new Set(expectations.map(findSubject));
  return {
    withoutExpectation: [...new Set(subjects)].filter((subject) => !covered.has(subject)),
    withoutSubject: expectations.filter((expectation) => findSubject(expectation) === undefined),
  };
}
