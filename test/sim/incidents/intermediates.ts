/**
 * Runs keep only their marked outputs, and their home restarts, dies, is drained or hands the account over half-way.
 * Some intermediates are copied, and others have the same bytes as another user's uploads, one of which is purged at
 * about the same time.
 */
import { isIntermediate, isUnpurgedIntermediate } from '../../../protocol/account/intermediates.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../../protocol/deletion/decision.js';
import { InvariantViolation } from '../checks.js';
import { computeTextBlobId } from '../executor.js';
import type { SimMachine } from '../machine.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimResearcher } from '../researcher.js';
import { hashToolInputs } from '../tools.js';
import { requireSuccessBody } from '../web.js';
import type { Incident, IncidentScene } from './incident.js';

export const INTERMEDIATE_ROUTES = /^\/api\/workflows(\/:\w+\/invocations)?$/;

const KEPT = 'no kept output is lost';
const NOT_REPLICATED = 'no intermediate is replicated';
const NOT_EARLY = 'no ordinary file is deleted early';
const GONE = 'intermediates are gone in the end';
const WAIT_MS_MAX = 600_000;
/** The first scan after a start, the members' reports, and a few passes of the sweepers. */
const SWEEP_MS_MAX = 420_000;
const FAULTS = ['none', 'restart', 'move', 'crash', 'drain'] as const;
export const PAUSE_STEP = 3;

/** Two steps, a pause, and the marked step. */
export function buildStudyWorkflow(): object {
  const from = (id: number, name: string) => ({ id, output_name: name });
  const tool = (input1: object) => ({ type: 'tool', tool_id: 'cat1', tool_state: '{}', input_connections: { input1 } });
  const steps = [
    { type: 'data_input', label: 'reads', tool_state: '{}', input_connections: {} },
    tool(from(0, 'output')),
    tool(from(1, 'out_file1')),
    { type: 'pause', tool_state: '{}', input_connections: { input: from(2, 'out_file1') } },
    { ...tool(from(PAUSE_STEP, 'output')), workflow_outputs: [{ output_name: 'out_file1', label: 'result' }] },
  ];
  const numbered = Object.fromEntries(steps.map((step, id) => [id, { id, ...step }]));
  return { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'study', steps: numbered };
}

/** Returns the content of that workflow's outputs. */
export function computeStudyOutputs(input: string): Record<'first' | 'second' | 'result', string> {
  const first = hashToolInputs([input]);
  const second = hashToolInputs([first]);
  return { first, second, result: hashToolInputs([second]) };
}

export const keepOnlyMarked: Incident = (scene) => new IntermediateRuns(scene).play();

type Run = { id: string; history: string } & ReturnType<typeof computeStudyOutputs>;

class IntermediateRuns {
  /** The nodes that have run the user's jobs. */
  private readonly makers = new Set<SimMachine>();

  constructor(private readonly scene: IncidentScene) {}

  async play(): Promise<void> {
    const { scene } = this;
    const { world, chance } = scene;
    const [owner, other] = [await this.signUp(), await this.signUp()];
    const imported = await world.until(owner.call('POST', '/api/workflows', { workflow: buildStudyWorkflow() }));
    const start = () => this.start(owner, requireSuccessBody(imported).id);
    const [copied, uploaded, purged] = [await start(), await start(), await start()];
    const runs = [copied, uploaded, purged];
    await this.until(KEPT, 'the runs reach their pause', async () => {
      const states = await this.listDatasets(owner);
      return states.filter(({ blob, record }) => blob && isIntermediate(record)).length === 2 * runs.length;
    });
    this.makers.add(this.homeOf(owner));
    await this.untilSafe();
    this.requireUnreplicated(runs.flatMap(({ first, second }) => [first, second]));

    await this.copy(owner, copied);
    await this.upload(other, uploaded.first);
    const twin = await this.upload(other, purged.first);
    await this.untilSafe();
    const ordinary = [copied.first, uploaded.first, purged.first].map((text) => this.requireCopies(text));
    const intermediates = runs.map(({ second }) => second);
    const stopped = await this.disturb(owner);
    this.requireUnreplicated(intermediates);

    const isPurgedFirst = chance.is(0.5);
    if (isPurgedFirst) await world.until(other.purge(twin));
    for (const { id } of runs)
      await world.until(
        owner.ask('continues', (_parts, account, node) =>
          node.services.domain.invocations.review(account, id, PAUSE_STEP, true),
        ),
      );
    await this.until(GONE, 'the intermediates are purged', async () =>
      (await this.listDatasets(owner)).every(({ record }) => !isUnpurgedIntermediate(record)),
    );
    ordinary.push(...runs.map(({ result }) => this.requireCopies(result)));
    if (!isPurgedFirst) await world.until(other.purge(twin));
    this.makers.add(this.homeOf(owner));
    if (stopped) await world.until(stopped.start());
    await this.untilSafe();
    this.requireUnreplicated(intermediates);

    await scene.passOff(DATASET_COPY_AFTER_PURGE_MS_MAX + 60_000);
    await world.pass(SWEEP_MS_MAX, () => intermediates.every((text) => this.listKeepers(text).length === 0));
    const [left] = intermediates.flatMap((text) => this.listKeepers(text));
    if (left) throw new InvariantViolation(GONE, `${left.name} has one an hour after its purge`, [left.name]);
    for (const { text, keepers } of ordinary) {
      const lacking = keepers.find((one) => world.machines.includes(one) && !one.hasBlob(computeTextBlobId(text)));
      if (lacking) throw new InvariantViolation(NOT_EARLY, `${lacking.name} has deleted ${text}`, [lacking.name]);
    }
  }

