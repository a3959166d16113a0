import { expect, it } from 'vitest';
import { isOwnInstitutionUser, type OwnInstitutionUserCheckInput } from '../../../../node/accounts/own-users.js';
import type { MemberCredential } from '../../../../protocol/trust/credential.js';

const nodes = [
  { peerId: 'self', name: 'Alpha', nodeNumber: 1 },
  { peerId: 'sibling', name: 'Alpha', nodeNumber: 2 },
  { peerId: 'other', name: 'Beta', nodeNumber: 3 },
] as MemberCredential[];
const members = {
  list: () => nodes,
  institutionOf: (peer: string) => nodes.find(({ peerId }) => peerId === peer)?.name,
};
const RANDOM_NODE_NUMBER = 2 ** 17;

it.each<[string, boolean, number, Partial<OwnInstitutionUserCheckInput>]>([
  ['at a standalone node', true, RANDOM_NODE_NUMBER, { self: undefined }],
  ['at this node', true, 1, { members: undefined }],
  ['at this node before it joined', true, RANDOM_NODE_NUMBER, { isFromBeforeJoining: true }],
  ['at a node of the same institution', true, 2, {}],
  ['at a node of the same institution before it joined', true, RANDOM_NODE_NUMBER, { origin: 'sibling' }],
  ['at another institution', false, 3, {}],
  ['at another institution, under an id with this node’s number', false, 1, { origin: 'other' }],
  ['at an unknown node', false, RANDOM_NODE_NUMBER, {}],
])('a user who signed up %s belongs to this institution: %s', (_where, expected, nodeNumber, info) => {
  const account = (nodeNumber << 5).toString(16).padStart(16, '0');
  expect(
    isOwnInstitutionUser(account, { self: nodes[0], isFromBeforeJoining: false, origin: undefined, members, ...info }),
  ).toBe(expected);
});
