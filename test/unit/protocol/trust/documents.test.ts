import * as fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  getCredentialValidity,
  issueMemberCredential,
  MEMBER_CREDENTIAL_GRACE_MS,
  MEMBER_CREDENTIAL_LIFETIME_MS,
  MEMBER_CREDENTIAL_RENEW_AFTER_MS,
  verifyMemberCredential,
} from '../../../../protocol/trust/credential.js';
import { COORDINATOR_TERM_MAX, composeEpochFromCoordinatorTerm } from '../../../../protocol/trust/epoch.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import {
  assertInvitationNotExpired,
  hashInvitationSecret,
  issueInvitation,
  parseInvitation,
} from '../../../../protocol/trust/invitation.js';
import { checkLease, issueLease } from '../../../../protocol/trust/lease.js';
import { issueRevocation, verifyMemberRevocation } from '../../../../protocol/trust/revocation.js';
import { signToken } from '../../../../protocol/trust/signed.js';
import {
  hashSignInTicketNonce,
  issueSignInTicket,
  SIGN_IN_TICKET_LIFETIME_MS,
  verifySignInTicket,
} from '../../../../protocol/trust/ticket.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../../../protocol/wire/limits.js';

const NOW = Date.UTC(2026, 2, 1);
const DAY = 24 * 3600 * 1000;
const NETWORK = 'nordic';
const ACCOUNT = '00a1b2c3d4e5f607';
let coordinator: NodeKey;
let node: NodeKey;
let stranger: NodeKey;

beforeAll(async () => {
  [coordinator, node, stranger] = await Promise.all([NodeKey.generate(), NodeKey.generate(), NodeKey.generate()]);
});

const corruptSignature = (token: string) => token.slice(0, -2) + (token.endsWith('AA') ? 'BA' : 'AA');
const code = (expected: string) => expect.objectContaining({ code: expected });

describe('a credential', () => {
  const subject = () => ({
    network: NETWORK,
    peerId: node.peerId,
    name: 'Uppsala University',
    nodeNumber: 3,
    location: { lat: 59.86, lon: 17.64 },
  });

  it('identifies the node for 90 days', () => {
    const { token, credential } = issueMemberCredential(coordinator, subject(), NOW);
    expect(verifyMemberCredential(token, { network: NETWORK, coordinator: coordinator.peerId })).toEqual(credential);
    expect(credential).toEqual({ ...subject(), issuedAt: NOW, expiresAt: NOW + 90 * DAY });
  });

  it('is valid only when signed by this network’s coordinator', () => {
    const forged = issueMemberCredential(stranger, subject(), NOW).token;
    const expected = { network: NETWORK, coordinator: coordinator.peerId };
    expect(() => verifyMemberCredential(forged, expected)).toThrow(code('trust/wrong-signer'));
    const elsewhere = issueMemberCredential(coordinator, { ...subject(), network: 'other' }, NOW).token;
    expect(() => verifyMemberCredential(elsewhere, expected)).toThrow(code('trust/wrong-network'));
  });

  it('is due for renewal after a third of its lifetime, and expires at the end', () => {
    const { credential } = issueMemberCredential(coordinator, subject(), NOW);
    const at = (ms: number, heard = NOW + ms) => getCredentialValidity(credential, NOW + ms, heard).state;
    expect(at(0)).toBe('fresh');
    expect(at(MEMBER_CREDENTIAL_RENEW_AFTER_MS - 1)).toBe('fresh');
    expect(at(MEMBER_CREDENTIAL_RENEW_AFTER_MS)).toBe('renew');
    expect(at(MEMBER_CREDENTIAL_LIFETIME_MS - 1)).toBe('renew');
    expect(at(MEMBER_CREDENTIAL_LIFETIME_MS)).toBe('expired');
  });

  it('is honoured for 30 days after expiry by peers that have had no contact with the coordinator since', () => {
    const { credential } = issueMemberCredential(coordinator, subject(), NOW);
    const end = credential.expiresAt;
    expect(getCredentialValidity(credential, end + DAY, end - 1)).toMatchObject({ state: 'grace', honoured: true });
    expect(getCredentialValidity(credential, end + DAY, 0)).toMatchObject({ state: 'grace', honoured: true });
    expect(getCredentialValidity(credential, end + DAY, end)).toMatchObject({ state: 'expired', honoured: false });
    expect(getCredentialValidity(credential, end + MEMBER_CREDENTIAL_GRACE_MS - 1, 0).honoured).toBe(true);
    expect(getCredentialValidity(credential, end + MEMBER_CREDENTIAL_GRACE_MS, 0).honoured).toBe(false);
  });

  it('dated in the future is honoured only within the allowed clock skew', () => {
    const { credential } = issueMemberCredential(coordinator, subject(), NOW);
    expect(getCredentialValidity(credential, NOW - REGISTRATION_CLOCK_SKEW_MS_MAX, 0).honoured).toBe(true);
    expect(getCredentialValidity(credential, NOW - REGISTRATION_CLOCK_SKEW_MS_MAX - 1, 0).state).toBe('early');
  });

  it('is not issued for a node number in the standalone range, or for invalid coordinates', () => {
    expect(() => issueMemberCredential(coordinator, { ...subject(), nodeNumber: 2 ** 17 }, NOW)).toThrow();
    expect(() => issueMemberCredential(coordinator, { ...subject(), location: { lat: 91, lon: 0 } }, NOW)).toThrow();
  });
});

