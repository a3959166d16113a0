import { describe, expect, it } from 'vitest';
import { DAY_MS } from '../../../../protocol/deletion/decision.js';
import {
  decideReclaim,
  type NetworkBlobFacts,
  type ReclaimFacts,
} from '../../../../protocol/deletion/reclaim-decision.js';

const HOUR_MS = 3_600_000;
const now = 100 * DAY_MS;
const graceMs = 30 * DAY_MS;
const purgedAt = now - 2 * HOUR_MS;
const purge = { dataset: 'a', at: purgedAt };
const PURGED: ReclaimFacts = {
  keptAt: purgedAt - 1,
  endedAt: purgedAt,
  purge: { ...purge, isOwn: true },
  network: 'standalone',
  obstacle: undefined,
};

const decide = (facts: Partial<ReclaimFacts>, busySince?: number) =>
  decideReclaim({ ...PURGED, ...facts }, { now, graceMs, busySince });
const network = (facts: Partial<NetworkBlobFacts> = {}): NetworkBlobFacts => ({
  verdict: { may: 'go' },
  endedAt: purgedAt,
  purge,
  ...facts,
});

describe('an early deletion', () => {
  it('takes a file that was stored before its purge', () =>
    expect(decide({})).toEqual({ cause: 'grace-period', until: purgedAt + graceMs }));

  it('spares a file without a purge, even if its reference has ended', () => {
    expect(decide({ purge: undefined })).toEqual({ cause: 'not-purged', until: purgedAt + graceMs });
    expect(decide({ purge: undefined, endedAt: undefined, keptAt: 0 })).toEqual({ cause: 'next-sweep' });
  });

  it.each([0, 1, HOUR_MS])('spares a file that was confirmed %i ms after its purge', (afterMs) =>
    expect(decide({ keptAt: purgedAt + afterMs })?.cause).toBe('received-since'),
  );

  it('does not believe a purge in the future', () =>
    expect(decide({ keptAt: now, purge: { dataset: 'a', at: now + DAY_MS, isOwn: true } })?.cause).toBe('not-purged'));

  it('waits only for a job that started before the last use', () => {
    expect(decide({}, purgedAt - 1)?.cause).toBe('job');
    expect(decide({}, purgedAt + HOUR_MS)?.cause).toBe('grace-period');
  });

  it.each(['backup', 'paused', 'import', 'folder'] as const)('waits for the obstacle "%s"', (obstacle) =>
    expect(decide({ obstacle })).toEqual({ cause: obstacle }),
  );
});

describe('an early deletion at a member', () => {
  it('takes a replica whose purge only the repository knows', () =>
    expect(decide({ purge: undefined, endedAt: undefined, network: network() })?.cause).toBe('grace-period'));

  it('ignores a file that the network needs', () =>
    expect(decide({ network: network({ verdict: { may: 'stay', because: 'needed' } }) })).toBeUndefined());

  it('waits for the coordinator, and for reports up to an hour after the purge', () => {
    expect(decide({ network: 'unreachable' })).toEqual({ cause: 'no-coordinator' });
    const late = network({ verdict: { may: 'stay', because: 'reports', of: ['Oslo'] } });
    expect(decide({ network: late })).toEqual({ cause: 'reports', members: ['Oslo'], until: purgedAt + HOUR_MS });
  });

  it.each(['a', 'another dataset'])('spares a file received before the purge of %s arrived here late', (dataset) => {
    const facts = { keptAt: purgedAt + 1, purge: { dataset, at: purgedAt + HOUR_MS, isOwn: false } };
    expect(decide({ ...facts, network: network() })?.cause).toBe('received-since');
  });

  it('counts the later purge of a local-only account, which the repository lacks', () => {
    const facts = { keptAt: purgedAt + 1, purge: { dataset: 'b', at: purgedAt + 2, isOwn: true } };
    expect(decide({ ...facts, network: network() })?.cause).toBe('grace-period');
  });
});
