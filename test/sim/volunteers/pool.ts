/** This folder simulates volunteers. This file has those of one simulation, and the invariants that concern them. */
import type { PoolInvitation } from '../../../node/commands/pool.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { parseVolunteerInvitation } from '../../../protocol/trust/volunteer-invitation.js';
import { InvariantViolation, requireSingleHomeNode } from '../checks.js';
import { computeTextBlobId } from '../executor.js';
import type { NodeMachine } from '../node-machine.js';
import { SimRandom } from '../random.js';
import type { SimUser } from '../user.js';
import type { SimCluster } from '../world.js';
import { VolunteerMachine, type VolunteerSetup } from './machine.js';

const VOLUNTEER_INVARIANTS = {
  liar: 'a constant liar is never believed',
  marked: 'a wrong result is marked as unchecked',
  warned: 'the owners of wrong results are warned',
  honest: 'an honest volunteer is not suspended',
  private: 'a volunteer sees only permitted data',
  returns: 'a volunteer reconnects',
};

const INVITATION_MS = 7 * 24 * 3_600_000;

export class SimVolunteerPool {
  /** Every volunteer that has existed, including those that have left. */
  readonly machines: VolunteerMachine[] = [];
  /** Every node that has existed, because an institution's consent outlasts the node that gave it. */
  private readonly nodes: NodeMachine[] = [];
  private count = 0;

  constructor(private readonly world: SimCluster) {
    world.forEveryNode((node) => this.nodes.push(node));
  }

  /** Has the sponsor invite one machine, and returns that machine without starting it. */
  async invite(sponsor: NodeMachine, setup: VolunteerSetup = {}): Promise<VolunteerMachine> {
    const { world } = this;
    const terms = { machines: 1, validMs: INVITATION_MS, url: `http://${sponsor.address}:8080` };
    const { invitation } = (await sponsor.command('pool-invite', terms)) as PoolInvitation;
    const name = `pc${++this.count}`;
    const chance = new SimRandom(`${world.options.seed} ${name}`);
    const key = await NodeKey.fromSeed(chance.bytes(32));
    const machine = new VolunteerMachine(
      name,
      key,
      sponsor,
      parseVolunteerInvitation(invitation),
      world,
      chance,
      setup,
    );
    machine.onCommit = (ops) =>
      this.search(
        machine,
        ops.map((op) => ('value' in op ? `${op.key}\n${Buffer.from(op.value).toString('latin1')}` : '')),
      );
    this.machines.push(machine);
    world.trace.step(`${sponsor.name} invites ${name}, which has ${JSON.stringify(setup)}`);
    return machine;
  }

  /** Checks the invariants that hold at all times. Writes to a volunteer's store are checked as they happen. */
  checkMachines(): void {
    for (const machine of this.machines) {
      const { name, sponsor, isRunning, wrongOutputs } = machine;
      if (isRunning) this.search(machine, machine.listFiles());
      if (wrongOutputs.length === 0 && hasFailedCheck(machine))
        this.report('honest', `${sponsor.name} says of ${name}: ${machine.record?.reason}`, machine);
    }
  }

  /** Checks that every sponsor hears from its running volunteers. The network must have settled. */
  checkConnected(): void {
    for (const machine of this.machines.filter(({ isRunning, record }) => isRunning && record !== undefined)) {
      const { name, sponsor, key } = machine;
      const status = sponsor.services.domain.volunteers.list().find(({ peer }) => peer === key.peerId);
      if (!status?.isConnected) this.report('returns', `${sponsor.name} does not hear from ${name}`, machine);
    }
  }

  /** Checks the wrong results that the user has received from volunteers. The network must have settled. */
  async checkResults(user: SimUser): Promise<void> {
    const { account } = user;
    if (account === undefined || this.machines.length === 0) return;
    const home = await requireSingleHomeNode(this.world, user);
    const view = await home.ask(({ log }) => log.view(account));
    for (const machine of this.machines) {
      const { name, sponsor, setup } = machine;
      for (const { job: id, blob, at } of machine.wrongOutputs) {
        const job = view.get('job', id);
        const files = Object.values(job?.outcome?.outputs ?? {}).flatMap((output) => output.files);
        if (job === undefined || !files.some((file) => file.blob === blob) || this.findLiar(job, blob) !== machine)
          continue;
        const what = `job ${id} of ${user.name} has a wrong result from ${name}`;
        // No comparison can expose a lie about a tool whose output varies.
        const varies = sponsor.setup.tools?.some((tool) => tool.id === job.tool && tool.varies);
        if (setup.lies && !varies) this.report('liar', what, machine);
        if (!isMarkedUnchecked(job, machine))
          this.report('marked', `${what}, and the metrics ${JSON.stringify(job.outcome?.metrics)}`, machine);
        // A sponsor that has lost its disk has also lost its list of unchecked results.
        if (hasFailedCheck(machine) && sponsor.restoredAt < at && !wasWarnedOf(view, id))
          this.report('warned', what, machine);
      }
    }
  }

