/** Chapter 13: volunteers join a node and speed up a workflow. One of them vanishes while it runs a job. */
import { randomUUID } from 'node:crypto';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { checkSandbox } from '../../doctor/isolation.js';
import type { DemoChapter, DemoContext } from '../context.js';
import type { RunningDemoNode } from '../network.js';
import { SimulatedUser } from '../simulated-user.js';
import { assertEqual, eventually, rejectAfterTimeout } from '../waits.js';

const WAIT_MS = 120_000;
const VOLUNTEERS = ['lab-pc', 'laptop', 'cloud-vm'];
const SAMPLES = Array.from({ length: 12 }, (_, index) => `sample ${index + 1}\n`);
const WORKFLOW = {
  name: 'Samples',
  steps: [
    { id: 0, type: 'data_collection_input', label: 'samples', tool_state: '{"collection_type":"list"}' },
    {
      id: 1,
      type: 'tool',
      tool_id: 'cat_data_and_sleep',
      tool_version: '0.1.0',
      tool_state: JSON.stringify({ sleep_time: 2 }),
      input_connections: { input1: { id: 0, output_name: 'output' } },
    },
  ],
};

interface FinishedJob {
  state: string;
  inputs: { input1: { id: string } };
  outputs: { out_file1: { id: string } };
  job_metrics: { name: string; raw_value: string }[];
}

export const volunteersDemoChapter: DemoChapter = {
  step: '13 volunteers',
  title: 'Volunteers speed up a workflow',
  telling: () =>
    `Carl works at Freiburg, which runs one job at a time. His workflow takes ${SAMPLES.length} samples. Three computers then volunteer with one invitation: they are no members, and get only the jobs that they run. Freiburg probes each one with a short job, and repeats some of their jobs to check the results. In a third run, one volunteer is switched off in the middle of a job. Carl must get every output, and see no failure.`,
  look: ({ network }) => [`${network.networkUrl}/operator/#/pooling  the volunteers in the operator dashboard`],

  async play(scene: DemoContext): Promise<void> {
    const { network, narrator } = scene;
    if ((await checkSandbox()).level !== 'ok') {
      narrator.note('This chapter is left out, because volunteers need Linux with a working bubblewrap.');
      return;
    }
    const check = (checked: string, work: () => Promise<void>) => scene.check(volunteersDemoChapter, checked, work);
    const sponsor = network.node('freiburg');
    const carl = new SampleWorkflowUser(sponsor);
    let aloneSeconds = 0;
    await check(`Freiburg alone runs the workflow over ${SAMPLES.length} samples`, async () => {
      await sendControlCommand(sponsor.folder, 'pool-switch', { isOn: false });
      await sendControlCommand(sponsor.folder, 'option', { name: 'jobs.slots', value: 1 });
      await carl.prepare();
      aloneSeconds = (await carl.run()).seconds;
    });
    await check('three volunteers join, and the node counts their cores', async () => {
      const { invitation } = await sponsor.command('pool', 'invite', '--machines', String(VOLUNTEERS.length));
      const started = VOLUNTEERS.map((name) => network.startVolunteer(name, String(invitation), 3));
      await rejectAfterTimeout(Promise.all(started), WAIT_MS, 'the volunteers did not connect');
      await eventually('9 cores are offered', WAIT_MS, async () => (await sponsor.status()).volunteers?.cores === 9);
    });
    if (scene.report.failed > 0) return;
    await check('volunteers run a part of the workflow, and the results that are checked pass', async () => {
      const { seconds, places } = await carl.run();
      const helpers = new Set(places.flatMap(({ volunteer }) => volunteer ?? []));
      if (helpers.size === 0) throw new Error('no job ran on a volunteer');
      const verdicts = new Set(places.flatMap(({ verdict = 'unchecked' }) => (verdict === 'unchecked' ? [] : verdict)));
      assertEqual([...verdicts].join(), 'passed', 'the verdicts of the checks');
      const count = places.filter(({ volunteer }) => volunteer !== undefined).length;
      narrator.note(
        `Alone: ${aloneSeconds.toFixed(1)} s. With volunteers, which ran ${count} of ${SAMPLES.length} jobs: ${seconds.toFixed(1)} s, including the checks.`,
      );
    });
    await check('a volunteer vanishes during a job; the job runs again, and every output is right', async () => {
      const [{ seconds, jobs }, lost] = await Promise.all([carl.run(), killWorkingVolunteer(scene, sponsor)]);
      const explained = await Promise.all(
        jobs.map((job) => sendControlCommand(sponsor.folder, 'job-explain', { job })),
      );
      const repeated = (explained as { attempts: object }[]).filter(({ attempts }) => Object.keys(attempts).length > 1);
      if (repeated.length === 0) throw new Error('no job ran again');
      assertEqual((await sponsor.status()).volunteers?.connected, VOLUNTEERS.length - 1, 'the connected volunteers');
      narrator.note(`Without ${lost}, and with the wait for it to return: ${seconds.toFixed(1)} s.`);
    });
  },
};

