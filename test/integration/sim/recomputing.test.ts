/** Tests runs that keep only their marked outputs, when the intermediates are gone. All times are simulated. */

import { expect, it } from 'vitest';
import { isUploadJob } from '../../../node/data/datasets/job-state.js';
import { getContentById } from '../../../node/data/provenance/recomputed.js';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { isUnpurgedIntermediate } from '../../../protocol/account/intermediates.js';
import { runWithDifferingNodes } from '../../sim/differing-nodes.js';
import { getFirstHistoryId } from '../../sim/mutations/scenario.js';
import { INTERMEDIATE_PURGE_TASK } from '../../sim/task-faults.js';

type Stage = Parameters<Parameters<typeof runWithDifferingNodes>[1]>[0];

function playStudy(varies: boolean, play: (stage: Stage & Awaited<ReturnType<typeof createStudy>>) => Promise<void>) {
  const setup = {
    tools: [
      { id: 'trim', varies },
      { id: 'align', varies },
      { id: 'call', varies },
    ],
  };
  const setups = { Uppsala: setup, Freiburg: setup, Lyon: setup };
  return runWithDifferingNodes(setups, async (stage) => play({ ...stage, ...(await createStudy(stage)) }));
}

async function createStudy({ scene, anna, api, view }: Stage) {
  const history = getFirstHistoryId(anna);
  const reads = new Map<string, string>();
  const listJobs = async (tool: string) => [...(await view()).list('job')].filter((job) => job.tool === tool);
  return {
    listJobs,
    /** Runs trim, align, a pause and call on each sample. Returns a function that ends the pause. */
    async start(samples: string[], options: object, callOutput: object = {}, marked = ['call']) {
      for (const name of samples) if (!reads.has(name)) reads.set(name, await scene.dataset(anna, `${name}\n`));
      const element_identifiers = samples.map((name) => ({ name, src: 'hda', id: reads.get(name) }));
      const list = { type: 'dataset_collection', collection_type: 'list', name: 'reads', element_identifiers };
      const input = await api('POST', `/api/histories/${history}/contents`, list);
      const steps = {
        trim: { tool_id: 'trim', in: { input1: 'reads' } },
        align: { tool_id: 'align', in: { input1: 'trim/out_file1' } },
        pause: { type: 'pause', in: { input: 'align/out_file1' } },
        call: { tool_id: 'call', in: { input1: 'pause' }, ...callOutput },
      };
      const inputs = { reads: { type: 'collection', collection_type: 'list' } };
      const outputs = Object.fromEntries(marked.map((step) => [`${step}s`, { outputSource: `${step}/out_file1` }]));
      const workflow = await api('POST', '/api/workflows', {
        workflow: { class: 'GalaxyWorkflow', inputs, outputs, steps },
      });
      const request = { history_id: history, inputs: { 0: { src: 'hdca', id: input.id } }, ...options };
      const { id } = await api('POST', `/api/workflows/${workflow.id}/invocations`, request);
      const untilJobs = async (tool: string) => {
        const log = await view();
        const list = () => [...log.list('job')].filter((job) => job.tool === tool && job.invocation === id);
        await scene.until(`${tool} has run`, () => list().filter(({ outcome }) => outcome).length === samples.length);
        return list();
      };
      await untilJobs('align');
      return async () => {
        const pause = (await api('GET', `/api/invocations/${id}`)).steps.find((step) => step.order_index === 3);
        await api('PUT', `/api/invocations/${id}/steps/${pause?.id}`, { action: true });
        const calls = await untilJobs('call');
        const results = [];
        for (const call of calls) results.push(await scene.result(anna, call.outputs.out_file1 ?? ''));
        return results;
      };
    },
  };
}

const KEEP = { keep_only_marked_outputs: true };

