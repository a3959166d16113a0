/**
 * The volunteers of a random simulation: who sponsors them, what their owners and administrators do, and what goes
 * wrong on their machines. Their sponsors suffer the same faults as all nodes.
 */
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { InvariantViolation } from '../checks.js';
import { SimUnavailableError } from '../machine.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimOperator } from '../operator.js';
import { SimRandom } from '../random.js';
import type { SimUserPopulation } from '../user-population.js';
import type { SimCluster } from '../world.js';
import type { VolunteerMachine } from './machine.js';
import { hasFailedCheck } from './pool.js';

const SHARES = { seeds: 0.8, secondSponsor: 0.4, liars: 0.2, fragile: 0.3, optOuts: 0.15, restrictions: 0.3 };
const MACHINES_MAX = 10;
const MEAN_INTERVAL_MS = 20_000;
/** The time after a batch's submission within which a fault strikes, so that it often meets running jobs. */
const FAULT_DELAY_MS_MAX = 8000;
const BROKEN_TASKS_SHARE = 0.3;
/** The errors with which a volunteer may exit: it was revoked, or its sponsor was restored before it enrolled. */
const REJECTIONS = ['volunteer-machine/revoked', 'sponsor/revoked', 'sponsor/bad-invitation'];

/** Starts a fault, and returns its description and the function that repairs it, if it needs one. */
type VolunteerFault = (machine: VolunteerMachine) => [what: string, repair?: () => void];

export class VolunteerFaultInjector {
  private readonly chance: SimRandom;
  /** The volunteers that have not left for good. */
  private readonly present = new Set<VolunteerMachine>();
  /** A machine has one temporary fault at a time. */
  private readonly troubled = new Set<VolunteerMachine>();
  private readonly faults: VolunteerFault[];
  private isOn = false;
  private hasPower = true;

  constructor(
    private readonly world: SimCluster,
    private readonly community: SimUserPopulation,
    private readonly operator: SimOperator,
  ) {
    this.chance = new SimRandom(`${world.options.seed} volunteer faults`);
    this.faults = this.listFaults();
  }

  /** In most seeds, enrols volunteers at one or two homes, and keeps some users' data from them. */
  async found(): Promise<void> {
    const { world, chance, community } = this;
    this.isOn = chance.is(SHARES.seeds);
    if (!this.isOn) return;
    for (const user of community.users.filter(({ isReady }) => isReady)) {
      if (chance.is(SHARES.optOuts)) await world.until(user.optOutOfVolunteers());
      else if (chance.is(SHARES.restrictions)) await world.until(user.uploadRestricted());
    }
    const first = this.pickHome();
    const sponsors = [first, first, chance.is(SHARES.secondSponsor) ? this.pickHome() : undefined];
    for (const sponsor of sponsors) await world.until(this.recruit(sponsor));
    // The users' choices must reach every node that may become their home.
    await world.pass(5000);
  }

  begin(end: number): void {
    const { world, chance } = this;
    if (!this.isOn) return;
    world.time.after(chance.wait(MEAN_INTERVAL_MS), () => {
      if (world.time.now >= end) return;
      this.operator.watch(this.act(end));
      this.begin(end);
    });
  }

  /** Does what owners and administrators would after sponsors have left or were restored. All nodes must be running. */
  async mendAll(): Promise<void> {
    for (const machine of [...this.present]) await this.administer(machine);
    await this.operator.mendAll();
  }

  /** Powers all volunteers off. Returns the function that has them start again. */
  switchAllOff(): () => void {
    this.hasPower = false;
    for (const machine of this.present) machine.cutPower();
    return () => {
      this.hasPower = true;
      for (const machine of this.present) this.startLater(machine);
    };
  }

  private async act(end: number): Promise<void> {
    const { world, chance, community } = this;
    const machine = chance.pick([...this.present]);
    if (machine === undefined) return this.recruit(this.pickHome());
    const { sponsor } = machine;
    const user = chance.pick(community.users.filter((one) => one.isReady && sponsor.isHomeOf(one.account ?? '')));
    if (user !== undefined && chance.is(0.5)) this.operator.watch(user.tolerating(community.analyses.runBatch(user)));
    await world.time.sleep(chance.int(0, FAULT_DELAY_MS_MAX));
    await this.administer(machine);
    if (world.time.now >= end || !machine.hasStarted || this.troubled.has(machine)) return;
    const [what, repair] = (chance.pick(this.faults) as VolunteerFault)(machine);
    world.trace.step(`${machine.name} ${what}`);
    if (repair === undefined) return;
    this.troubled.add(machine);
    this.operator.later(() => {
      this.troubled.delete(machine);
      world.trace.step(`the fault of ${machine.name} ends`);
      repair();
    });
  }

