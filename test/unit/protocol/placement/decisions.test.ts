import { expect, it } from 'vitest';
import {
  type DataOwnerPlacementRules,
  type DataPlacementNodeTraits,
  findHostingRuleViolation,
  findStorageRuleViolation,
  intersectAllowLists,
} from '../../../../protocol/placement/decisions.js';

const owner: DataOwnerPlacementRules = { institution: 'Uppsala', maySendTo: null, isLocalOnly: false };
const node: DataPlacementNodeTraits = {
  institution: 'Lyon',
  hasRegistered: true,
  isOrigin: false,
  mayHoldFrom: null,
  hosts: null,
};

it.each<[string, Partial<DataOwnerPlacementRules>, Partial<DataPlacementNodeTraits>, boolean]>([
  ['an unrestricted account at an unregistered node', {}, { hasRegistered: false }, true],
  [
    'a restricted account at an allowed but unregistered node',
    { maySendTo: ['Lyon'] },
    { hasRegistered: false },
    false,
  ],
  [
    'a restricted account at the unregistered node that created it',
    { maySendTo: [] },
    { hasRegistered: false, isOrigin: true },
    true,
  ],
  [
    'a local-only account at the unregistered node that created it',
    { isLocalOnly: true },
    { hasRegistered: false, isOrigin: true },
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
    'an account at a node of the same institution whose lists are empty',
    { maySendTo: [] },
    { institution: 'Uppsala', mayHoldFrom: [], hosts: [] },
    true,
  ],
])('decides on %s', (_case, ofOwner, ofNode, isAllowed) => {
  for (const findViolation of [findStorageRuleViolation, findHostingRuleViolation]) {
    expect(findViolation({ ...owner, ...ofOwner }, { ...node, ...ofNode }) === undefined).toBe(isAllowed);
  }
});

it("intersects the allow-lists of an institution's nodes", () => {
  expect(intersectAllowLists([['Lyon', 'Delft'], null, ['Delft', 'Porto']])).toEqual(['Delft']);
  expect(intersectAllowLists([null])).toBeNull();
});
