/**
 * Users submit jobs for so long that pushes are batched and their positions are no longer saved each time. Then they send
 * enough requests at once for the API to accept them in groups, and the home, a holder or both crash inside a write.
 */
import { PUSH_BURST } from '../../../protocol/log/push-allowance.js';
import type { NodeMachine } from '../node-machine.js';
import { requireSuccessBody } from '../web.js';
import { createFileOwner, type Incident } from './incident.js';

export const BURST_ROUTES = /^\/api\/tools$/;

const USERS = 2;
const SIMULTANEOUS_JOBS = 32;
/** A few store writes, so that a crash can come before, between or after the groups. */
const CRASH_DELAY_MS_MAX = 15;
/** Short, so that results are part of the stream. */
const JOB_MS = 100;
const RECOVERY_MS = 15_000;

type FileOwner = NonNullable<Awaited<ReturnType<typeof createFileOwner>>>;

export const crashInBurst: Incident = async (scene) => {
  const { world, chance } = scene;
  const home = chance.pick(world.nodes) as NodeMachine;
  const owners: FileOwner[] = [];
  for (let index = 0; index < USERS; index++) {
    const owner = await createFileOwner(scene, home, index > 0 && chance.is(0.3));
    if (owner !== undefined) owners.push(owner);
  }
  for (const node of world.nodes) node.runMs = JOB_MS;
  for (let rounds = PUSH_BURST + chance.int(0, 5); rounds > 0 && home.isRunning; rounds--) {
    await world.until(Promise.all(owners.map(({ user, history }) => user.tolerating(user.runTool(history)))));
    await world.pass(JOB_MS);
  }
  // Submissions are grouped only while somebody reads.
  for (const { user } of owners) await scene.attempt(user.callAt(home, 'GET', '/api/histories'));
  const submitted = Promise.all(
    owners.flatMap((owner) =>
      Array.from({ length: SIMULTANEOUS_JOBS / owners.length }, () => owner.user.tolerating(submitJob(owner, home))),
    ),
  );
  await world.pass(chance.int(0, CRASH_DELAY_MS_MAX));
  const machines = [world.coordinator, ...world.nodes];
  const first = chance.pick(machines);
  const victims = machines.filter((machine) => machine === first || chance.is(0.4));
  for (const machine of victims) machine.diesAtWrite = true;
  await world.until(submitted);
  await world.pass(chance.int(0, RECOVERY_MS));
  for (const machine of victims) machine.diesAtWrite = false;
  await world.until(Promise.all(victims.map((machine) => machine.isRunning || machine.start())));
  await world.pass(RECOVERY_MS);
  for (const node of world.nodes) node.runMs = undefined;
};

async function submitJob({ user, dataset, history, text }: FileOwner, home: NodeMachine): Promise<void> {
  const body = { tool_id: 'cat1', history_id: history, inputs: { input1: { src: 'hda', id: dataset } } };
  const response = await user.callAt(home, 'POST', '/api/tools', body);
  const { jobs, outputs } = requireSuccessBody<Record<'jobs' | 'outputs', [{ id: string }]>>(response);
  user.memory.made.set(outputs[0].id, { history, job: jobs[0].id, inputs: [text] });
}
