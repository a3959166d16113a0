import { expect, it } from 'vitest';
import { isOwnInstitutionUser, type UserOriginInfo } from '../../../../node/accounts/own-users.js';
import type { Credential } from '../../../../protocol/trust/credential.js';

const nodes = [
  { peerId: 'self', name: 'Alpha', nodeNumber: 1 },
  { peerId: 'sibling', name: 'Alpha', nodeNumber: 2 },
  { peerId: 'other', name: 'Beta', nodeNumber: 3 },
] as Credential[];
const members = {
  list: () => nodes,
  institutionOf: (peer: string) => nodes.find(({ peerId }) => peerId === peer)?.name,
};
const DRAWN = 2 ** 17;

it.each<[string, boolean, number, Partial<UserOriginInfo>]>([
  ['at a stand-alone node', true, DRAWN, { self: undefined }],
  ['here', true, 1, { members: undefined }],
  ['here before joining', true, DRAWN, { isFromBeforeJoining: true }],
  ['at a sibling', true, 2, {}],
  ['at a sibling before it joined', true, DRAWN, { origin: 'sibling' }],
  ['at another institution', false, 3, {}],
  ['at another institution, under an id with our number', false, 1, { origin: 'other' }],
  ['at an unknown node', false, DRAWN, {}],
])('a user who signed up %s is our own: %s', (_where, expected, nodeNumber, facts) => {
  const account = (nodeNumber << 5).toString(16).padStart(16, '0');
  expect(
    isOwnInstitutionUser(account, { self: nodes[0], isFromBeforeJoining: false, origin: undefined, members, ...facts }),
  ).toBe(expected);
});
