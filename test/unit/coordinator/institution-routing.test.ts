import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RecentAnonymousUsersPerNode } from '../../../coordinator/homes/recent-visitors.js';
import { chooseBestNodeForUser, type UserRoutingCandidateNode } from '../../../coordinator/members/routing.js';

const HERE = { lat: 59.86, lon: 17.64 };
const FAR = { lat: 47.99, lon: 7.85 };

/** Creates a routing candidate whose institution is the first letter of its PeerId. */
function node(peerId: string, change: Partial<UserRoutingCandidateNode> = {}): UserRoutingCandidateNode {
  const load = { slots: 4, queued: 0, running: 0, assigned: 0 };
  return { peerId, name: peerId.charAt(0), state: 'serving', routable: true, location: HERE, ...load, ...change };
}

describe('a user who must leave a home node', () => {
  const leaving = { client: HERE, institution: 'u', exclude: ['u1'] };

  it('moves within the institution, even if another institution is nearer, idle and has the log', () => {
    const sibling = node('u2', { location: FAR, running: 4, queued: 20, hasLog: false });
    const route = chooseBestNodeForUser(leaving, [node('u1'), node('f1', { hasLog: true }), sibling]);
    expect(route.ranked.map(({ peerId }) => peerId)).toEqual(['u2', 'f1']);
    expect(route.reasons).toContain('u2 is preferred because it belongs to the same institution');
  });

  it.each<[string, Partial<UserRoutingCandidateNode>]>([
    ['does not respond', { routable: false }],
    ['is away', { isAway: true }],
    ['is full', { isFull: true }],
    ['is overloaded', { queued: 1000 }],
  ])("moves to another institution when the own institution's other node %s", (_name, change) => {
    const route = chooseBestNodeForUser(leaving, [node('u1'), node('u2', change), node('f1', { location: FAR })]);
    expect(route.node).toBe('f1');
    expect(route.reasons).toContain('no other node of u is responding with free space and spare capacity');
  });

  it('is routed by cost alone, and for the same reasons, where each institution has one node', async () => {
    const load = fc.record({ queued: fc.nat(300), running: fc.nat(4), users: fc.nat(1000), routable: fc.boolean() });
    const property = fc.property(fc.array(load, { minLength: 4, maxLength: 4 }), (loads) => {
      const nodes = ['u1', 'f1', 'm1', 'z1'].map((peerId, at) => node(peerId, loads[at]));
      const plain = nodes.map(({ users: _users, ...rest }) => rest);
      expect(chooseBestNodeForUser(leaving, nodes)).toEqual(
        chooseBestNodeForUser({ client: HERE, exclude: ['u1'] }, plain),
      );
    });
    await fc.assert(property, { seed: 37 });
  });
});

describe('new users', () => {
  it("are spread over the nearest institution's idle nodes in proportion to their slots", () => {
    const nodes = [node('u1'), node('u2'), node('u3', { slots: 8 }), node('f1', { location: FAR })];
    for (let count = 0; count < 400; count++) {
      const { node: to } = chooseBestNodeForUser({ client: HERE }, nodes);
      for (const one of nodes) if (one.peerId === to) one.users = (one.users ?? 0) + 1;
    }
    expect(nodes.map(({ users }) => users ?? 0)).toEqual([100, 100, 200, 0]);
    expect(chooseBestNodeForUser({ client: HERE }, nodes).reasons[0]).toMatch(
      /for its users \(100\) as one of 3 nodes/,
    );
  });

  it('go to a node with many idle users rather than one with a job queue', () => {
    expect(chooseBestNodeForUser({}, [node('u1', { running: 4, queued: 1 }), node('u2', { users: 5000 })]).node).toBe(
      'u2',
    );
  });

  it('count as recent anonymous users for at most two minutes', () => {
    let nowMs = 59_000;
    const visitors = new RecentAnonymousUsersPerNode({ monotonic: () => nowMs });
    visitors.add('u1');
    nowMs = 61_000;
    visitors.add('u1');
    expect([visitors.at('u1'), visitors.at('u2')]).toEqual([2, 0]);
    nowMs = 180_000;
    expect(visitors.at('u1')).toBe(0);
  });
});