it.each([
  ['killed', 4],
  ['drained', 4],
  ['still up', 0],
] as const)('a run ends well if its former home is %s, with %i repeats', (fate, count) =>
  playStudy(true, async ({ scene, anna, uppsala, freiburg, start, move, view, listJobs }) => {
    const resume = await start(['a', 'b'], KEEP);
    if (fate === 'killed') await move();
    else if (fate === 'drained') await scene.drain(uppsala);
    else await scene.rehome(anna, freiburg);
    expect((await resume()).map(({ state }) => state)).toEqual(['ok', 'ok']);
    const log = await view();
    expect([...log.list('job')].filter(({ repeats }) => repeats)).toHaveLength(count);
    // Each job's record must lead to the very bytes that it has read, and so to one sample's reads.
    const sources = [];
    for (let job of await listJobs('call')) {
      for (;;) {
        const input = log.get('dataset', job.inputs.input1?.[0]?.id ?? '');
        const producer = log.get('job', input?.job ?? '');
        if (producer === undefined || isUploadJob(producer)) {
          sources.push((await scene.result(anna, input?.id ?? '')).text);
          break;
        }
        expect(job.outcome?.inputBlobs).toEqual({
          [input?.id ?? '']: producer.outcome?.outputs.out_file1?.files[0]?.blob,
        });
        job = producer;
      }
    }
    expect(sources.sort()).toEqual(['a\n', 'b\n']);
    if (fate === 'killed') await scene.restart(uppsala);
  }),
);

it('a run names the step and the sample that cannot be computed again', () =>
  playStudy(true, async ({ scene, uppsala, freiburg, start, move }) => {
    const resume = await start(['a'], KEEP);
    await move();
    freiburg.failingTools.add('trim');
    const text = expect.stringContaining('by step 2 (trim) for the sample "a". The program does not start.');
    expect(await resume()).toEqual([{ state: 'error', text }]);
    await scene.restart(uppsala);
  }));

/** Kills the home, and removes the copies of a tool's outputs, as if it had died before it could send them. */
async function loseOutputs({ scene, anna, uppsala, view }: Stage, tool: string): Promise<string[]> {
  const { world } = scene;
  await world.pass(5000);
  const log = await view();
  const ids = [...log.list('job')].flatMap((job) => (job.tool === tool ? (job.outputs.out_file1 ?? []) : []));
  const files = ids.flatMap((id) => getContentById(log, id)?.files ?? []);
  uppsala.kill();
  const others = world.nodes.flatMap((node) => (node === uppsala ? [] : node.parts));
  for (const { blobs } of [world.coordinator.parts.repository, ...others])
    for (const { blob } of files) await world.until(blobs.remove(blob, async () => true));
  await world.pass(90_000);
  await world.until(anna.comeBack());
  return ids;
}

/** Waits until the datasets have new content, and requires that no file of the user is missing or at risk. */
async function untilRestored({ scene, anna, view }: Stage, ids: string[]): Promise<void> {
  const log = await view();
  await scene.until('they are restored', () => ids.every((id) => log.get('dataset', id)?.restoredBy));
  await scene.world.pass(45_000);
  const home = scene.homeOf(anna);
  expect(home?.services.domain.missingFiles.listMissing()).toEqual([]);
  expect(home?.isAllSafe).toBe(true);
  for (const id of ids) await scene.keepResult(anna, id);
}

it('a kept output that died with its home is restored with other bytes, and the job that reads it goes on', () =>
  playStudy(true, async (stage) => {
    const resume = await stage.start(['a', 'b'], KEEP, {}, ['align', 'call']);
    const aligned = await loseOutputs(stage, 'align');
    expect((await resume()).map(({ state }) => state)).toEqual(['ok', 'ok']);
    await untilRestored(stage, aligned);
    const log = await stage.view();
    for (const { inputs, outcome } of await stage.listJobs('call')) {
      const id = inputs.input1?.[0]?.id ?? '';
      expect(outcome?.inputBlobs).toEqual({ [id]: getContentById(log, id)?.files[0]?.blob });
    }
    expect([...log.list('dataset')].filter(isUnpurgedIntermediate)).toEqual([]);
    await stage.scene.restart(stage.uppsala);
  }));

