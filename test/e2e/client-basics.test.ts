/** The part of the walk through Galaxy's client that runs for every change: what a newcomer and a reader try first. */
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import { CONVERT_TABLE, SHOW_PLOT } from '../support/client-walk/controls.js';
import { findFamilyGaps, findRouteGaps, NO_COVERAGE_GAPS } from '../support/client-walk/coverage.js';
import { DATATYPE_SAMPLES } from '../support/client-walk/datatype-samples.js';
import { WALKED_ADDRESSES } from '../support/client-walk/roles.js';
import { HTML_PAGE, PUBLISHED_HISTORY } from '../support/client-walk/visitor-pages.js';
import { startWalkNetwork } from '../support/client-walk/walk-network.js';
import { ClientWalker } from '../support/client-walk/walker.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let visitor: ClientWalker;
let user: ClientWalker;

beforeAll(async () => {
  const { network, items } = await startWalkNetwork(scratch.path);
  [visitor, user] = await Promise.all([
    ClientWalker.open('basics-visitor', network.networkUrl, items),
    ClientWalker.open('basics-user', network.node('home').ready.url, items, 'ada'),
  ]);
});
afterAll(async () => {
  await Promise.all([visitor?.browser.close(), user?.browser.close()]);
  await killAllPrograms();
  scratch.remove();
});

describe('the walk has an expectation', () => {
  it("for each route of the client's router, and no other", async () => {
    const gaps = findRouteGaps(await user.listRoutes(), WALKED_ADDRESSES);
    expect(gaps, 'Update the tables of pages in test/support/client-walk').toEqual(NO_COVERAGE_GAPS);
  });

  it("for each family in the node's datatype registry, and no other", () => {
    const gaps = findFamilyGaps(createDatatypes().all(), Object.keys(DATATYPE_SAMPLES));
    expect(gaps, 'Update test/support/client-walk/datatype-samples.ts').toEqual(NO_COVERAGE_GAPS);
  });
});

it("a visitor opens a published link at the network's address", () =>
  visitor.visit('/u/ada/h/phage-history', PUBLISHED_HISTORY));

describe('a user', () => {
  it('sees a plot with the eye', () => user.visit('/', SHOW_PLOT, 'plot'));
  it('converts a table with the pencil', () => user.visit('/', CONVERT_TABLE, 'convert'));
  it('reads a page in HTML', () => user.visit('/published/page?id={htmlPage}', { shows: HTML_PAGE.shows }));
});
