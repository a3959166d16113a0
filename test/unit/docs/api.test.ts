/** Checks that the support state of each Galaxy endpoint in docs/reference/api.md matches the node's routes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { EMPTY_LIST_ENDPOINTS } from '../../../node/api/site/unimplemented.js';
import { escapeTableCell, expectSection, formatMarkdownTable, readDocSection } from '../../fixtures/docs/markdown.js';
import { closeTestApis, openTestApi } from '../../fixtures/node/api/data-api.js';
import {
  type Endpoint,
  findRoutesForEndpoint,
  listGalaxyEndpoints,
  matchesWildcardRoute,
} from '../../support/galaxy-endpoints.js';

const FILE = 'docs/reference/api.md';
const UPDATE_HINT = 'run `UPDATE_DOCS=1 npx vitest run test/unit/docs/api.test.ts`';
const ALWAYS_EMPTY = 'always an empty list';

type State = 'supported' | 'partial' | 'absent';

interface Row {
  state: State;
  remark: string;
}

/** Reads the hand-written state and remark of each endpoint from the document. */
function readDocumentedRows(): Map<string, Row> {
  const rows = readDocSection(FILE, 'endpoints').matchAll(/^\| `([^`]+)` \| (supported|partial|absent) \|(.*)\|$/gm);
  return new Map(
    [...rows].map(([, name, state, remark]) => [
      name as string,
      { state: state as State, remark: remark?.trim() ?? '' },
    ]),
  );
}

/**
 * Returns the expected row for an endpoint. The routes determine whether it exists; remarks on gaps are hand-written.
 */
function getExpectedRow(endpoint: Endpoint, routes: readonly Endpoint[], row: Row | undefined): Row {
  if (findRoutesForEndpoint(endpoint, routes).length > 0) {
    if (EMPTY_LIST_ENDPOINTS.includes(endpoint.path)) return { state: 'partial', remark: ALWAYS_EMPTY };
    if (!row || row.state === 'absent' || row.remark === ALWAYS_EMPTY) return { state: 'supported', remark: '' };
    return row;
  }
  // A wildcard route does not reveal which paths it handles, so trust the documented row.
  if (row && routes.some((route) => matchesWildcardRoute(endpoint, route))) return row;
  return { state: 'absent', remark: row?.state === 'absent' ? row.remark : '' };
}

const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;

function resourceOf({ path }: Endpoint): string {
  const [first, second] = path.split('/').slice(1);
  return first === 'api' ? (second as string) : (first as string);
}

describe('docs/reference/api.md', () => {
  const endpoints = listGalaxyEndpoints();
  let routes: readonly Endpoint[];
  beforeAll(async () => {
    ({ routes } = await openTestApi());
  });
  afterAll(closeTestApis);

  it('has a row for each Galaxy endpoint that matches the routes', () => {
    expect(endpoints.length).toBeGreaterThan(400);
    const rows = readDocumentedRows();
    const expected = endpoints.map((endpoint) => ({
      endpoint,
      name: nameOf(endpoint),
      row: getExpectedRow(endpoint, routes, rows.get(nameOf(endpoint))),
    }));
    const parts = [...new Set(endpoints.map(resourceOf))].sort().flatMap((resource) => [
      `### ${resource}`,
      formatMarkdownTable(
        ['endpoint', 'state', 'remark'],
        expected
          .filter(({ endpoint }) => resourceOf(endpoint) === resource)
          .map(({ name, row }) => [`\`${name}\``, row.state, row.remark]),
      ),
    ]);
    if (process.env.UPDATE_DOCS !== '1') {
      const wrong = expected
        .filter(({ name, row }) => rows.get(name)?.state !== row.state)
        .map(({ name, row }) => `${name} is ${row.state}, not ${rows.get(name)?.state ?? 'listed'}`);
      expect(wrong, UPDATE_HINT).toEqual([]);
    }
    expectSection(FILE, 'endpoints', parts.join('\n\n'));
  });

  it('explains what is missing from each partial endpoint', () => {
    const unexplained = [...readDocumentedRows()].filter(
      ([, { state, remark }]) => state === 'partial' && remark === '',
    );
    expect(unexplained.map(([name]) => name)).toEqual([]);
  });

  it('also lists all other routes', () => {
    const typed = new Set(endpoints.flatMap((endpoint) => findRoutesForEndpoint(endpoint, routes)));
    const remarks = new Map(
      [...readDocSection(FILE, 'other routes').matchAll(/^\| `([^`]+)` \|(.*)\|$/gm)].map(([, name, remark]) => [
        name as string,
        remark?.trim() ?? '',
      ]),
    );
    const rest = routes
      .filter((route) => route.method !== 'HEAD' && !typed.has(route))
      .sort((a, b) => (a.path < b.path ? -1 : a.path > b.path ? 1 : 0));
    const rows = rest.map((route) => [`\`${nameOf(route)}\``, escapeTableCell(remarks.get(nameOf(route)) ?? '')]);
    expectSection(FILE, 'other routes', formatMarkdownTable(['route', 'remark'], rows));
  });
});