it('a run counts as failed for as long as a kept output that no step reads cannot be restored', () =>
  playStudy(true, async (stage) => {
    const { scene, anna, api, view } = stage;
    // The output's copies are removed below, so the purge that they would allow is held back.
    for (const node of scene.world.nodes) node.tasks.broken.add(INTERMEDIATE_PURGE_TASK);
    await (await stage.start(['a'], KEEP))();
    for (const node of scene.world.nodes) node.failingTools.add('call');
    const calls = await loseOutputs(stage, 'call');
    const log = await view();
    const [{ id } = { id: '' }] = log.list('invocation');
    await scene.until('the run fails', () => log.get('invocation', id)?.ended?.state === 'failed');
    const details = expect.stringContaining('(call) for the sample "a". The program does not start.');
    expect(await api('GET', `/api/invocations/${id}`)).toMatchObject({ state: 'failed', messages: [{ details }] });

    for (const node of scene.world.nodes) node.failingTools.delete('call');
    await scene.run(anna, 'trim', calls[0] ?? '');
    await untilRestored(stage, calls);
    expect(log.get('invocation', id)?.ended?.state).toBe('scheduled');
    for (const node of scene.world.nodes) node.tasks.broken.clear();
    await scene.restart(stage.uppsala);
  }));

it('a kept output that has had its copies is not replaced while its file is away', () =>
  playStudy(true, async (stage) => {
    await (await stage.start(['a'], KEEP))();
    const calls = await loseOutputs(stage, 'call');
    await stage.scene.world.pass(120_000);
    const log = await stage.view();
    expect(stage.scene.homeOf(stage.anna)?.services.domain.missingFiles.listMissing()).toHaveLength(1);
    expect(calls.map((id) => log.get('dataset', id)?.restoredBy)).toEqual([undefined]);
    await stage.scene.restart(stage.uppsala);
  }));

it('a job fails and names the step if the kept output that it reads cannot be restored', () =>
  playStudy(true, async (stage) => {
    const resume = await stage.start(['a'], KEEP, {}, ['align', 'call']);
    for (const node of stage.scene.world.nodes) node.failingTools.add('align');
    await loseOutputs(stage, 'align');
    const text = expect.stringContaining('(align) for the sample "a". The program does not start.');
    expect(await resume()).toEqual([{ state: 'error', text }]);
    await stage.scene.restart(stage.uppsala);
  }));

it('the intermediates of a history that is published after a crash are restored', () =>
  playStudy(true, async (stage) => {
    await stage.start(['a'], KEEP);
    const ids = [...(await stage.view()).list('dataset')].filter(isUnpurgedIntermediate).map(({ id }) => id);
    await stage.move();
    await stage.api('PUT', `/api/histories/${getFirstHistoryId(stage.anna)}/publish`);
    await untilRestored(stage, ids);
    await stage.scene.restart(stage.uppsala);
  }));

it.each([
  ['purged', KEEP, {}],
  ['deleted by the workflow', {}, { out: { out_file1: { delete_intermediate_datasets: true } } }],
])('the job cache runs only a new sample if the intermediates were %s', (fate, options, callOutput) =>
  playStudy(false, async ({ scene, anna, uppsala, start, view }) => {
    await (await start(['a'], options, callOutput))();
    await scene.world.pass(5000);
    if (fate === 'purged') {
      const left = [...(await view()).list('dataset')].filter(isUnpurgedIntermediate);
      const drafts = left.map(({ id }) => createDraftEntry('dataset.purged', { id }));
      await scene.world.until(uppsala.parts.log.append(anna.account ?? '', () => drafts));
      const gone = [...(await view()).list('job')].filter(({ tool }) => tool === 'trim' || tool === 'align');
      const blobs = gone.map(({ outcome }) => outcome?.outputs.out_file1?.files[0]?.blob ?? '');
      for (const blob of blobs) await scene.world.until(uppsala.parts.blobs.remove(blob, async () => true));
      expect(blobs.filter((blob) => uppsala.hasBlob(blob))).toEqual([]);
    }
    const results = await (await start(['a', 'b'], { ...options, use_cached_job: true }, callOutput))();
    expect(results.map(({ state }) => state)).toEqual(['ok', 'ok']);
    const ran = [...(await view()).list('job')].filter(({ attempts, inputs }) => attempts[1] && inputs.input1);
    expect(ran.map(({ tool }) => tool).sort()).toEqual(['align', 'align', 'call', 'call', 'trim', 'trim']);
  }),
);
