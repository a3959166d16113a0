import { describe, expect, it } from 'vitest';
import {
  chooseGossipContacts,
  GOSSIP_CONTACT_COUNT,
  type GossipContactCandidate,
} from '../../../../protocol/membership/contacts.js';

/** Generates members with pseudo-random names that resemble peer ids. */
function members(
  count: number,
  change: (index: number) => Partial<GossipContactCandidate> = () => ({}),
): GossipContactCandidate[] {
  let seed = 7;
  const letter = () => {
    seed = (Math.imul(seed, 1_103_515_245) + 12_345) & 0x7fffffff;
    return String.fromCharCode(97 + ((seed >> 16) % 26));
  };
  return Array.from({ length: count }, (_, index) => ({
    peer: `12D3KooW${Array.from({ length: 20 }, letter).join('')}${index}`,
    domain: `institution ${index}`,
    isWell: true,
    ...change(index),
  }));
}

const chosenBy = (all: readonly GossipContactCandidate[]) =>
  new Map(all.map((member) => [member.peer, new Set(chooseGossipContacts(member, all))]));

describe('gossip contacts', () => {
  it('are all other members, healthy or not, when there are at most fifty', () => {
    const all = members(GOSSIP_CONTACT_COUNT + 1, (index) => ({ isWell: index % 2 === 0 }));
    for (const [peer, contacts] of chosenBy(all)) {
      expect(contacts.size).toBe(GOSSIP_CONTACT_COUNT);
      expect(contacts.has(peer)).toBe(false);
    }
  });

  it('in a network of a thousand number fifty, are mostly mutual and balanced, and reach all members in three hops', () => {
    const all = members(1000);
    const chosen = chosenBy(all);
    const takenBy = new Map(all.map(({ peer }) => [peer, 0]));
    let mutual = 0;
    for (const [peer, contacts] of chosen) {
      expect(contacts.size).toBe(GOSSIP_CONTACT_COUNT);
      for (const contact of contacts) {
        takenBy.set(contact, (takenBy.get(contact) ?? 0) + 1);
        if (chosen.get(contact)?.has(peer)) mutual += 1;
      }
    }
    expect(mutual).toBeGreaterThan(0.8 * 1000 * GOSSIP_CONTACT_COUNT);
    expect(Math.max(...takenBy.values())).toBeLessThan(2 * GOSSIP_CONTACT_COUNT);
    expect(Math.min(...takenBy.values())).toBeGreaterThan(GOSSIP_CONTACT_COUNT / 3);
    let reached = new Set([all[0]?.peer as string]);
    for (let step = 0; step < 3; step++) {
      reached = new Set([...reached].flatMap((peer) => [peer, ...(chosen.get(peer) ?? [])]));
    }
    expect(reached.size).toBe(1000);
  });

  it('change by at most one when a member joins or leaves', () => {
    const all = members(400);
    for (const self of all.slice(0, 50)) {
      const after = new Set(chooseGossipContacts(self, all));
      const lost = chooseGossipContacts(self, all.slice(0, 399)).filter((contact) => !after.has(contact));
      expect(lost.length).toBeLessThanOrEqual(1);
    }
  });

  it('that are unhealthy are retained, and substitutes are added', () => {
    const all = members(400);
    const self = all[0] as GossipContactCandidate;
    const before = chooseGossipContacts(self, all);
    const [silent] = before;
    const after = chooseGossipContacts(
      self,
      all.map((member) => (member.peer === silent ? { ...member, isWell: false } : member)),
    );
    expect(after.slice(0, GOSSIP_CONTACT_COUNT)).toEqual(before);
    expect(after).toHaveLength(GOSSIP_CONTACT_COUNT + 1);
    // Even when all members are unhealthy, the number of contacts is limited.
    const ruins = all.map((member) => ({ ...member, isWell: false }));
    expect(chooseGossipContacts(self, ruins)).toHaveLength(2 * GOSSIP_CONTACT_COUNT);
  });

  it('are not all of one institution, however many nodes it has', () => {
    const all = members(1000, (index) => ({ domain: index < 980 ? 'Uppsala' : `institution ${index}` }));
    const domains = new Map(all.map(({ peer, domain }) => [peer, domain]));
    const outside = chooseGossipContacts(all[0] as GossipContactCandidate, all).filter(
      (peer) => domains.get(peer) !== 'Uppsala',
    );
    expect(outside.length).toBeGreaterThanOrEqual(10);
  });
});
