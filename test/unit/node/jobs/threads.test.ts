import { describe, expect, it } from 'vitest';
import { JobRouter } from '../../../../node/jobs/dispatch/router.js';
import { getRequestedResources } from '../../../../node/jobs/lending/lendable.js';
import type { TrackedJob } from '../../../../node/jobs/queue/tracked.js';
import { ANNOUNCED_MEMORY_MB_MIN, chooseJobSlots } from '../../../../node/jobs/rules/machine-shares.js';
import { toJobResources } from '../../../../node/jobs/volunteers/assignment.js';
import { checkVolunteerFits } from '../../../../node/jobs/volunteers/matching.js';
import { AssignedResourceRules, checkOwnerLimits, grantResources } from '../../../../node/volunteer/resources.js';
import type { JobResources } from '../../../../protocol/calls/lending.js';

const GIB = 2 ** 30;
const THREADED = { cores: 4, mayShareCores: true, memoryMb: null, gpus: 0, walltimeMs: null, outputBytesMax: null };
const TOOLS: Record<string, object> = {
  aligner: { templateText: 'bwa mem -t $GALAXY_SLOTS', source: '', file: '' },
  cutter: { templateText: 'cut -f 1', source: '', file: '' },
};

interface Machine {
  slots?: number;
  threads?: number;
  coresMax?: number;
  machineMb?: number;
  memoryMbMax?: number;
  lentSlots?: number;
  /** What the home of a borrowed job asks for. */
  resources?: JobResources | undefined;
  routing?: AssignedResourceRules;
}

/**
 * Routes a job, and returns what it takes and gets.
 * @throws The reason why the job cannot run
 */
function provision(tool: string, machine: Machine = {}) {
  const { slots = 62, threads = 4, machineMb = 62_000, coresMax, memoryMbMax, lentSlots, resources, routing } = machine;
  const deps = {
    routing,
    belongsTo: () => ({ roles: [], groups: [] }),
    executor: { slots: () => slots },
    toolbox: { tool: (id: string) => TOOLS[id] },
  };
  const options = {
    cores: coresMax ?? 1,
    threads,
    memoryMb: memoryMbMax ?? machineMb / slots,
    memoryMbMin: ANNOUNCED_MEMORY_MB_MIN,
    machineMemoryMb: machineMb,
    limits: { walltimeMs: null, coresMax, memoryMbMax },
  };
  const router = new JobRouter(deps as never, options as never);
  if (lentSlots) router.lentSlots = () => lentSlots;
  const item = { note: resources ? { loan: { resources } } : {} } as TrackedJob;
  const job = { id: 'j', tool, toolVersion: '1', inputs: {}, params: {} };
  const route = router.route({ account: 'a', get: () => undefined } as never, job as never, item.note);
  if (route.is !== 'placed') throw new Error(route.reason);
  router.place(item, route.destination);
  const run = router.provision(item);
  return { threads: run.cores, slots: run.slots, coresMax: run.limits.coresMax, item, run };
}

describe("a new node's slots", () => {
  it.each([
    [64, 256, 62],
    [64, 32, 14],
    [8, 32, 6],
    [2, 24, 2],
    [1, 1, 2],
  ])('%i cores and %i GiB give %i', (cores, memory, slots) => {
    expect(chooseJobSlots({ cores, memoryBytes: memory * GIB })).toBe(slots);
  });
});

