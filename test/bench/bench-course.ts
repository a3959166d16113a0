/**
 * `npm run bench -- course`: students at three institutions upload the phage reads and run a published workflow. One
 * class asks for reuse and another does not. Reuse goes first, so that it meets cold processes and must fetch the files.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import type { RunningDemoNode } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, SmallNetwork } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';

/** The 10,000 pairs of reads in Debian's package bowtie2-examples. */
export const PHAGE_READS_FOLDER = '/usr/share/doc/bowtie2/examples/reads';
export const COURSE_BENCH_TARGETS =
  'Targets for "ours": jobs_run_again 0, 87 variants for each student, time_ratio at most 0.2.';

export interface CourseBenchOptions {
  runs: number;
  students: number;
  reads: string;
}

interface BenchContext {
  say(line: string): void;
  signal: AbortSignal;
}

interface Participant {
  user: SimulatedUser;
  history: string;
}

const STEPS = 7;
const POLL_MS = 1000;
const NODE_ARGUMENTS = ['reuse.enabled=true', 'reuse.trustedInstitutions=["Home"]'].flatMap((one) => ['--set', one]);
const testData = (name: string) => join(packageRoot(), 'test/data', name);

export async function benchCourse(options: CourseBenchOptions, context: BenchContext): Promise<BenchResultRow[]> {
  if (!existsSync(join(options.reads, 'reads_2.fq.gz')))
    throw new Error(`${options.reads} has no reads_2.fq.gz. Install Debian's bowtie2-examples, or give --reads.`);
  const results = new BenchResults();
  for (let run = 0; run < options.runs; run++) {
    await SmallNetwork.run({ signal: context.signal, homeArguments: NODE_ARGUMENTS }, async (network, home) => {
      const nodes = [home];
      for (const name of ['Second', 'Third']) nodes.push(await network.addNode(name, NODE_ARGUMENTS));
      context.say('the teacher runs the workflow and publishes it');
      const lesson = await prepareLesson(home, options.reads);
      const teach = async (name: string, usesCache: boolean) => {
        context.say(`${options.students} students: ${name}`);
        const students: Participant[] = [];
        for (let index = 0; index < options.students; index++) {
          const student = await signUp(
            nodes[index % nodes.length] ?? home,
            `${usesCache ? 'reusing' : 'running'}${index}`,
          );
          await joinCourse(student, lesson.link);
          students.push(student);
        }
        const measured = await measureClass(students, { ...lesson, reads: options.reads, usesCache });
        for (const row of measured.rows) results.add({ case: name, ...row });
        for (const node of nodes) await network.untilSafe(node);
        return measured.seconds;
      };
      const value = (await teach('ours', true)) / (await teach('no reuse', false));
      results.add({ case: 'ours', metric: 'time_ratio', value, unit: 'ratio' });
    });
  }
  return results.medians();
}

async function prepareLesson(home: RunningDemoNode, reads: string) {
  const teacher = await signUp(home, 'teacher');
  const { user, history } = teacher;
  const { id: workflow } = await user.importWorkflow(
    parse(readFileSync(testData('workflows/variant_calling.gxwf.yml'), 'utf8')),
  );
  await analyse(teacher, { workflow, reads, usesCache: false });
  // The workflow deletes its intermediate datasets, and a deleted dataset is not published.
  const listDeleted = () => user.api<{ id: string }[]>(`/api/histories/${history}/contents?v=dev&q=deleted&qv=true`);
  await pollUntilTrue(
    "the workflow's clean-up",
    async () => (await listDeleted()).length > 0,
    BENCH_STEP_TIMEOUT_MS,
    POLL_MS,
  );
  for (const { id } of await listDeleted()) await send(user, 'PUT', `/api/datasets/${id}`, { deleted: false });
  for (const path of [`histories/${history}`, `workflows/${workflow}`])
    await send(user, 'PUT', `/api/${path}/publish`, {});
  const course = await home.command('course', 'create', 'Variants', '--end', '2999-01-01', '--reuse-history', history);
  return { workflow, link: new URL(String(course.join_url)).pathname };
}

