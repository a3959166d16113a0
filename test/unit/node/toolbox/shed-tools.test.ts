import { expect, it } from 'vitest';
import { findToolsMatchingId } from '../../../../node/toolbox/shed-tools.js';

type Tools = ReturnType<typeof findToolsMatchingId>;

it.each([
  ['gff_filter_by_attribute', ['local', 'installed', 'bundled']],
  ['cat1', ['bundled', 'local', 'installed']],
])('gives the id %s the tool that it had in 0.4.0', (id, order) => {
  const versions = new Map([[id, [{ name: 'bundled', bundled: true }, { name: 'local' }] as Tools]]);
  const ofSheds = new Map([[id, [{ name: 'installed' }] as Tools]]);
  expect(findToolsMatchingId(id, { versions, ofSheds }).map(({ name }) => name)).toEqual(order);
});
