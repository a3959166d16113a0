import { describe, expect, it } from 'vitest';
import { chooseNearerHome } from '../../../coordinator/homes/nearer-home.js';
import { listInstitutionOffers } from '../../../coordinator/members/institution-offers.js';
import type { PeerRecord } from '../../../coordinator/members/peer.js';
import {
  chooseBestNodeForUser,
  chooseNodeForNewcomer,
  type UserRoutingCandidateNode,
} from '../../../coordinator/members/routing.js';
import { createRegistryPeer } from './registry-peer.js';

const UPPSALA = { lat: 59.86, lon: 17.64 };
const OSLO = { lat: 59.91, lon: 10.75 };
const MELBOURNE = { lat: -37.81, lon: 144.96 };

/** Creates a routing candidate whose institution is the first letter of its PeerId. */
function node(peerId: string, change: Partial<UserRoutingCandidateNode> = {}): UserRoutingCandidateNode {
  const load = { slots: 2, queued: 0, running: 0, assigned: 0 };
  return { peerId, name: peerId.charAt(0), state: 'serving', routable: true, location: UPPSALA, ...load, ...change };
}

describe('the node for a newcomer', () => {
  const far = node('m1', { location: MELBOURNE });

  it.each([8, 100_000])('is not at another institution because %i jobs wait', (queued) => {
    const nodes = [node('u1', { queued, running: 2 }), far];
    expect(chooseBestNodeForUser({ client: UPPSALA }, nodes).node).toBe('m1');
    expect(chooseNodeForNewcomer({ client: UPPSALA }, nodes).ranked.map(({ peerId }) => peerId)).toEqual(['u1', 'm1']);
  });

  it("is the less busy one of the nearest institution's nodes", () => {
    const nodes = [node('u1', { queued: 8, running: 2 }), node('u2'), far];
    expect(chooseNodeForNewcomer({ client: UPPSALA }, nodes).node).toBe('u2');
  });

  it("is that institution's node that takes registrations, if it has one", () => {
    const closed = node('u1', { isClosed: true });
    expect(chooseNodeForNewcomer({ client: UPPSALA }, [closed, node('u2', { queued: 8 }), far]).node).toBe('u2');
    expect(chooseNodeForNewcomer({ client: UPPSALA }, [closed, far]).node).toBe('u1');
  });
});

describe('the institutions offered to a newcomer', () => {
  const rules = (change: Partial<NonNullable<PeerRecord['signUp']>>) => ({
    signUp: { takesPasswords: true, hasOwnSignIn: false, domains: null, ...change },
  });
  const own = rules({ domains: ['uu.example', '*.uu.example'] });

  it('begin with the one that names the domain, also while it is down', () => {
    const peers = [createRegistryPeer('near', rules({})), createRegistryPeer('own', own, 0)];
    expect(listInstitutionOffers(peers, ['near'], 'lab.uu.example')).toMatchObject([
      { name: 'own', namesDomain: true, admission: 'password', isAvailable: false },
      { name: 'near', namesDomain: false, admission: 'password', isAvailable: true },
    ]);
  });

  it('are otherwise ordered by distance, and say how each admits', () => {
    const peers = [
      createRegistryPeer('old'),
      createRegistryPeer('provider', rules({ takesPasswords: false, hasOwnSignIn: true })),
      createRegistryPeer('closed', rules({ takesPasswords: false })),
      createRegistryPeer('own', own),
      createRegistryPeer('gone', { state: 'drained' }),
    ];
    const offers = listInstitutionOffers(peers, ['own', 'closed', 'provider', 'old'], 'notuu.example');
    expect(offers.map(({ name, admission }) => `${name} ${admission}`)).toEqual([
      'own other-domains',
      'closed closed',
      'provider own-sign-in',
      'old password',
    ]);
  });

  it('name an institution once, with its node that can take the registration', () => {
    const peers = [
      createRegistryPeer('down', { ...own, name: 'u' }, 0),
      createRegistryPeer('up', { ...own, name: 'u' }),
    ];
    expect(listInstitutionOffers(peers, ['up'], 'uu.example')).toMatchObject([{ node: 'up', isAvailable: true }]);
  });
});

describe('the offer of a nearer home', () => {
  const home = node('m1', { location: MELBOURNE });
  const offer = (...others: UserRoutingCandidateNode[]) =>
    chooseNearerHome({ client: UPPSALA, home: 'm1' }, [home, ...others])?.node;

  it('is the nearest node, even with a queue', () => {
    expect(offer(node('o1', { location: OSLO }), node('u1', { queued: 8, running: 2 }))).toBe('u1');
  });

  it.each<Partial<UserRoutingCandidateNode>>([{ routable: false }, { isFull: true }, { state: 'draining' }])(
    'omits a node with %o',
    (change) => expect(offer(node('u1', change))).toBeUndefined(),
  );

  it('is not made for a small gain, or without a location', () => {
    const nodes = [node('o1', { location: OSLO }), node('u1')];
    expect(chooseNearerHome({ client: UPPSALA, home: 'o1' }, nodes)).toBeUndefined();
    expect(chooseNearerHome({ client: undefined, home: 'm1' }, [home, ...nodes])).toBeUndefined();
  });
});
