import { describe, expect, it } from 'vitest';
import {
  checkLenderEligibility,
  chooseFastestLender,
  estimateLocalWait,
  JOB_OFFLOAD_OVERHEAD_MS,
  type JobOffloadDecisionInput,
  type JobSlotLenderCandidate,
} from '../../../../../node/jobs/lending/choice.js';

const GB = 1e9;
const lyon = (lackingBytes: number) => ({ peer: 'l', name: 'Lyon', lackingBytes });
const oslo = (lackingBytes: number) => ({ peer: 'o', name: 'Oslo', lackingBytes });
const buildInput = (waitMs: number, overrides: Partial<JobOffloadDecisionInput>): JobOffloadDecisionInput => ({
  ...{ wait: { ms: waitMs, isAssumed: false }, inputBytes: GB, bytesPerSecond: undefined, peers: [lyon(GB)] },
  ...overrides,
});

describe('choosing a lender', () => {
  it.each<[string, JobOffloadDecisionInput, string | undefined]>([
    ['offloads if the wait is longer than the transfer', buildInput(300_000, {}), 'Lyon'],
    ['does not offload if the transfer is longer than the wait', buildInput(150_000, {}), undefined],
    ['prefers a peer that already has the inputs', buildInput(150_000, { peers: [lyon(GB), oslo(0)] }), 'Oslo'],
    ['prefers the shorter transfer', buildInput(900_000, { peers: [oslo(0), lyon(GB)] }), 'Oslo'],
    ['offloads over a link that was measured to be fast', buildInput(30_000, { bytesPerSecond: 1e8 }), 'Lyon'],
    [
      'does not offload over a link that was measured to be slow',
      buildInput(900_000, { bytesPerSecond: 1e6 }),
      undefined,
    ],
    [
      'does not offload if the wait is within the overhead',
      buildInput(JOB_OFFLOAD_OVERHEAD_MS, { inputBytes: 0 }),
      undefined,
    ],
    [
      'goes to the inputs if this node lacks them, however fast the link is',
      buildInput(0, { homeLackingBytes: GB, bytesPerSecond: 1e10, peers: [lyon(GB), oslo(0)] }),
      'Oslo',
    ],
    [
      'fetches the inputs if the outputs are expected to be larger',
      buildInput(0, { homeLackingBytes: GB, outputBytes: 2 * GB, peers: [oslo(0)] }),
      undefined,
    ],
    [
      'prefers a fast link to a place that lacks less',
      buildInput(900_000, { peers: [oslo(0), { ...lyon(GB), bytesPerSecond: 1e9 }] }),
      'Lyon',
    ],
    [
      "counts the wait in a lender's queue",
      buildInput(900_000, { peers: [{ ...oslo(0), waitMs: 200_000 }, lyon(GB)] }),
      'Lyon',
    ],
    [
      'uses a volunteer for a wait that is too short for a lender',
      buildInput(1000, { inputBytes: 0, peers: [oslo(0), { ...lyon(0), isVolunteer: true }] }),
      'Lyon',
    ],
    ['does not offload without peers', buildInput(900_000, { peers: [] }), undefined],
  ])('%s', (_case, input, name) => {
    expect(chooseFastestLender(input).to?.name).toBe(name);
  });

  it('explains its decision', () => {
    const peers = [{ peer: 'o', name: 'Oslo', whyNot: 'it is temporarily away' }, lyon(GB / 2)];
    expect(chooseFastestLender(buildInput(0, { wait: { ms: 600_000, isAssumed: true }, peers })).reasons).toEqual([
      'On this node the job would wait 10 min (a guess based on the jobs now running).',
      'Cannot use Oslo: it is temporarily away.',
      'Lyon has a free slot, and the transfer would take 3 min: 500.0 MB to send and about 1.0 GB to receive at 10.0 MB/s (assumed).',
      'The job is offloaded to Lyon.',
    ]);
  });

  it('estimates the wait from running jobs until a run has finished', () => {
    expect(estimateLocalWait(undefined, { costAhead: 0, slots: 2, oldestRunMs: 0 })).toEqual({
      ms: 0,
      isAssumed: true,
    });
    expect(estimateLocalWait(undefined, { costAhead: 9, slots: 2, oldestRunMs: 1000 }).ms).toBe(5000);
    expect(estimateLocalWait(40, { costAhead: 9, slots: 2, oldestRunMs: 1000 })).toEqual({ ms: 40, isAssumed: false });
  });

  const peer: JobSlotLenderCandidate = {
    peerId: 'l',
    name: 'Lyon',
    state: 'serving',
    routable: true,
    slots: 2,
    running: 1,
  };
  it.each<[string | undefined, Partial<JobSlotLenderCandidate>, string[] | null, boolean]>([
    [undefined, {}, ['Lyon'], false],
    ['it is not listed in replication.maySendTo', {}, ['Oslo'], false],
    ['it is leaving the network', { state: 'draining' }, null, false],
    ['it is temporarily away', { awayUntil: 1 }, null, false],
    ['it is not available', { routable: false }, null, false],
    ['it has already been offered this job', {}, null, true],
    ['it has no free slot', { running: 2 }, null, false],
  ])('gives the reason for skipping a peer: %s', (why, changed, maySendTo, wasOffered) => {
    expect(checkLenderEligibility({ ...peer, ...changed }, maySendTo, wasOffered)).toBe(why);
  });
});