  /**
   * Returns what the tool wrote, if `text` is a wrong output that the job admits to be a volunteer's unchecked result.
   * Any other text is returned unchanged, so the checks of results stay strict for it.
   */
  withoutAdmittedLie(job: JobRecord | undefined, text: string): string {
    const blob = computeTextBlobId(text);
    const liar = job && this.findLiar(job, blob);
    if (job === undefined || liar === undefined || !isMarkedUnchecked(job, liar)) return text;
    return liar.wrongOutputs.find((one) => one.job === job.id && one.blob === blob)?.rightText ?? text;
  }

  /** Two attempts of a job may have had the same byte flipped. The one that the job names then counts. */
  private findLiar(job: JobRecord, blob: string): VolunteerMachine | undefined {
    const liars = this.machines.filter(({ wrongOutputs }) =>
      wrongOutputs.some((one) => one.job === job.id && one.blob === blob),
    );
    return liars.find(({ name }) => name === job.outcome?.metrics?.volunteer) ?? liars[0];
  }

  private search(machine: VolunteerMachine, texts: readonly string[]): void {
    const text = texts.join('\n');
    for (const user of this.world.users) {
      const [, what] = this.listSecrets(user, machine).find(([secret]) => text.includes(secret)) ?? [];
      if (what !== undefined) this.report('private', `${machine.name} has ${what}`, machine);
    }
  }

  /** Lists the texts that would reveal data of the user which the volunteer must not see, each with a description. */
  private listSecrets(user: SimUser, { sponsor }: VolunteerMachine): [secret: string, what: string][] {
    const { name, email, account, memory, ownBlobs, restrictedHistories } = user;
    const secrets: [string, string][] = [[email, `the address of ${name}`]];
    const why = this.whyForbidden(user, sponsor);
    if (why !== undefined && account !== undefined)
      for (const id of [account, ...ownBlobs]) secrets.push([id, `${id} of ${name}, ${why}`]);
    for (const id of restrictedHistories) secrets.push([id, `records of the restricted history ${id} of ${name}`]);
    for (const upload of memory.uploads.values()) {
      const blob = restrictedHistories.has(upload.history) ? computeTextBlobId(upload.text) : '';
      if (ownBlobs.has(blob)) secrets.push([blob, `the restricted ${upload.name}`]);
    }
    return secrets;
  }

  private whyForbidden({ isLocalOnly, hasOptedOut, institution }: SimUser, sponsor: NodeMachine): string | undefined {
    if (isLocalOnly) return 'who is local-only';
    if (hasOptedOut) return 'who has opted out';
    if (institution === undefined || institution === sponsor.institution) return undefined;
    const hasOptedIn = this.nodes.some(
      (node) =>
        node.institution === institution &&
        node.options['replication.mayUseVolunteersOf']?.includes(sponsor.institution),
    );
    return hasOptedIn ? undefined : `whose institution ${institution} has not opted in`;
  }

  private report(promise: keyof typeof VOLUNTEER_INVARIANTS, what: string, { name, sponsor }: VolunteerMachine): void {
    this.world.watch.report(new InvariantViolation(VOLUNTEER_INVARIANTS[promise], what, [sponsor.name, name]));
  }
}

/** Whether the sponsor has blamed the machine for a difference. A restore suspends it for another reason. */
export function hasFailedCheck({ record }: VolunteerMachine): boolean {
  return record?.reason?.includes(' differs ') ?? false;
}

function isMarkedUnchecked({ outcome }: JobRecord, { name }: VolunteerMachine): boolean {
  return outcome?.metrics?.volunteer === name && outcome.metrics.volunteer_check === 'unchecked';
}

function wasWarnedOf(view: AccountView, job: string): boolean {
  return [...view.list('notification')].some(({ content }) => JSON.stringify(content).includes(job));
}
