import { expect, it } from 'vitest';
import { rankNodesForReader } from '../../../coordinator/http/reader-routing.js';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';

const NODES = [
  { record: { name: 'closed' }, load: { refusesReaders: 'all' } },
  { record: { name: 'sign-in page' }, load: { refusesReaders: 'pages' } },
  { record: { name: 'open' }, load: {} },
] as CoordinatorPeerView[];

it.each([
  ['/u/ada/h/results', 'open'],
  ['/published/page?id=0123456789abcdef', 'open'],
  ['/api/datasets/0123456789abcdef/display', 'sign-in page'],
  ['/api/histories?key=secret', 'closed'],
  ['/histories/list', 'closed'],
  ['/user', 'closed'],
])('sends %s to the node "%s" first, and keeps the others', (url, name) => {
  const ranked = rankNodesForReader({ method: 'GET', url, headers: {} }, NODES);
  expect([ranked[0]?.record.name, ranked.length]).toEqual([name, NODES.length]);
});
