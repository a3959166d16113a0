import { describe, expect, it } from 'vitest';
import {
  checkLenderEligibility,
  chooseFastestLender,
  estimateLocalWait,
  type LenderCandidate,
  OFFLOAD_OVERHEAD_MS,
  type OffloadDecisionInput,
} from '../../../../../node/jobs/lending/choice.js';

const GB = 1e9;
const lyon = (lackingBytes: number) => ({ peer: 'l', name: 'Lyon', lackingBytes });
const oslo = (lackingBytes: number) => ({ peer: 'o', name: 'Oslo', lackingBytes });
const facts = (waitMs: number, more: Partial<OffloadDecisionInput>): OffloadDecisionInput => ({
  ...{ wait: { ms: waitMs, isAssumed: false }, inputBytes: GB, bytesPerSecond: undefined, peers: [lyon(GB)] },
  ...more,
});

describe('the choice of a node for a job', () => {
  it.each<[string, OffloadDecisionInput, string | undefined]>([
    ['goes when the wait is longer than the transfer', facts(300_000, {}), 'Lyon'],
    ['stays when the transfer is longer than the wait', facts(150_000, {}), undefined],
    ['goes where its inputs are already', facts(150_000, { peers: [lyon(GB), oslo(0)] }), 'Oslo'],
    ['goes to the cheaper of two', facts(900_000, { peers: [oslo(0), lyon(GB)] }), 'Oslo'],
    ['goes over a link that was measured to be fast', facts(30_000, { bytesPerSecond: 1e8 }), 'Lyon'],
    ['stays behind a link that was measured to be slow', facts(900_000, { bytesPerSecond: 1e6 }), undefined],
    ['stays for a wait no longer than the hand-over', facts(OFFLOAD_OVERHEAD_MS, { inputBytes: 0 }), undefined],
    ['stays when there is nobody', facts(900_000, { peers: [] }), undefined],
  ])('it %s', (_case, given, name) => {
    expect(chooseFastestLender(given).to?.name).toBe(name);
  });

  it('says what it has weighed', () => {
    const peers = [{ peer: 'o', name: 'Oslo', whyNot: 'it is away' }, lyon(GB / 2)];
    expect(chooseFastestLender(facts(0, { wait: { ms: 600_000, isAssumed: true }, peers })).reasons).toEqual([
      'Here it would wait 10 min, if what runs takes as long again.',
      'Not Oslo: it is away.',
      'Lyon has a free slot, and would cost 3 min: 500.0 MB there and about 1.0 GB back at 10.0 MB/s (assumed).',
      'It goes to Lyon.',
    ]);
  });

  it('guesses the wait from what runs while no run has ended', () => {
    expect(estimateLocalWait(undefined, { costAhead: 0, slots: 2, oldestRunMs: 0 })).toEqual({
      ms: 0,
      isAssumed: true,
    });
    expect(estimateLocalWait(undefined, { costAhead: 9, slots: 2, oldestRunMs: 1000 }).ms).toBe(5000);
    expect(estimateLocalWait(40, { costAhead: 9, slots: 2, oldestRunMs: 1000 })).toEqual({ ms: 40, isAssumed: false });
  });

  const peer: LenderCandidate = { peerId: 'l', name: 'Lyon', state: 'serving', routable: true, slots: 2, running: 1 };
  it.each<[string | undefined, Partial<LenderCandidate>, string[] | null, boolean]>([
    [undefined, {}, ['Lyon'], false],
    ['it is not among replication.maySendTo', {}, ['Oslo'], false],
    ['it is leaving the network', { state: 'draining' }, null, false],
    ['it is away', { awayUntil: 1 }, null, false],
    ['it does not serve', { routable: false }, null, false],
    ['it has had this job before', {}, null, true],
    ['it has no free slot', { running: 2 }, null, false],
  ])('a peer is not asked when: %s', (why, changed, maySendTo, hasHad) => {
    expect(checkLenderEligibility({ ...peer, ...changed }, maySendTo, hasHad)).toBe(why);
  });
});
