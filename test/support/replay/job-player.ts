/** Sends requests while jobs are unfinished on standalone nodes of one version, and describes how the jobs end. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { spawnProgram } from '../processes.js';
import { buildNodeStartArguments, eventually, signUpTestUser } from '../stand-alone.js';
import { type HeldJob, HeldJobs } from './held-jobs.js';
import type { JobCase } from './job-cases.js';
import type { JsonObject } from './paths.js';
import { buildKnownSettings, type RequestReplayerOptions, sendReplayStep, UNFINISHED_JOB_STATES } from './player.js';

const HOST = getLoopbackAddress(3, 173);

/** Returns each case's result by its text. After a failure, a node runs until `killAllPrograms`. */
export async function playJobCases(
  cases: readonly JobCase[],
  options: RequestReplayerOptions,
): Promise<Map<string, JsonObject>> {
  // Running jobs get their own node, because a queued job would take the slot of one that is cancelled.
  const running = cases.filter(({ phase }) => phase === 'running');
  const unstarted = cases.filter(({ phase }) => phase !== 'running');
  const results = await Promise.all([
    playOnNode(running, running.length + 1, { ...options, folder: join(options.folder, 'running') }),
    playOnNode(unstarted, 1, { ...options, folder: join(options.folder, 'unstarted') }),
  ]);
  return new Map(results.flat());
}

async function playOnNode(cases: readonly JobCase[], slots: number, options: RequestReplayerOptions) {
  const { program, owner, session, heldJobs } = await startNode(slots, options);
  const prepared = [];
  for (const jobCase of cases) {
    const input = await heldJobs.createInput();
    prepared.push({
      jobCase,
      input,
      paused: jobCase.phase === 'paused' ? await heldJobs.hold(jobCase, input) : undefined,
    });
  }
  const blocker = await heldJobs.hold({ phase: 'running', shape: 'single' }, await heldJobs.createInput());

  const requested = [];
  for (const { jobCase, input, paused } of prepared) {
    const held = paused ?? (await heldJobs.hold(jobCase, input));
    const stateBefore = await heldJobs.readState(held);
    const caller = jobCase.step.callers.includes('session') ? session : owner;
    const { status } = await sendReplayStep(caller, jobCase.step, new Map(Object.entries(held)));
    requested.push({ text: jobCase.text, held, stateBefore, status });
  }

  // A node cancels jobs after it has responded. Once it has done so for this last request, the others have had their effect.
  await owner.api(`/api/histories/${blocker.history}/contents/${blocker.output}?purge=true`, { method: 'DELETE' });
  await waitForEnd(heldJobs, blocker, 'the job whose output was purged last');
  heldJobs.release();

  for (const { text, held } of requested) await waitForEnd(heldJobs, held, text);
  const results: [string, JsonObject][] = [];
  for (const { text, held, stateBefore, status } of requested) {
    const state = await heldJobs.readState(held);
    results.push([text, { stateBefore, status, state, ...(await describeOutputs(owner, held)) }]);
  }
  await program.stop();
  return results;
}

async function startNode(slots: number, { folder, release, packageFolder }: RequestReplayerOptions) {
  const signals = `${folder}-signals`;
  mkdirSync(signals, { recursive: true });
  const more = buildKnownSettings(release, {
    'jobs.slots': String(slots),
    'jobs.writable': JSON.stringify([signals]),
    'tools.folders': JSON.stringify([join(packageRoot(), 'test/data/job-tools')]),
  });
  const args = buildNodeStartArguments({ folder, listen: HOST, more });
  const program = spawnProgram('galaxy-node', args, { packageFolder });
  const { url } = await program.ready;
  const { visitor: session } = await signUpTestUser(url, 'owner');
  const owner = new SimulatedUser(url);
  owner.apiKey = await session.api<string>(`/api/users/${(await session.whoAmI()).id}/api_key`, { method: 'POST' });
  return { program, owner, session, heldJobs: new HeldJobs(owner, signals) };
}

function waitForEnd(heldJobs: HeldJobs, held: HeldJob, name: string): Promise<boolean> {
  const hasEnded = async () => !UNFINISHED_JOB_STATES.includes(await heldJobs.readState(held));
  return eventually(`this has ended or paused: ${name}`, hasEnded);
}

async function describeOutputs(owner: SimulatedUser, held: HeldJob): Promise<JsonObject> {
  const outputs: JsonObject = {};
  for (const name of ['output', 'second', 'copy'] as const) {
    if (held[name] !== undefined) outputs[name] = await describeDataset(owner, held[name]);
  }
  if (held.output === undefined) {
    const path = `/api/dataset_collections/${held.outputList}`;
    const { elements } = await owner.api<{ elements: { object: { id: string } }[] }>(path);
    outputs.elements = await Promise.all(elements.map(({ object }) => describeDataset(owner, object.id)));
  }
  return outputs;
}

async function describeDataset(owner: SimulatedUser, id: string): Promise<JsonObject> {
  const path = `/api/datasets/${id}`;
  const { state, deleted, purged } = await owner.api<{ state: string; deleted: boolean; purged: boolean }>(path);
  const { status, body } = await owner.fetch(`${path}/display?to_ext=data`);
  return { state, deleted, purged, bytes: status === 200 ? body.toString() : status };
}