describe('a lease', () => {
  it('of epoch 0 must be signed by the node that it names', () => {
    const own = issueLease(node, { account: ACCOUNT, epoch: 0, node: node.peerId }, NOW);
    expect(checkLease(own, { coordinator: undefined })).toMatchObject({
      account: ACCOUNT,
      epoch: 0,
      node: node.peerId,
    });
    expect(checkLease(own, { coordinator: coordinator.peerId }).node).toBe(node.peerId);
    expect(() => issueLease(stranger, { account: ACCOUNT, epoch: 0, node: node.peerId }, NOW)).toThrow();
    for (const signer of [stranger, coordinator]) {
      const forged = signToken(signer, 'lease', { account: ACCOUNT, epoch: 0, node: node.peerId, issuedAt: NOW });
      expect(() => checkLease(forged, { coordinator: coordinator.peerId })).toThrow(code('trust/wrong-signer'));
    }
  });

  it('of any other epoch must be signed by the coordinator, and is invalid without one', () => {
    const granted = issueLease(
      coordinator,
      { account: ACCOUNT, epoch: composeEpochFromCoordinatorTerm(1, 5), node: node.peerId },
      NOW,
    );
    expect(checkLease(granted, { coordinator: coordinator.peerId }).epoch).toBe(2 ** 32 + 5);
    expect(() => checkLease(granted, { coordinator: undefined })).toThrow(code('trust/wrong-signer'));
    expect(() => checkLease(granted, { coordinator: stranger.peerId })).toThrow(code('trust/wrong-signer'));
    const self = signToken(node, 'lease', { account: ACCOUNT, epoch: 1, node: node.peerId, issuedAt: NOW });
    expect(() => checkLease(self, { coordinator: coordinator.peerId })).toThrow(code('trust/wrong-signer'));
  });
});

describe('an epoch', () => {
  it('encodes a term and a counter, and is ordered by term first', async () => {
    await fc.assert(
      fc.property(
        fc.nat({ max: COORDINATOR_TERM_MAX - 1 }),
        fc.nat({ max: 2 ** 32 - 1 }),
        fc.nat({ max: 2 ** 32 - 1 }),
        (term, n, m) => {
          const epoch = composeEpochFromCoordinatorTerm(term, n);
          expect([BigInt(epoch) >> 32n, BigInt(epoch) & 0xffffffffn]).toEqual([BigInt(term), BigInt(n)]);
          expect(Number.isSafeInteger(epoch)).toBe(true);
          expect(composeEpochFromCoordinatorTerm(term + 1, m)).toBeGreaterThan(epoch);
        },
      ),
    );
    expect(() => composeEpochFromCoordinatorTerm(0, 2 ** 32)).toThrow();
    expect(() => composeEpochFromCoordinatorTerm(-1, 0)).toThrow();
  });
});

describe('an invitation', () => {
  const invitation = () => ({
    network: NETWORK,
    lobby: ['/ip4/192.0.2.1/tcp/4002'],
    secret: 'ab'.repeat(16),
    name: 'Uppsala University',
    location: null,
    expiresAt: NOW + 7 * DAY,
  });

  it('is one line that can be pasted despite added white space, quotes or line wrapping', () => {
    const line = issueInvitation(coordinator, invitation());
    expect(line).toMatch(/^galaxy-invite:\S+$/);
    const expected = { ...invitation(), coordinator: coordinator.peerId };
    const wrapped = `${line.slice(0, 80)}\n  ${line.slice(80)}`;
    for (const pasted of [line, `  ${line}\n`, `"${line}"`, wrapped]) expect(parseInvitation(pasted)).toEqual(expected);
  });

  it('that is malformed or forged gets one clear error', async () => {
    const line = issueInvitation(coordinator, invitation());
    const other = signToken(coordinator, 'credential', {});
    const stolen = signToken(stranger, 'invitation', { ...invitation(), coordinator: coordinator.peerId });
    for (const bad of [
      '',
      'hello',
      line.slice(14),
      line.slice(0, -5),
      `${line}x`,
      'galaxy-invite:',
      `galaxy-invite:${other}`,
      `galaxy-invite:${stolen}`,
      line.repeat(30),
    ]) {
      expect(() => parseInvitation(bad)).toThrow(code('trust/invitation-malformed'));
    }
    await fc.assert(
      fc.property(fc.nat({ max: line.length - 1 }), (at) => {
        const changed = line.slice(0, at) + (line[at] === 'A' ? 'B' : 'A') + line.slice(at + 1);
        expect(() => parseInvitation(changed)).toThrow(code('trust/invitation-malformed'));
      }),
    );
  });

  it('expires, and the error names the invitee and the date', () => {
    expect(() => assertInvitationNotExpired(invitation(), NOW)).not.toThrow();
    expect(() => assertInvitationNotExpired(invitation(), NOW + 7 * DAY)).toThrow(/Uppsala University.*2026-03-08/);
  });

  it('is stored only as the hash of its secret', () => {
    expect(hashInvitationSecret('ab'.repeat(16))).toMatch(/^[0-9a-f]{64}$/);
    expect(hashInvitationSecret('ab'.repeat(16))).not.toBe(hashInvitationSecret('ac'.repeat(16)));
  });
});