  /** Returns the node that it has left stopped, if any. */
  private async disturb(owner: SimResearcher): Promise<NodeMachine | undefined> {
    const { scene } = this;
    const { world, chance } = scene;
    const home = this.homeOf(owner);
    const fault = chance.pick(FAULTS);
    world.trace.step(`the fault half-way through the runs is: ${fault}`);
    if (fault === 'restart' || fault === 'crash') home.kill();
    if (fault === 'restart') await world.until(home.start());
    if (fault === 'move') {
      const next = chance.pick(world.nodes.filter((node) => node !== home)) as NodeMachine;
      await scene.attempt(world.coordinator.running.rehome({ login: owner.name }, next.key.peerId));
    }
    if (fault === 'drain') {
      await scene.drain(home);
      if (world.nodes.includes(home)) throw new InvariantViolation('a drain ends', `${home.name} has no receipt`);
    }
    await world.pass(fault === 'crash' ? 90_000 : 10_000);
    await world.until(owner.comeBack());
    await world.pass(5000);
    return fault === 'crash' ? home : undefined;
  }

  private async start(user: SimResearcher, workflow: string): Promise<Run> {
    const { world } = this.scene;
    const id = await this.upload(user);
    const { history, text } = user.memory.uploads.get(id) as { history: string; text: string };
    const request = { history_id: history, inputs: { 0: { src: 'hda', id } }, keep_only_marked_outputs: true };
    const response = await world.until(user.call('POST', `/api/workflows/${workflow}/invocations`, request));
    return { id: requireSuccessBody(response).id, history, ...computeStudyOutputs(text) };
  }

  private async copy(user: SimResearcher, { history, first }: Run): Promise<void> {
    const source = (await this.listDatasets(user)).find(({ blob }) => blob === computeTextBlobId(first));
    const request = { source: 'hda', content: source?.record.id };
    requireSuccessBody(await this.scene.world.until(user.call('POST', `/api/histories/${history}/contents`, request)));
  }

  private listKeepers(text: string): SimMachine[] {
    return this.scene.world.machines.filter((machine) => machine.hasBlob(computeTextBlobId(text)));
  }

  private requireUnreplicated(texts: readonly string[]): void {
    const stranger = texts.flatMap((text) => this.listKeepers(text)).find((machine) => !this.makers.has(machine));
    if (stranger) throw new InvariantViolation(NOT_REPLICATED, `${stranger.name} has one`, [stranger.name]);
  }

  /** Requires the home's copy and two others, unless a node is down and leaves no second institution. */
  private requireCopies(text: string): { text: string; keepers: SimMachine[] } {
    const keepers = this.listKeepers(text);
    const wanted = this.scene.world.nodes.every(({ isRunning }) => isRunning) ? 3 : 2;
    if (keepers.length < wanted) throw new InvariantViolation(KEPT, `${text} has ${keepers.length} copies`);
    return { text, keepers };
  }

  private listDatasets(user: SimResearcher) {
    return this.scene.world.until(
      user.ask('lists the datasets', async ({ log }, account) => {
        const view = await log.view(account);
        return [...view.list('dataset')].map((record) => ({
          record,
          blob: getDatasetContent(view, record)?.files[0]?.blob,
        }));
      }),
    );
  }

  private async until(promise: string, what: string, holds: () => Promise<boolean>): Promise<void> {
    const { world } = this.scene;
    for (const end = world.time.now + WAIT_MS_MAX; !(await holds()); await world.pass(2000))
      if (world.time.now > end) throw new InvariantViolation(promise, `timed out waiting until ${what}`);
  }

  private async untilSafe(): Promise<void> {
    const { world } = this.scene;
    await world.pass(4000);
    await world.pass(WAIT_MS_MAX, () => world.nodes.every((node) => node.isAllSafe));
  }

  private async signUp(): Promise<SimResearcher> {
    const node = this.scene.chance.pick(this.scene.world.nodes) as NodeMachine;
    const user = await this.scene.signUp(node);
    if (user === undefined) throw new InvariantViolation('everybody is served', `${node.name} rejects a sign-up`);
    return user;
  }

  private homeOf(user: SimResearcher): NodeMachine {
    const home = this.scene.homeOf(user);
    if (home === undefined) throw new InvariantViolation('everybody has a home', `${user.name} has none`);
    return home;
  }

  private async upload(user: SimResearcher, text?: string): Promise<string> {
    const [history = ''] = user.memory.histories.keys();
    await this.scene.world.until(user.upload(history, text));
    return [...user.memory.uploads.keys()].at(-1) as string;
  }
}
