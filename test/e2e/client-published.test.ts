/** A visitor without an account opens published items in a network, at each kind of address. */
import { afterAll, beforeAll, describe } from 'vitest';
import type { DemoNetwork } from '../../bin/demo/network.js';
import type { WalkItems } from '../support/client-walk/published-items.js';
import { PUBLISHED_LINKS, PUBLISHED_LISTS, PUBLISHED_PAGES } from '../support/client-walk/visitor-pages.js';
import { startWalkNetwork } from '../support/client-walk/walk-network.js';
import { ClientWalker, listExpectations } from '../support/client-walk/walker.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let network: DemoNetwork;
let items: WalkItems;

beforeAll(async () => {
  ({ network, items } = await startWalkNetwork(scratch.path, ['other']));
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(['home', 'other', 'coordinator'])('a visitor at the %s address', (place) => {
  let visitor: ClientWalker;
  beforeAll(async () => {
    const url = place === 'coordinator' ? network.networkUrl : network.node(place).ready.url;
    visitor = await ClientWalker.open(`published-${place}`, url, items);
  });
  afterAll(() => visitor?.browser.close());

  for (const [address, expectation] of listExpectations({ ...PUBLISHED_LINKS, ...PUBLISHED_PAGES, ...PUBLISHED_LISTS }))
    it(`sees the content of ${address}`, () => visitor.visit(address, expectation));
});
