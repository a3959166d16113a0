/**
 * A run: people work, faults happen, then everything is mended, the network gets time to settle, and all promises are looked
 * at; and again. Everything that happens is drawn from the seed.
 */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { MASTER_KEY } from './activities/rights.js';
import { Chance } from './chance.js';
import { Broken, damageIsHealed, everythingIsSafe } from './checks.js';
import { Community } from './community.js';
import { Faults } from './faults.js';
import { Institutions } from './institutions.js';
import type { NodeMachine } from './node-machine.js';
import type { Researcher } from './researcher.js';
import { World, type WorldOptions } from './world.js';

export interface SimulationOptions extends Omit<WorldOptions, 'seed' | 'nodes'> {
  seed: number;
  /** How long its machines run. */
  minutes: number;
  /** By default the seed draws the number. */
  nodes?: number;
  /** Continues after a broken promise where that is possible. */
  keepGoing?: boolean;
  users?: number;
  /** How long faults and work go on between two looks at everything. */
  roundMs?: number;
}

export interface Report {
  seed: number;
  nodes: number;
  digest: string;
  steps: number;
  events: number;
  simulatedMs: number;
  /** With `keepGoing`, the first violation of each promise. */
  findings?: Record<string, string>;
  broken?: { promise: string; what: string; at: number; lastWords: Record<string, readonly string[]> };
}

const NODES = { min: 4, max: 8 };
const ROUND_MS = 4 * 60_000;
const SETTLE_MS = 45_000;
const PLACEMENT_EVERY_MS = 10_000;
/** A move that has just begun is over by then. */
const MOVED_MS = 15_000;
/** Jobs that still wait then never end, and what is still at risk stays so. */
const QUIET_MAX_MS = 15 * 60_000;
const MEND_MAX_MS = 60 * 60_000;
/** Each user has one of these paces for a round. Some things happen only to those who are idle. */
const PACES_MS = [6000, 12_000, 30_000, 300_000];
const OFF_MS = 2 * DAY_MS;
const OFF_SHARE = 0.4;
/** Repairs, deletions and the reading of all files happen within a run. */
const COMMON_OPTIONS = {
  nodeOptions: {
    masterApiKey: MASTER_KEY,
    'replication.graceMinutes': 2,
    'storage.graceDays': 1,
    'storage.scrubDays': 1,
    'replication.compareHours': 0.25,
  },
  coordinatorOptions: { 'repository.graceDays': 1, 'repository.scrubDays': 1, 'liveness.graceMinutes': 5 },
};

export async function simulate(options: SimulationOptions): Promise<Report> {
  const { seed, minutes } = options;
  const chance = new Chance(`${seed} run`);
  const drawn = chance.int(NODES.min, NODES.max + 1);
  const nodes = options.nodes ?? drawn;
  const institutions = new Institutions(nodes, new Chance(`${seed} institutions`));
  const world = await World.create({
    ...COMMON_OPTIONS,
    setups: institutions.setups,
    successorOf: (node) => institutions.successorOf(node),
    ...options,
    nodes,
    seed: String(seed),
  });
  const { time, trace, watch } = world;
  watch.keepsGoing = options.keepGoing ?? false;
  let offMs = 0;
  let offUntil = 0;
  const report = (): Report => ({
    seed,
    nodes,
    ...(watch.keepsGoing && { findings: Object.fromEntries(watch.findings) }),
    digest: trace.digest(),
    steps: trace.steps,
    events: time.events,
    simulatedMs: Math.round(time.now - offMs),
  });
  try {
    const community = new Community(world, institutions, options.users ?? chance.int(5, 10));
    const faults = new Faults(world, community, new Chance(`${seed} faults`));
    for (const { name, setup } of world.nodes) trace.step(`${name} has ${JSON.stringify(setup)}`);
    await world.found();
    await community.found();
    for (let round = 0; time.now - offMs < minutes * 60_000; round++) {
      if (round > 0 && chance.is(OFF_SHARE)) {
        await faults.switchAllOff(OFF_MS);
        offMs += OFF_MS;
        offUntil = time.now;
      }
      await work(world, community, faults, time.now + (options.roundMs ?? ROUND_MS));
      await settle(world, community, faults);
      everythingIsSafe(world);
      await community.check();
      damageIsHealed(world, offUntil);
      watch.lost = [];
      trace.step('all promises were checked');
    }
    const [first] = watch.findings;
    if (first !== undefined) throw watch.broken ?? new Broken(...first);
    return report();
  } catch (error) {
    if (!(error instanceof Broken)) throw error;
    const { promise, what, machines } = error;
    const lastWords = Object.fromEntries(machines.map((name) => [name, trace.lastWords(name)]));
    return { ...report(), broken: { promise, what, at: trace.steps, lastWords } };
  } finally {
    await world.end();
  }
}

async function work(world: World, community: Community, faults: Faults, end: number): Promise<void> {
  const failures: unknown[] = [];
  const keepActing = (user: Researcher, chance: Chance, everyMs: number) =>
    world.time.after(chance.wait(everyMs), () => {
      if (world.time.now >= end) return;
      community.act(user).catch((error: unknown) => failures.push(error));
      keepActing(user, chance, everyMs);
    });
  for (const user of community.users) {
    const chance = new Chance(`${world.options.seed} pace ${user.name} ${end}`);
    keepActing(user, chance, chance.pick(PACES_MS) as number);
  }
  faults.begin(end);
  const stopSearching = world.time.every(PLACEMENT_EVERY_MS, () => community.placement.check());
  await world.pass(end - world.time.now, () => failures.length + faults.failures.length > 0);
  stopSearching();
  for (const failure of [...failures, ...faults.failures]) throw failure;
}

async function settle(world: World, community: Community, faults: Faults): Promise<void> {
  const { users, analyses } = community;
  const until = async (isCalm: (node: NodeMachine) => boolean) => {
    const end = world.time.now + QUIET_MAX_MS;
    while (world.time.now < end && !world.nodes.every((node) => node.isServing && isCalm(node))) await world.pass(1000);
  };
  const calm = async (isCalm: (node: NodeMachine) => boolean) => {
    await world.until(faults.mendAll(), MEND_MAX_MS);
    await world.pass(SETTLE_MS);
    await until(isCalm);
    for (const failure of faults.failures) throw failure;
  };
  const comeBack = () => world.until(Promise.all(users.map((user) => user.comeBack())), MEND_MAX_MS);
  await calm(isIdle);
  // Whose home is gone gets another one at once only when she asks.
  await comeBack();
  await world.until(Promise.all(users.map((user) => user.tolerating(analyses.resumeAll(user)))));
  await calm(isSettled);
  // Who has just asked is not sent to her preferred node while she is looked at.
  await comeBack();
  await world.pass(MOVED_MS);
  await until(isSettled);
}

function isSettled(node: NodeMachine): boolean {
  return isIdle(node) && node.isAllSafe;
}

/** A job may rightly wait for ever, behind a failed job or for a tool. activities/results.ts judges those. */
function isIdle(node: NodeMachine): boolean {
  return [...node.parts.jobs.watched.keeper.all()].every(({ phase }) => phase === 'waiting' || phase === 'paused');
}
