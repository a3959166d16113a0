import { expect, it } from 'vitest';
import {
  intersection,
  type NodeFacts,
  type OwnerFacts,
  whyNotHeld,
  whyNotHosted,
} from '../../../../protocol/placement/verdict.js';

const owner: OwnerFacts = { institution: 'Uppsala', maySendTo: null, isLocalOnly: false };
const node: NodeFacts = { institution: 'Lyon', knowsRules: true, isOrigin: false, mayHoldFrom: null, hosts: null };

it.each<[string, Partial<OwnerFacts>, Partial<NodeFacts>, boolean]>([
  ['an unrestricted account at an older node', {}, { knowsRules: false }, true],
  ['a restricted account at an allowed but older node', { maySendTo: ['Lyon'] }, { knowsRules: false }, false],
  [
    'a restricted account at the older node that created it',
    { maySendTo: [] },
    { knowsRules: false, isOrigin: true },
    true,
  ],
  [
    'a local-only account at the older node that created it',
    { isLocalOnly: true },
    { knowsRules: false, isOrigin: true },
    false,
  ],
  ['a restricted account at an unknown member', { maySendTo: ['Lyon'] }, { institution: undefined }, false],
  [
    'a local-only account of unknown origin at an unknown member',
    { isLocalOnly: true, institution: undefined },
    { institution: undefined },
    false,
  ],
  [
    'an account at a sibling whose lists are empty',
    { maySendTo: [] },
    { institution: 'Uppsala', mayHoldFrom: [], hosts: [] },
    true,
  ],
])('decides on %s', (_case, ofOwner, ofNode, isAllowed) => {
  for (const whyNot of [whyNotHeld, whyNotHosted]) {
    expect(whyNot({ ...owner, ...ofOwner }, { ...node, ...ofNode }) === undefined).toBe(isAllowed);
  }
});

it('allows what all nodes of an institution allow', () => {
  expect(intersection([['Lyon', 'Delft'], null, ['Delft', 'Porto']])).toEqual(['Delft']);
  expect(intersection([null])).toBeNull();
});
