/**
 * Runs a random simulation, determined entirely by its seed. In each round users work while faults occur; then all
 * faults are repaired, the network settles, and all invariants are checked.
 */

import { DAY_MS } from '../../protocol/deletion/decision.js';
import { SIM_MASTER_API_KEY } from './activities/rights.js';
import { checkAllDataSafe, checkCorruptionRepaired, checkTasksResumed, InvariantViolation } from './checks.js';
import { FaultInjector } from './faults.js';
import { RandomInstitutions } from './institutions.js';
import type { SimMachine } from './machine.js';
import type { NodeMachine, NodeSetup } from './node-machine.js';
import { SimRandom } from './random.js';
import { checkRepositoryComplete } from './repository-check.js';
import type { SimResearcher } from './researcher.js';
import { checkRiskReports, strandAndCheck } from './risk-check.js';
import { SimUserPopulation } from './user-population.js';
import { getSimNodeName, SimCluster, type SimClusterOptions } from './world.js';

export interface SimulationOptions extends Omit<SimClusterOptions, 'seed' | 'nodes'> {
  seed: number;
  /** Simulated running time, excluding periods in which all machines are off. */
  minutes: number;
  /** Number of nodes. By default it is derived from the seed. */
  nodes?: number;
  /** Whether to continue after an invariant violation where possible. */
  keepGoing?: boolean;
  users?: number;
  /** Duration of the work and fault phase between two full invariant checks. */
  roundMs?: number;
}

export interface SimulationReport {
  seed: number;
  nodes: number;
  digest: string;
  steps: number;
  events: number;
  simulatedMs: number;
  /** How many jobs took a published result. */
  reusedJobs?: number | undefined;
  /** With `keepGoing`, the first violation of each invariant. */
  findings?: Record<string, string>;
  broken?: { promise: string; what: string; at: number; lastWords: Record<string, readonly string[]> };
}

const NODES = { min: 4, max: 8 };
const ROUND_MS = 4 * 60_000;
const SETTLE_MS = 45_000;
const PLACEMENT_EVERY_MS = 10_000;
/** Time allowed for an account move to complete. */
const MOVED_MS = 15_000;
/** Maximum time to wait for jobs to finish and data to become safe. */
const QUIET_MAX_MS = 15 * 60_000;
const REPAIR_MS_MAX = 60 * 60_000;
/**
 * Mean intervals between a user's actions; each user gets one per round. The longest exercises behaviour for idle
 * users.
 */
const PACES_MS = [6000, 12_000, 30_000, 300_000];
const OFF_MS = 2 * DAY_MS;
const OFF_SHARE = 0.4;
/** The share of seeds with relays. In these, the shares of nodes that only dial out, and of the others that relay. */
const RELAY_SHARES = { seeds: 0.35, dialsOutOnly: 0.6, relays: 0.5 };
/** Options with short periods, so that repairs, deletions and scrubs occur within a simulation. */
export const COMMON_OPTIONS = {
  nodeOptions: {
    masterApiKey: SIM_MASTER_API_KEY,
    'replication.graceMinutes': 2,
    'storage.graceDays': 1,
    'storage.scrubDays': 1,
    'replication.compareHours': 0.25,
    'volunteers.checkEvery': 4,
  },
  coordinatorOptions: { 'repository.graceDays': 1, 'repository.scrubDays': 1, 'liveness.graceMinutes': 5 },
};

export async function simulate(options: SimulationOptions): Promise<SimulationReport> {
  const { seed, minutes } = options;
  const chance = new SimRandom(`${seed} run`);
  const drawn = chance.int(NODES.min, NODES.max + 1);
  const nodes = options.nodes ?? drawn;
  const institutions = new RandomInstitutions(nodes, new SimRandom(`${seed} institutions`));
  const world = await SimCluster.create({
    ...COMMON_OPTIONS,
    ...drawConnections(institutions.setups, nodes, new SimRandom(`${seed} connections`)),
    successorOf: (node) => institutions.successorOf(node),
    ...options,
    nodes,
    seed: String(seed),
  });
  const { time, trace, watch } = world;
  watch.keepsGoing = options.keepGoing ?? false;
  let offMs = 0;
  let offUntil = 0;
  const report = (): SimulationReport => ({
    seed,
    nodes,
    ...(watch.keepsGoing && { findings: Object.fromEntries(watch.findings) }),
    digest: trace.digest(),
    steps: trace.steps,
    events: time.events,
    simulatedMs: Math.round(time.now - offMs),
  });
  try {
    const community = new SimUserPopulation(world, institutions, options.users ?? chance.int(5, 10));
    const faults = new FaultInjector(world, community, new SimRandom(`${seed} faults`));
    for (const { name, setup } of world.nodes) trace.step(`${name} has ${JSON.stringify(setup)}`);
    await world.found();
    await community.found();
    await faults.volunteers.found();
    for (let round = 0; time.now - offMs < minutes * 60_000; round++) {
      if (round > 0 && chance.is(OFF_SHARE)) {
        await faults.switchAllOff(OFF_MS);
        offMs += OFF_MS;
        offUntil = time.now;
      }
      await runRound(world, community, faults, time.now + (options.roundMs ?? ROUND_MS));
      await settleAndCheck(world, community, faults, offUntil);
    }
    await world.until(faults.losses.revokeOverlooked());
    await checkRepositoryComplete(world);
    await strandAndCheck(world, community.users, seed % 2 === 1);
    const [first] = watch.findings;
    if (first !== undefined) throw watch.broken ?? new InvariantViolation(...first);
    return report();
  } catch (error) {
    if (!(error instanceof InvariantViolation)) throw error;
    const { promise, what, machines } = error;
    const lastWords = Object.fromEntries(machines.map((name) => [name, trace.lastWords(name)]));
    return { ...report(), broken: { promise, what, at: trace.steps, lastWords } };
  } finally {
    await world.end();
  }
}