  private listFaults(): VolunteerFault[] {
    const { chance } = this;
    const exiting =
      (what: string, exit: (machine: VolunteerMachine) => void): VolunteerFault =>
      (machine) => {
        exit(machine);
        if (!machine.isRunning) this.startLater(machine);
        return [what];
      };
    const setting =
      (what: string, set: (machine: VolunteerMachine, isOn: boolean) => unknown): VolunteerFault =>
      (machine) => {
        set(machine, true);
        return [what, () => set(machine, false)];
      };
    const startLying: VolunteerFault = (machine) => {
      machine.lies = true;
      return ['lies from now on'];
    };
    return [
      exiting('is killed', (machine) => machine.kill()),
      exiting('has no power', (machine) => machine.cutPower()),
      exiting('receives SIGTERM', (machine) => this.operator.watch(machine.stop())),
      exiting('finishes its jobs and stops', (machine) => machine.running.finish()),
      exiting('will crash at its next write', (machine) => Object.assign(machine, { diesAtWrite: true })),
      (machine) => ['is frozen', machine.freeze()],
      (machine) => {
        const direction = chance.pick(['both', 'outgoing', 'incoming'] as const);
        return [`is cut off (${direction})`, machine.cutOff(direction)];
      },
      (machine) => {
        machine.running.setPaused(true, chance.is(0.5));
        return ['is paused', () => this.resume(machine)];
      },
      setting('has a full disk', (machine, isFull) => Object.assign(machine, { isFull })),
      setting('has a wrong clock', ({ calendar }, isOn) => {
        calendar.offsetMs = isOn ? chance.int(-7_200_000, 7_200_000) : 0;
      }),
      setting('has failing tasks', ({ tasks }, isOn) => {
        tasks.broken.clear();
        for (const name of tasks.seen) if (isOn && chance.is(BROKEN_TASKS_SHARE)) tasks.broken.add(name);
      }),
      (machine) => {
        this.operator.watch(this.command(machine, 'pool-revoke'));
        return ['is to be revoked'];
      },
      startLying,
      startLying,
    ];
  }

  /** Replaces a volunteer that can get no more work, or reinstates it. */
  private async administer(machine: VolunteerMachine): Promise<void> {
    const { sponsor, record } = machine;
    if (!this.present.has(machine)) return;
    if (!this.world.nodes.includes(sponsor)) return this.replace(machine, 'has lost its sponsor');
    const isForgotten = sponsor.isServing && sponsor.restoredAt >= 0 && record === undefined;
    if (isForgotten) return this.replace(machine, 'is unknown to its restored sponsor');
    // Reinstating a liar would hide its verdict from the checks.
    if (hasFailedCheck(machine)) return this.replace(machine, 'has been suspended');
    if (record?.standing === 'suspended') await this.command(machine, 'pool-reinstate');
  }

  private async command({ name, sponsor, key }: VolunteerMachine, command: string): Promise<void> {
    this.world.trace.step(`${sponsor.name} runs ${command} for ${name}`);
    await tolerating(sponsor.ask(() => sponsor.command(command, { name: key.peerId })));
  }

  private pickHome(): NodeMachine | undefined {
    const { world, community } = this;
    // A node is listed once for each of its users.
    const homes = community.users.flatMap(({ account = '' }) => world.nodes.filter((node) => node.isHomeOf(account)));
    return this.chance.pick(homes);
  }

  private async recruit(sponsor: NodeMachine | undefined): Promise<void> {
    const { world, chance } = this;
    if (!sponsor?.isServing || world.volunteers.machines.length >= MACHINES_MAX) return;
    const setup = {
      cores: chance.int(1, 4),
      lies: chance.is(SHARES.liars),
      failingTools: chance.is(SHARES.fragile) ? ['fragile'] : [],
    };
    const machine = await tolerating(sponsor.ask(() => world.volunteers.invite(sponsor, setup)));
    if (machine === undefined) return;
    this.present.add(machine);
    machine.onDeath = () => this.startLater(machine);
    machine.onEnd = (problem) => this.handleExit(machine, problem);
    await this.start(machine);
  }

  private replace(machine: VolunteerMachine, why: string): Promise<void> {
    this.present.delete(machine);
    machine.kill();
    this.world.trace.step(`${machine.name} ${why}, and leaves`);
    return this.recruit(this.pickHome());
  }

  private handleExit(machine: VolunteerMachine, problem: Error | undefined): void {
    const { name, sponsor } = machine;
    this.world.trace.step(`${name} exits${problem ? `: ${problem.message}` : ''}`);
    if (problem === undefined) this.startLater(machine);
    else if (isRejection(problem)) this.operator.watch(this.replace(machine, 'was rejected'));
    else {
      const what = `${name} exits: ${problem.message}`;
      this.world.watch.report(new InvariantViolation('a volunteer keeps running', what, [name, sponsor.name]));
    }
  }

  private resume(machine: VolunteerMachine): void {
    if (machine.hasStarted && !this.troubled.has(machine)) machine.running.setPaused(false);
  }

  private startLater(machine: VolunteerMachine): void {
    this.operator.later(() => {
      if (this.hasPower && this.present.has(machine) && !machine.isRunning) this.operator.watch(this.start(machine));
    });
  }

  private async start(machine: VolunteerMachine): Promise<void> {
    this.world.trace.step(`${machine.name} starts`);
    try {
      await machine.start();
      // A pause is stored, and may have ended while the machine was off.
      this.resume(machine);
    } catch (error) {
      if (!machine.isRunning) return;
      machine.kill();
      this.handleExit(machine, isDomainError(error, 'store/full') ? undefined : (error as Error));
    }
  }
}

function isRejection(error: Error): boolean {
  return isDomainError(error) && REJECTIONS.includes(error.code);
}

/** Awaits a request, and returns undefined after the errors that a fault can cause. */
function tolerating<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
    return undefined;
  });
}
