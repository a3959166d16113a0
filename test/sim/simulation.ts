/**
 * A run: people work, faults happen, then everything is mended, the network gets time to settle, and all promises are looked
 * at; and again. Everything that happens is drawn from the seed.
 */
import { DAY_MS } from '../../protocol/deletion/verdict.js';
import { Chance } from './chance.js';
import { Broken, damageIsHealed, everythingIsSafe, USER_CHECKS } from './checks.js';
import { Faults } from './faults.js';
import type { NodeMachine } from './node-machine.js';
import { User } from './user.js';
import { World, type WorldOptions } from './world.js';

export interface SimulationOptions extends Omit<WorldOptions, 'seed'> {
  seed: number;
  /** How long its machines run. */
  minutes: number;
  users?: number;
  /** How long faults and work go on between two looks at everything. */
  roundMs?: number;
}

export interface Report {
  seed: number;
  digest: string;
  steps: number;
  events: number;
  simulatedMs: number;
  broken?: { promise: string; what: string; at: number; lastWords: Record<string, readonly string[]> };
}

const ROUND_MS = 8.5 * 60_000;
const SETTLE_MS = 2 * 60_000;
/** A move that has just begun is over by then. */
const MOVED_MS = 15_000;
/** Jobs that still wait then never end, and what is still at risk stays so. */
const QUIET_MAX_MS = 15 * 60_000;
const MEND_MAX_MS = 60 * 60_000;
/** Each user has one of these paces for a round. Some things happen only to those who are idle. */
const PACES_MS = [10_000, 20_000, 60_000, 300_000];
const OFF_MS = 2 * DAY_MS;
const OFF_SHARE = 0.4;
/** Repairs, deletions and the reading of all files happen within a run. */
const SHORT_TIMES = {
  nodeOptions: {
    'replication.graceMinutes': 2,
    'storage.graceDays': 1,
    'storage.scrubDays': 1,
    'replication.compareHours': 0.25,
  },
  coordinatorOptions: { 'repository.graceDays': 1, 'repository.scrubDays': 1, 'liveness.graceMinutes': 5 },
};

export async function simulate(options: SimulationOptions): Promise<Report> {
  const { seed, minutes, nodes } = options;
  const world = await World.create({ ...SHORT_TIMES, ...options, seed: String(seed) });
  const { time, trace, watch } = world;
  const chance = new Chance(`${seed} run`);
  let offMs = 0;
  let offUntil = 0;
  const report = (): Report => ({
    seed,
    digest: trace.digest(),
    steps: trace.steps,
    events: time.events,
    simulatedMs: Math.round(time.now - offMs),
  });
  try {
    await world.found();
    const users = Array.from(
      { length: options.users ?? chance.int(nodes, 2 * nodes + 1) },
      (_, index) => new User(`user${index + 1}`, world, new Chance(`${seed} user ${index}`)),
    );
    const faults = new Faults(world, users, new Chance(`${seed} faults`));
    for (let round = 0; time.now - offMs < minutes * 60_000; round++) {
      if (round > 0 && chance.is(OFF_SHARE)) {
        await faults.switchAllOff(OFF_MS);
        offMs += OFF_MS;
        offUntil = time.now;
      }
      await work(world, users, faults, time.now + (options.roundMs ?? ROUND_MS));
      await settle(world, users, faults);
      for (const user of users) for (const check of USER_CHECKS) await world.until(check(world, user));
      everythingIsSafe(world);
      damageIsHealed(world, offUntil);
      watch.lost = [];
      trace.step(`everything holds for ${users.length} users`);
    }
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

async function work(world: World, users: readonly User[], faults: Faults, end: number): Promise<void> {
  const failures: unknown[] = [];
  const keepActing = (user: User, chance: Chance, everyMs: number) =>
    world.time.after(chance.wait(everyMs), () => {
      if (world.time.now >= end) return;
      user.act().catch((error: unknown) => failures.push(error));
      keepActing(user, chance, everyMs);
    });
  for (const user of users) {
    const chance = new Chance(`${world.options.seed} pace ${user.name} ${end}`);
    keepActing(user, chance, chance.pick(PACES_MS) as number);
  }
  faults.begin(end);
  await world.pass(end - world.time.now, () => failures.length + faults.failures.length > 0);
  for (const failure of [...failures, ...faults.failures]) throw failure;
}

async function settle(world: World, users: readonly User[], faults: Faults): Promise<void> {
  const calm = async (isCalm: (node: NodeMachine) => boolean) => {
    await world.until(faults.mendAll(), MEND_MAX_MS);
    await world.pass(SETTLE_MS);
    const end = world.time.now + QUIET_MAX_MS;
    while (world.time.now < end && !world.nodes.every((node) => node.isServing && isCalm(node))) await world.pass(1000);
    for (const failure of faults.failures) throw failure;
  };
  const comeBack = () => world.until(Promise.all(users.map((user) => user.comeBack())), MEND_MAX_MS);
  await calm(isIdle);
  // Whose home is gone gets another one at once only when she asks.
  await comeBack();
  await calm((node) => isIdle(node) && node.isAllSafe);
  // Who has just asked is not sent to her preferred node while she is looked at.
  await comeBack();
  await world.pass(MOVED_MS);
}

function isIdle(node: NodeMachine): boolean {
  const { queued, running } = node.parts.jobs.counts();
  return queued + running === 0;
}