function drawConnections(
  given: Readonly<Record<string, NodeSetup>>,
  nodes: number,
  chance: SimRandom,
): Pick<SimClusterOptions, 'setups' | 'hasRelays'> {
  if (!chance.is(RELAY_SHARES.seeds)) return { setups: given };
  const setups = { ...given };
  for (let index = 0; index < nodes; index++) {
    const name = getSimNodeName(index);
    const dialsOutOnly = chance.is(RELAY_SHARES.dialsOutOnly);
    const options = { ...given[name]?.options, 'network.relay': !dialsOutOnly && chance.is(RELAY_SHARES.relays) };
    setups[name] = { ...given[name], dialsOutOnly, options };
  }
  return { setups, hasRelays: true };
}

async function runRound(
  world: SimCluster,
  community: SimUserPopulation,
  faults: FaultInjector,
  end: number,
): Promise<void> {
  const failures: unknown[] = [];
  const keepActing = (user: SimResearcher, chance: SimRandom, everyMs: number) =>
    world.time.after(chance.wait(everyMs), () => {
      if (world.time.now >= end) return;
      community.act(user).catch((error: unknown) => failures.push(error));
      keepActing(user, chance, everyMs);
    });
  for (const user of community.users) {
    const chance = new SimRandom(`${world.options.seed} pace ${user.name} ${end}`);
    keepActing(user, chance, chance.pick(PACES_MS) as number);
  }
  faults.begin(end);
  faults.volunteers.begin(end);
  const stopSearching = world.time.every(PLACEMENT_EVERY_MS, () => {
    community.placement.check();
    world.volunteers.checkMachines();
  });
  await world.pass(end - world.time.now, () => failures.length + faults.failures.length > 0);
  stopSearching();
  for (const failure of [...failures, ...faults.failures]) throw failure;
}

/** Repairs all faults, waits for the network to settle, and checks all invariants. A scrub became due at `scrubbedAt`. */
export async function settleAndCheck(
  world: SimCluster,
  community: SimUserPopulation,
  faults: FaultInjector,
  scrubbedAt = 0,
): Promise<void> {
  await settle(world, community, faults);
  checkTasksResumed(world);
  checkAllDataSafe(world);
  await checkRiskReports(world);
  world.volunteers.checkMachines();
  world.volunteers.checkConnected();
  await community.check();
  checkCorruptionRepaired(world, scrubbedAt);
  world.watch.lost = [];
  world.trace.step('all invariants were checked');
}

async function settle(world: SimCluster, community: SimUserPopulation, faults: FaultInjector): Promise<void> {
  const { users, analyses } = community;
  const until = async (isCalm: (node: NodeMachine) => boolean) => {
    const end = world.time.now + QUIET_MAX_MS;
    while (world.time.now < end && !world.nodes.every((node) => node.isServing && isCalm(node))) await world.pass(1000);
  };
  const calm = async (isCalm: (node: NodeMachine) => boolean) => {
    await world.until(faults.mendAll(), REPAIR_MS_MAX);
    await world.pass(SETTLE_MS);
    await until(isCalm);
    for (const failure of faults.failures) throw failure;
  };
  const comeBack = () => world.until(Promise.all(users.map((user) => user.comeBack())), REPAIR_MS_MAX);
  await calm(isIdle);
  // A user whose home is lost gets a new one immediately only by sending a request.
  await comeBack();
  await world.until(Promise.all(users.map((user) => user.tolerating(analyses.resumeAll(user)))));
  const hasResumed = ({ tasks, isRunning }: SimMachine) => !isRunning || tasks.unrecovered.length === 0;
  await calm((node) => isSettled(node) && [...world.machines, ...world.volunteers.machines].every(hasResumed));
  // Send another request: recently active users are not failed back, so they stay in place during the checks.
  await comeBack();
  await world.pass(MOVED_MS);
  await until(isSettled);
}

function isSettled(node: NodeMachine): boolean {
  const owesWarnings = node.services.domain.volunteers.registry.list().some((one) => one.owesWarnings);
  return isIdle(node) && node.isAllSafe && !owesWarnings;
}

/**
 * Whether the node has no queued or running jobs. Waiting and paused jobs may stay so indefinitely;
 * activities/results.ts checks those.
 */
function isIdle(node: NodeMachine): boolean {
  return [...node.parts.jobs.watched.keeper.all()].every(({ phase }) => phase === 'waiting' || phase === 'paused');
}
