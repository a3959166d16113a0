/**
 * Opens every page of Galaxy's client as the role that it is for, and looks for its content. client-basics.test.ts checks
 * that the tables cover the client's router.
 */
import { afterAll, beforeAll, describe } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { WalkItems } from '../support/client-walk/published-items.js';
import { WALK_ROLES } from '../support/client-walk/roles.js';
import { startWalkNode } from '../support/client-walk/walk-node.js';
import { ClientWalker, listExpectations } from '../support/client-walk/walker.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let url: string;
let items: WalkItems;

beforeAll(async () => {
  ({ url, items } = await startWalkNode(scratch.path, getLoopbackAddress(3, 9)));
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(WALK_ROLES)('as $role', ({ role, username, tables }) => {
  let walker: ClientWalker;
  beforeAll(async () => {
    walker = await ClientWalker.open(`pages-${role}`, url, items, username);
  });
  afterAll(() => walker?.browser.close());

  it('an unknown address says that it has no page', () =>
    walker.visit('/no/such/page', { shows: ['There is no page at this address'], isLoaded: true }));

  describe.each(Object.entries(tables))('%s:', (_subject, table) => {
    for (const [address, expectation] of listExpectations(table))
      it(`${address} shows its content`, () => walker.visit(address, expectation));
  });
});