/** Simulates a power failure of the first volunteer that has a job, and returns its name. */
async function killWorkingVolunteer({ network }: DemoContext, sponsor: RunningDemoNode): Promise<string> {
  let name: string | undefined;
  await eventually('a volunteer has a job', WAIT_MS, async () => {
    const status = await sendControlCommand(sponsor.folder, 'pool-status', {});
    name = (status as { volunteers: { name: string; running: number }[] }).volunteers.find((one) => one.running)?.name;
    return name !== undefined;
  });
  await network.volunteers.get(String(name))?.killGroup();
  return String(name);
}

/** A user of the sponsor's institution, whose jobs may run on its volunteers without any opt-in. */
class SampleWorkflowUser {
  private readonly user: SimulatedUser;
  /** The text of each sample, by its dataset's id. */
  private readonly texts = new Map<string, string>();
  private readonly ids = { history: '', workflow: '', list: '' };

  constructor(node: RunningDemoNode) {
    this.user = new SimulatedUser(node.ready.url);
  }

  async prepare(): Promise<void> {
    const { user, ids, texts } = this;
    await user.signUp('carl@example.org', 'carl', randomUUID());
    ids.history = (await user.currentHistory()).id;
    ids.workflow = (await user.importWorkflow(WORKFLOW)).id;
    for (const text of SAMPLES) texts.set((await user.paste(ids.history, text, { ext: 'txt' })).id, text);
    for (const id of texts.keys()) await user.waitForDataset(id, WAIT_MS);
    const elements = Array.from(texts, ([id, text]) => ({ id, name: text.trim() }));
    ids.list = (await user.makeList(ids.history, elements)).id;
  }

  /** Runs the workflow and verifies each output. Returns the time, the jobs and where each ran. */
  async run() {
    const { user, ids } = this;
    const begun = performance.now();
    const { id } = await user.runWorkflow(ids.workflow, ids.history, { samples: { src: 'hdca', id: ids.list } });
    let jobs: { id: string; state: string }[] = [];
    await eventually('the workflow has finished', WAIT_MS, async () => {
      jobs = (await user.invocation(id)).steps.flatMap((step) => step.jobs);
      return jobs.length === SAMPLES.length && jobs.every(({ state }) => state === 'ok' || state === 'error');
    });
    const seconds = (performance.now() - begun) / 1000;
    return {
      seconds,
      jobs: jobs.map((job) => job.id),
      places: await Promise.all(jobs.map((job) => this.verify(job.id))),
    };
  }

  private async verify(job: string) {
    const { state, inputs, outputs, job_metrics } = await this.user.api<FinishedJob>(`/api/jobs/${job}?full=true`);
    assertEqual(state, 'ok', `the state of job ${job}`);
    const { body } = await this.user.fetch(`/api/datasets/${outputs.out_file1.id}/display?to_ext=data`);
    assertEqual(body.toString('utf8'), this.texts.get(inputs.input1.id), `the output of job ${job}`);
    const metric = (wanted: string) => job_metrics.find(({ name }) => name === wanted)?.raw_value;
    return { volunteer: metric('volunteer'), verdict: metric('volunteer_check') };
  }
}
