/**
 * A teacher publishes results, and students ask to reuse them while accounts move, clocks jump, machines crash or are
 * restored, and the original is withdrawn. Each output must be what the tool computes from the student's own data.
 */
import type { JobRecord } from '../../../protocol/account/records.js';
import { InvariantViolation } from '../checks.js';
import { computeTextBlobId } from '../executor.js';
import type { NodeMachine } from '../node-machine.js';
import { submitTool } from '../requests.js';
import type { SimResearcher } from '../researcher.js';
import { hashToolInputs, type SimTool } from '../tools.js';
import { removeAddedDisks } from './disks.js';
import type { IncidentScene } from './incident.js';

const EQUAL = "a reused output equals a fresh run's";
const ALLOWED = 'only a published and trusted result is reused';
const TRIMMER: SimTool = { id: 'lesson_trim' };
const MAPPER: SimTool = { id: 'lesson_map', readsGenome: true };
const SAMPLER: SimTool = { id: 'lesson_random', varies: true };
const SETTLE_MS = 8000;
const JOBS_MS_MAX = 90_000;

interface Exercise {
  user: SimResearcher;
  job: string;
  /** Undefined for a tool whose output varies. */
  expected: string | undefined;
  /** Why the job must run, if it must. */
  ban: string | undefined;
}

/** Returns how many jobs were reused. If the network `isUndisturbed`, the first student's jobs must be. */
export async function teachLesson(
  scene: IncidentScene,
  { isUndisturbed }: { isUndisturbed: boolean },
): Promise<number> {
  const teacher = await scene.signUp(scene.chance.pick(scene.world.nodes) as NodeMachine);
  return teacher ? new Lesson(scene, teacher).teach(isUndisturbed) : 0;
}

class Lesson {
  private readonly history: string;
  private readonly reads: string;
  /** The content that each node has under the key of the lesson's genome. */
  private readonly genomes = new Map<NodeMachine, string>();
  private readonly exercises: Exercise[] = [];
  private ban: string | undefined;
  private reusedCount = 0;

  constructor(
    private readonly scene: IncidentScene,
    private readonly teacher: SimResearcher,
  ) {
    this.history = getHistory(teacher);
    this.reads = `the reads of ${teacher.name}\n`;
  }

  async teach(isUndisturbed: boolean): Promise<number> {
    const { scene, teacher } = this;
    const { world, chance } = scene;
    for (const node of world.nodes) await this.equip(node);
    await this.setOption('reuse.enabled', true);
    await this.setOption('reuse.histories', [this.history]);
    await this.setOption(
      'reuse.trustedInstitutions',
      world.nodes.map((node) => node.institution),
    );
    await this.submit(teacher, this.reads);
    await this.check();
    await scene.attempt(teacher.call('PUT', `/api/histories/${this.history}/publish`, {}));
    await world.pass(SETTLE_MS);

    await this.admitStudent({ isPlain: true });
    await this.check();
    if (isUndisturbed && this.reusedCount === 0)
      throw new InvariantViolation('a published result is reused', `no result of ${teacher.name} was`);
    // This student can reuse a result, so that the disturbance meets a search that matters.
    const student = await this.admitStudent({ isPlain: true });
    await world.pass(chance.int(0, 300));
    if (student !== undefined) await this.disturb(student);
    await this.check();
    // This student's search races with the withdrawal, and the next one's follows it.
    await this.admitStudent({ isPlain: false });
    await world.pass(chance.int(0, 3000));
    await this.withdraw();
    await this.admitStudent({ isPlain: true });
    await this.check();
    return this.reusedCount;
  }

  private async equip(node: NodeMachine): Promise<void> {
    const genome = `>lesson\n${this.scene.chance.is(0.7) ? 'ACGT' : 'TTTT'}\n`;
    this.genomes.set(node, genome);
    node.addGenome(this.teacher.name, genome);
    for (const tool of [TRIMMER, MAPPER, SAMPLER]) node.addTool(tool);
    await this.scene.attempt(node.command('reload-tools'));
  }

  private async setOption(name: string, value: unknown): Promise<void> {
    for (const node of this.scene.world.nodes) {
      Object.assign(node.options, { [name]: value });
      await this.scene.attempt(node.command('option', { name, value }));
    }
  }

  private async admitStudent({ isPlain }: { isPlain: boolean }): Promise<SimResearcher | undefined> {
    const { scene } = this;
    const { chance, world } = scene;
    const student = await scene.signUp(chance.pick(world.nodes) as NodeMachine);
    if (student === undefined) return undefined;
    await scene.setLocalOnly(student, !isPlain && chance.is(0.25));
    await this.submit(student, isPlain || chance.is(0.8) ? this.reads : `the reads of ${student.name}\n`);
    return student;
  }

