import fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  decodeHeartbeat,
  encodeHeartbeat,
  type GossipHeartbeat,
  gossipIntervalMs,
  heartbeatTopic,
  isNewerHeartbeat,
  validateHeartbeat,
} from '../../../../protocol/membership/heartbeat.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { GOSSIP_HEARTBEAT_BYTES_MAX, REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../../../protocol/wire/limits.js';

const NOW = Date.UTC(2026, 2, 1);
let peer: string;
let other: string;

beforeAll(async () => {
  peer = (await NodeKey.generate()).peerId;
  other = (await NodeKey.generate()).peerId;
});

const digest = (change: Partial<GossipHeartbeat> = {}): GossipHeartbeat => ({
  peerId: peer,
  boot: 3,
  sequence: 10,
  state: 'serving',
  publicUrl: 'https://galaxy.example.org',
  location: { lat: 59.86, lon: 17.64 },
  slots: 8,
  queued: 2,
  running: 5,
  freeBytes: 10 ** 12,
  replicationLag: { bytes: 0, ageMs: 0 },
  version: '0.1.0',
  hearsCoordinator: true,
  sentAt: NOW,
  ...change,
});

describe('a heartbeat’s digest', () => {
  it('round-trips, and fits in 2 KiB at its largest', () => {
    expect(decodeHeartbeat(encodeHeartbeat(digest()))).toEqual(digest());
    const large = digest({
      publicUrl: `https://${'a'.repeat(60)}.org/${'b'.repeat(200)}`,
      version: 'v'.repeat(40),
      freeBytes: Number.MAX_SAFE_INTEGER,
      location: { lat: -89.123456789012, lon: -179.123456789012 },
    });
    expect(encodeHeartbeat(large).byteLength).toBeLessThan(GOSSIP_HEARTBEAT_BYTES_MAX);
    expect(decodeHeartbeat(encodeHeartbeat(large))).toEqual(large);
  });

  it('is rejected with a typed error when it is truncated, invalid or random', () => {
    const good = encodeHeartbeat(digest());
    for (let length = 0; length < good.byteLength; length++) {
      expect(() => decodeHeartbeat(good.subarray(0, length))).toThrow(
        expect.objectContaining({ code: 'membership/malformed-digest' }),
      );
    }
    expect(() => decodeHeartbeat(Buffer.alloc(GOSSIP_HEARTBEAT_BYTES_MAX + 1, 32))).toThrow(/bytes/);
    fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array(),
          fc.json().map((text) => Buffer.from(text)),
        ),
        (bytes) => {
          expect(() => decodeHeartbeat(bytes)).toThrow(
            expect.objectContaining({ code: 'membership/malformed-digest' }),
          );
        },
      ),
    );
    for (const change of [{ boot: -1 }, { state: 'asleep' }, { publicUrl: 'ftp://x' }, { peerId: 'me' }]) {
      expect(() => encodeHeartbeat(digest(change as Partial<GossipHeartbeat>))).toThrow();
    }
  });

  it('is newer by boot first, then by sequence', () => {
    expect(isNewerHeartbeat({ boot: 2, sequence: 0 }, { boot: 1, sequence: 99 })).toBe(true);
    expect(isNewerHeartbeat({ boot: 1, sequence: 1 }, { boot: 1, sequence: 1 })).toBe(false);
    expect(isNewerHeartbeat({ boot: 1, sequence: 2 }, { boot: 1, sequence: 1 })).toBe(true);
    expect(isNewerHeartbeat({ boot: 1, sequence: 9 }, { boot: 2, sequence: 1 })).toBe(false);
  });

  it('is gossiped every 2 s with up to 50 members, and less often with more', () => {
    expect([1, 50, 100, 1000].map(gossipIntervalMs)).toEqual([2000, 2000, 4000, 40_000]);
    expect(heartbeatTopic('nordic')).toBe('/galaxy/nordic/heartbeat/1');
  });

  it('is accepted from the member that it describes, and otherwise ignored or rejected with a reason', () => {
    const known = { admits: (who: string) => who === peer, last: () => undefined, now: NOW };
    const bytes = encodeHeartbeat(digest());
    expect(validateHeartbeat(peer, bytes, known)).toEqual({ verdict: 'accept', digest: digest() });
    expect(validateHeartbeat(other, bytes, known)).toMatchObject({ verdict: 'ignore', reason: 'not a member' });
    expect(validateHeartbeat(other, bytes, { ...known, admits: () => true })).toMatchObject({ verdict: 'reject' });
    expect(validateHeartbeat(peer, Buffer.from('{}'), known)).toMatchObject({ verdict: 'reject' });
    const late = encodeHeartbeat(digest({ sentAt: NOW - REGISTRATION_CLOCK_SKEW_MS_MAX - 1 }));
    expect(validateHeartbeat(peer, late, known)).toMatchObject({ verdict: 'ignore', reason: 'its clock is off' });
    const seen = { ...known, last: () => ({ boot: 3, sequence: 10 }) };
    expect(validateHeartbeat(peer, bytes, seen)).toMatchObject({ verdict: 'ignore', reason: 'not newer' });
  });
});