interface Exercise {
  workflow: string;
  reads: string;
  usesCache: boolean;
}

/** The time runs from the first upload until the last student has seen all jobs finish. */
async function measureClass(students: readonly Participant[], exercise: Exercise) {
  const start = performance.now();
  const runs = await Promise.all(students.map((student) => analyse(student, exercise)));
  const seconds = (performance.now() - start) / 1000;
  let ran = 0;
  const counts = new Set<number>();
  for (const { user, invocation } of runs) {
    for (const { id } of await user.api<{ id: string }[]>(`/api/jobs?invocation_id=${invocation}`))
      if ((await user.api(`/api/jobs/${id}`)).copied_from_job_id === null) ran += 1;
    const { outputs } = await user.api<{ outputs: { variants: { id: string } } }>(`/api/invocations/${invocation}`);
    const table = String((await user.fetch(`/api/datasets/${outputs.variants.id}/display`)).body);
    counts.add(table.split('\n').filter((line) => line.startsWith('gi|')).length);
  }
  if (counts.size > 1) throw new Error(`The students found different numbers of variants: ${[...counts].join(', ')}.`);
  const rows = [
    { metric: 'jobs_run_again', value: ran, unit: 'jobs' },
    { metric: 'variants', value: [...counts][0] ?? 0, unit: 'per student' },
    { metric: 'time', value: seconds, unit: 's' },
  ];
  return { seconds, rows };
}

/** Starts the workflow without waiting for the uploads' jobs. */
async function analyse({ user, history }: Participant, { workflow, reads, usesCache }: Exercise) {
  const inputs: Record<string, object> = {};
  for (const [label, file, ext] of [
    ['forward reads', join(reads, 'reads_1.fq.gz'), 'fastqsanger.gz'],
    ['reverse reads', join(reads, 'reads_2.fq.gz'), 'fastqsanger.gz'],
    ['genome', testData('lambda_virus.fa.gz'), 'fasta'],
  ] as const)
    inputs[label] = { src: 'hda', id: (await user.uploadFile(history, file, label, { ext })).id };
  const request = { history_id: history, inputs, inputs_by: 'name', use_cached_job: usesCache };
  const { id: invocation } = await send(user, 'POST', `/api/workflows/${workflow}/invocations`, request);
  const isDone = async () => {
    const { states } = await user.api<{ states: Record<string, number> }>(
      `/api/invocations/${invocation}/jobs_summary`,
    );
    if (states.error || states.paused) throw new Error(`A job of the invocation ${invocation} has failed.`);
    return states.ok === STEPS;
  };
  await pollUntilTrue('the workflow', isDone, BENCH_STEP_TIMEOUT_MS, POLL_MS);
  return { user, invocation };
}

async function signUp(node: RunningDemoNode, name: string): Promise<Participant> {
  const user = new SimulatedUser(node.ready.url, { timeoutMs: BENCH_STEP_TIMEOUT_MS });
  await user.signUp(`${name}@example.org`, name, 'a password for the bench');
  return { user, history: (await user.currentHistory()).id };
}

async function joinCourse({ user }: Participant, link: string): Promise<void> {
  const session_csrf_token = /name="session_csrf_token" value="([^"]+)"/.exec(
    String((await user.open(link)).body),
  )?.[1];
  const page = await user.fetch(link, {
    method: 'POST',
    json: { session_csrf_token },
    headers: { origin: new URL(user.base).origin },
  });
  if (!String(page.body).includes('You have joined'))
    throw new Error(`A student could not join the course: ${page.body}`);
}

function send(user: SimulatedUser, method: string, path: string, json: object): Promise<{ id: string }> {
  return user.api(path, { method, json, headers: { origin: new URL(user.base).origin } });
}