  /** Submits an upload and a chain of jobs at once, so that no input is ready. */
  private async submit(user: SimResearcher, reads: string): Promise<void> {
    const { scene, teacher } = this;
    const history = getHistory(user);
    const isOutside = user.isLocalOnly && user.institution !== teacher.institution;
    const ban = isOutside ? 'the account is local-only' : this.ban;
    const run = (tool: string, input: string, predict: (node: NodeMachine) => string | undefined) =>
      user.ask(`runs ${tool}`, async (_parts, account, node) => {
        const request = {
          history,
          tool,
          input,
          usesJobCache: user !== teacher,
          ...(tool === MAPPER.id && { ref: teacher.name }),
        };
        const { job, output } = await submitTool(node, account, request);
        const expected = predict(node);
        this.exercises.push({ user, job, expected, ban: expected === undefined ? 'its tool is random' : ban });
        return output;
      });
    const submitAll = async () => {
      await user.upload(history, reads);
      const text = predictOutput(TRIMMER, reads);
      const trimmed = await run(TRIMMER.id, [...user.memory.uploads.keys()].at(-1) ?? '', () => text);
      await run(MAPPER.id, trimmed, (node) => predictOutput(MAPPER, text, this.genomes.get(node)));
      await run(SAMPLER.id, trimmed, () => undefined);
    };
    await scene.attempt(submitAll());
  }

  private async disturb(student: SimResearcher): Promise<void> {
    const { scene, teacher } = this;
    const { world, chance } = scene;
    const user = chance.is(0.6) ? student : teacher;
    const home = scene.homeOf(user);
    const event = chance.pick(['move', 'clock jump', 'power cut', 'restore'] as const);
    if (home === undefined) return;
    world.trace.step(`the lesson meets a ${event} at ${home.name}, the home of ${user.name}`);
    if (event === 'move') {
      const { key } = chance.pick(world.nodes.filter((node) => node !== home)) as NodeMachine;
      await scene.attempt(world.coordinator.running.rehome({ login: user.name }, key.peerId));
    } else if (event === 'clock jump') {
      home.calendar.offsetMs = chance.int(-40_000, 40_000);
      await world.pass(SETTLE_MS);
      home.calendar.offsetMs = 0;
    } else {
      home.cutPower();
      if (event === 'restore') {
        // A real backup has the files of added disks too.
        removeAddedDisks(home);
        // An older backup would lose the files that rules keep from every other holder.
        const backup = home.backUp(`before the lesson of ${teacher.name}`);
        home.burn();
        home.restore(backup);
      }
      await world.pass(chance.int(0, SETTLE_MS));
      await world.until(home.start());
    }
    await world.pass(SETTLE_MS);
    for (const one of [student, teacher]) await scene.attempt(one.comeBack());
  }

  private async withdraw(): Promise<void> {
    const { scene, teacher } = this;
    const { world, chance } = scene;
    const fate = chance.pick(['unpublished', 'purged', 'erased', 'erased'] as const);
    const node = world.nodes.find(({ institution }) => institution === teacher.institution);
    const purgeAll = async () => {
      for (const id of [...teacher.memory.uploads.keys()]) await teacher.purge(id);
      return true;
    };
    let isDone: boolean | undefined;
    if (fate === 'erased' && node !== undefined) {
      await scene.erase(teacher, node);
      isDone = node.services.core.tombstones.has(teacher.account ?? '');
    } else if (fate === 'purged') isDone = await scene.attempt(purgeAll());
    else
      isDone =
        (await scene.attempt(teacher.call('PUT', `/api/histories/${this.history}/unpublish`, {})))?.status === 200;
    await world.pass(2 * SETTLE_MS);
    if (isDone) this.ban = `the original was ${fate}`;
  }

  /** Waits for the jobs, apart from those whose genome has stayed behind at another node. */
  private async check(): Promise<void> {
    const { world } = this.scene;
    const end = world.time.now + JOBS_MS_MAX;
    for (const exercise of this.exercises.splice(0)) {
      const { user, job } = exercise;
      for (;;) {
        const home = this.scene.homeOf(user);
        const view = home && (await this.scene.attempt(home.ask(({ log }) => log.view(user.account ?? ''))));
        const record = view?.get('job', job);
        if (record?.outcome)
          this.judge(exercise, record, view?.get('dataset', record.outputs.out_file1 ?? '')?.name ?? '');
        const isLate = world.time.now > end;
        if (isLate && /(earlier|published) result/.test(home?.parts.jobs.local(job)?.reason ?? '') && home)
          throw new InvariantViolation('a search for a result ends', `job ${job} of ${user.name} still waits`, [
            home.name,
          ]);
        if (record?.outcome || isLate) break;
        await world.pass(1000);
      }
    }
  }

  private judge(
    { user, expected, ban }: Exercise,
    { id, history, outcome, outputs, notReused }: JobRecord,
    name: string,
  ): void {
    const what = `job ${id} of ${user.name}`;
    if (notReused) this.scene.world.trace.step(`${what} has run: ${notReused.join(' ')}`);
    if (outcome?.reusedFrom) {
      this.reusedCount += 1;
      this.scene.world.trace.step(`${what} has reused a result`);
      if (ban !== undefined) throw new InvariantViolation(ALLOWED, `${what} was reused although ${ban}`);
    }
    if (expected === undefined || outcome?.state !== 'ok') return;
    // Fresh runs meet the same expectation, which shows that it is right.
    if (outcome.outputs.out_file1?.files[0]?.blob !== computeTextBlobId(expected))
      throw new InvariantViolation(EQUAL, `${what} has another output than ${expected}`);
    // The final checks read it back, after all that happens to the original.
    user.memory.uploads.set(outputs.out_file1 ?? '', { history, name, text: expected });
  }
}

const getHistory = ({ memory }: SimResearcher) => [...memory.histories.keys()][0] ?? '';

function predictOutput({ id }: SimTool, input: string, genome?: string): string {
  return `${JSON.stringify({ tool: id, version: '1.0', input: hashToolInputs([input]), genome })}\n`;
}