describe('a revocation', () => {
  it('is valid only when signed by this network’s coordinator', () => {
    const content = {
      network: NETWORK,
      number: composeEpochFromCoordinatorTerm(0, 1),
      peerId: node.peerId,
      name: 'Uppsala',
      reason: 'left',
    };
    const expected = { network: NETWORK, coordinator: coordinator.peerId };
    const token = issueRevocation(coordinator, content, NOW);
    expect(verifyMemberRevocation(token, expected)).toEqual({ ...content, issuedAt: NOW });
    expect(() => verifyMemberRevocation(issueRevocation(stranger, content, NOW), expected)).toThrow(
      code('trust/wrong-signer'),
    );
    const elsewhere = issueRevocation(coordinator, { ...content, network: 'other' }, NOW);
    expect(() => verifyMemberRevocation(elsewhere, expected)).toThrow(code('trust/wrong-network'));
  });
});

describe('a ticket', () => {
  const nonce = 'a cookie';
  const issue = (change: Partial<Parameters<typeof issueSignInTicket>[1]> = {}, signer = coordinator) =>
    issueSignInTicket(
      signer,
      { id: 'cd'.repeat(16), account: ACCOUNT, node: node.peerId, nonceHash: hashSignInTicketNonce(nonce), ...change },
      NOW,
    );
  const expected = (change: object = {}) => ({
    issuedBy: (signer: string) => signer === coordinator.peerId,
    node: node.peerId,
    nonce,
    now: NOW,
    ...change,
  });

  it('is valid for its node and browser, and carries the last acknowledged version vector', () => {
    const vector = { [`${ACCOUNT}/0/0123456789abcdef`]: 17 };
    expect(verifySignInTicket(issue({ vector }), expected())).toMatchObject({ account: ACCOUNT, vector });
    expect(verifySignInTicket(issue({ nonceHash: null }), expected({ nonce: undefined })).account).toBe(ACCOUNT);
  });

  it('is rejected with a reason for the wrong node, browser, issuer, time or signature', () => {
    const cases: [string, () => unknown][] = [
      ['another node', () => verifySignInTicket(issue(), expected({ node: stranger.peerId }))],
      ['another browser', () => verifySignInTicket(issue(), expected({ nonce: 'other' }))],
      ['another browser', () => verifySignInTicket(issue(), expected({ nonce: undefined }))],
      ['issuer is not trusted', () => verifySignInTicket(issue({}, stranger), expected())],
      [
        'expired',
        () =>
          verifySignInTicket(
            issue(),
            expected({ now: NOW + SIGN_IN_TICKET_LIFETIME_MS + REGISTRATION_CLOCK_SKEW_MS_MAX }),
          ),
      ],
      ['future', () => verifySignInTicket(issue(), expected({ now: NOW - REGISTRATION_CLOCK_SKEW_MS_MAX - 1 }))],
      ['changed', () => verifySignInTicket(corruptSignature(issue()), expected())],
    ];
    for (const [reason, check] of cases) {
      expect(check).toThrow(expect.objectContaining({ code: 'trust/ticket-refused' }));
      expect(check).toThrow(new RegExp(reason));
    }
    const lasting = signToken(coordinator, 'ticket', {
      id: 'cd'.repeat(16),
      account: ACCOUNT,
      node: node.peerId,
      nonceHash: null,
      issuedAt: NOW,
      expiresAt: NOW + DAY,
    });
    expect(() => verifySignInTicket(lasting, expected())).toThrow(/too long/);
  });

  it('tolerates the maximum allowed clock skew', () => {
    for (const skew of [-REGISTRATION_CLOCK_SKEW_MS_MAX, REGISTRATION_CLOCK_SKEW_MS_MAX]) {
      expect(verifySignInTicket(issue(), expected({ now: NOW + skew })).account).toBe(ACCOUNT);
    }
  });
});