describe('threads', () => {
  it('go only to tools that can use them, in the same number on every machine', () => {
    expect(provision('cutter')).toMatchObject({ threads: 1, slots: 1 });
    expect(provision('aligner')).toMatchObject({ threads: 4, slots: 4, coresMax: undefined });
    expect(provision('aligner', { slots: 2 })).toMatchObject({ threads: 4, slots: 2 });
    expect(provision('aligner', { threads: 1 })).toMatchObject({ threads: 1, slots: 1 });
  });

  it("yield to an administrator's cores", () => {
    expect(provision('aligner', { coresMax: 2 })).toMatchObject({ threads: 2, slots: 2 });
    expect(() => provision('aligner', { coresMax: 2, resources: THREADED })).toThrow('2 cores instead of 4');
  });

  it("are the home's at a lender, within the slots that it lends", () => {
    const resources = getRequestedResources(provision('aligner').item.destination);
    expect(resources).toEqual(THREADED);
    const lender = { slots: 2, lentSlots: 1, threads: 1 };
    expect(provision('aligner', { ...lender, resources })).toMatchObject({ threads: 4, slots: 1, coresMax: 1 });
    const single = { ...THREADED, cores: 1, mayShareCores: undefined };
    expect(provision('aligner', { resources: single })).toMatchObject({ threads: 1, slots: 1 });
    const required = { ...THREADED, mayShareCores: undefined };
    expect(() => provision('aligner', { ...lender, resources: required })).toThrow('2 cores instead of 4');
  });

  it("fill a smaller volunteer, within its owner's limit", () => {
    const { item, run } = provision('aligner');
    const resources = toJobResources(run, item);
    const [offer, capacity] = [
      { slots: 2, memoryMb: 4000, roomBytes: GIB },
      { cores: 2, memoryMb: 4000 },
    ];
    const checkFit = (cores: number) =>
      checkVolunteerFits(offer, { cores, memoryMb: 0, results: 0 }, { resources, lackingBytes: 0 });
    expect([checkFit(0), checkFit(1)]).toEqual([undefined, 'it has too few free cores']);
    expect(checkOwnerLimits(resources, capacity)).toBeUndefined();
    const granted = grantResources(resources, capacity);
    expect(granted).toMatchObject({ cores: 2, memoryMb: 4000 });
    const routing = new AssignedResourceRules(() => granted);
    expect(provision('aligner', { routing, resources, threads: 1 })).toMatchObject({ threads: 4, coresMax: 2 });
  });
});

describe('the memory that a tool is told of', () => {
  const getMemoryMb = (tool: string, machine: Machine) => provision(tool, machine).run.memoryMb;

  it("is its slots' share, but at least 8 GiB", () => {
    expect(getMemoryMb('cutter', { slots: 32, machineMb: 64_000 })).toBe(8192);
    expect(getMemoryMb('cutter', { slots: 4, machineMb: 64_000 })).toBe(16_000);
    expect(getMemoryMb('aligner', { slots: 16, machineMb: 64_000 })).toBe(16_000);
    expect(getMemoryMb('cutter', { slots: 16, machineMb: 64_000, coresMax: 4 })).toBe(16_000);
  });

  it('is at most the 90% of the machine at which the job is killed', () => {
    expect(getMemoryMb('cutter', { slots: 2, machineMb: 4000 })).toBe(3600);
    expect(getMemoryMb('aligner', { slots: 2, machineMb: 64_000 })).toBe(57_600);
  });

  it("is the administrator's figure, if the machine has that much", () => {
    expect(getMemoryMb('cutter', { memoryMbMax: 500 })).toBe(500);
    expect(getMemoryMb('aligner', { memoryMbMax: 500 })).toBe(500);
    expect(getMemoryMb('cutter', { memoryMbMax: 9000, machineMb: 4000 })).toBe(4000);
  });

  it("is the home's limit at a lender, which takes no job for memory that it lacks", () => {
    const asking = (memoryMb: number | null) => ({ slots: 8, machineMb: 16_000, resources: { ...THREADED, memoryMb } });
    expect([getMemoryMb('aligner', asking(500)), getMemoryMb('aligner', asking(null))]).toEqual([500, 8192]);
    expect(() => provision('aligner', asking(20_000))).toThrow('16000 MB instead of 20000');
  });

  it("is the sponsor's figure at a volunteer, within the owner's limit", () => {
    const onVolunteer = (memoryMb: number) => {
      const routing = new AssignedResourceRules(() => ({ ...THREADED, memoryMb, announcedMemoryMb: 8192 }));
      return getMemoryMb('aligner', { routing, resources: THREADED });
    };
    expect([onVolunteer(16_000), onVolunteer(4000)]).toEqual([8192, 4000]);
  });
});
