/** Tests jobs and workflows after their account moves: tool code checks, updated digests, and eligible home nodes. */

import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import {
  COMPLETE_NODE_SETUP,
  delayHash,
  LENDING_NODE_OPTIONS,
  MAPPER_TOOL,
  MISMATCHED_NODE_SETUP,
  OFFLOADING_NODE_OPTIONS,
  runWithDifferingNodes,
} from '../../sim/differing-nodes.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { createSimApiClient } from '../../support/placement-scene.js';

const BARE = { tools: [] };
const SCRIPTED_STEP = { step: { tool_id: 'scripted', in: { input1: 'pause' } } };

/** Installs version 1.0 of the tool `scripted`, with `text` in its wrapper or in a script that the wrapper names. */
async function installCode(scene: SimScenarioDriver, node: NodeMachine, text: string, part = 'script'): Promise<void> {
  const path = node.addTool({ id: 'scripted' });
  writeFileSync(path, `${readFileSync(path, 'utf8')}<!-- run.sh ${part === 'wrapper' ? text : ''} -->`);
  writeFileSync(join(dirname(path), 'run.sh'), part === 'script' ? text : '');
  await scene.world.until(node.command('reload-tools'));
}

it.each(['wrapper', 'script'])('a job and a step wait at a node whose %s differs under the same version', (part) =>
  runWithDifferingNodes(
    { Uppsala: BARE, Freiburg: BARE },
    async ({ scene, uppsala, freiburg, hold, run, move, api, invokePaused, statesOf }) => {
      await installCode(scene, uppsala, 'original', part);
      await installCode(scene, freiburg, 'other', part);
      hold();
      const { job } = await run('scripted');
      const resume = await invokePaused(SCRIPTED_STEP);
      await move();
      await resume();
      await scene.world.pass(10_000);
      const reason = expect.stringContaining('"scripted", whose wrapper or scripts on this node differ');
      expect(await api('GET', `/api/jobs/${job}?full=true`)).toMatchObject({ waiting: { reason } });
      expect(await statesOf('scripted')).toEqual(['open']);
      await installCode(scene, freiburg, 'original', part);
      await scene.world.pass(20_000);
      expect(await statesOf('scripted')).toEqual(['ok', 'ok']);
    },
  ),
);

it.each([
  ['original', 'Lyon'],
  ['other', undefined],
])(
  "a home with different tool code offloads a job only to a lender with the original code (lender's code: %s)",
  (code, lender) =>
    runWithDifferingNodes(
      {
        Uppsala: BARE,
        Freiburg: { ...BARE, options: OFFLOADING_NODE_OPTIONS },
        Lyon: { ...BARE, options: LENDING_NODE_OPTIONS },
      },
      async ({ scene, uppsala, freiburg, hold, run, move, jobOf }) => {
        await installCode(scene, uppsala, 'original');
        await installCode(scene, freiburg, 'other');
        await installCode(scene, scene.node('Lyon'), code);
        hold();
        await run('scripted');
        await move();
        expect((await jobOf('scripted'))?.attempts[1]?.lender).toBe(lender);
        await installCode(scene, freiburg, 'original');
      },
    ),
);

it.each(['stays', 'drains'])('queued work uses a tool repaired at the accepting node, which then %s', (how) =>
  runWithDifferingNodes(
    { Uppsala: BARE, Freiburg: BARE, Lyon: BARE },
    async ({ scene, anna, uppsala, freiburg, hold, run, invokePaused, statesOf }) => {
      for (const node of scene.world.nodes) await installCode(scene, node, 'broken');
      hold();
      await run('scripted');
      const resume = await invokePaused(SCRIPTED_STEP);
      for (const node of [freiburg, uppsala]) await installCode(scene, node, 'repaired');
      if (how === 'stays') hold(false);
      else await scene.world.pass(3000).then(() => scene.drain(uppsala));
      await resume();
      await scene.world.pass(20_000);
      expect(await statesOf('scripted')).toEqual(['ok', 'ok']);
      expect(scene.homeOf(anna)?.name).toBe(how === 'stays' ? 'Uppsala' : 'Freiburg');
    },
  ),
);

it('queued work gets the digest of a genome that is hashed after its account has moved', () =>
  runWithDifferingNodes(
    { Uppsala: { tools: [MAPPER_TOOL] }, Freiburg: COMPLETE_NODE_SETUP },
    async ({ scene, anna, uppsala, freiburg, hold, run, invokePaused, statesOf }) => {
      const finish = delayHash(uppsala.addGenome('hg38', 'ACGT'));
      // Fix the job duration: a random one could outlast the wait below.
      freiburg.runMs = 1000;
      hold();
      await run('mapper', 'hg38');
      const resume = await invokePaused({
        map: { tool_id: 'mapper', state: { ref: 'hg38' }, in: { input1: 'pause' } },
      });
      await scene.rehome(anna, freiburg);
      await scene.world.pass(2000);
      finish();
      await scene.world.pass(5000);
      uppsala.kill();
      await resume();
      await scene.world.pass(20_000);
      expect(await statesOf('mapper')).toEqual(['ok', 'ok']);
    },
  ));

it.each(['is down', 'has only one of the tools'])(
  'a workflow whose tools are on two nodes finishes while the preferred node %s, despite a job that no node can run',
  (how) =>
    runWithDifferingNodes(
      { Uppsala: COMPLETE_NODE_SETUP, Freiburg: { tools: [{ id: 'caller' }] }, Lyon: { tools: [{ id: 'special' }] } },
      async ({ scene, anna, uppsala, hold, run, move, api, invokePaused, statesOf }) => {
        hold();
        const { job } = await run('mapper', 'hg38');
        const resume = await invokePaused({
          first: { tool_id: 'caller', in: { input1: 'pause' } },
          second: { tool_id: 'special', in: { input1: 'first/out_file1' } },
          third: { tool_id: 'caller', in: { input1: 'second/out_file1' } },
        });
        if (how === 'is down') {
          await scene.world.pass(3000);
          uppsala.kill();
          await scene.world.pass(15_000);
        } else await move();
        anna.staysAt = undefined;
        await resume();
        await scene.world.pass(120_000);
        expect(await statesOf('caller')).toEqual(['ok', 'ok']);
        await api('DELETE', `/api/jobs/${job}`);
      },
    ),
);

it('the rerun form names a missing tool or version, and the nodes that have it', () =>
  runWithDifferingNodes(
    { Uppsala: COMPLETE_NODE_SETUP, Freiburg: MISMATCHED_NODE_SETUP },
    async ({ scene, anna, freiburg, run, output, api }) => {
      const [special, caller] = [await run('special'), await run('caller')];
      for (const job of [special, caller]) await output(job);
      await scene.rehome(anna, freiburg);
      expect(await api('GET', `/api/jobs/${special.job}/build_for_rerun`, undefined, 404)).toMatchObject({
        err_msg: expect.stringContaining(
          '1.0 of the tool "special", which Freiburg does not have. It is installed at Uppsala.',
        ),
      });
      expect(await api('GET', `/api/jobs/${caller.job}/build_for_rerun`)).toMatchObject({
        message: expect.stringContaining('It is installed at Uppsala. The form is for version 2.0.'),
      });
    },
  ));

it('a job that is cancelled at its new home stops at the draining node', () =>
  runSimScenario({
    nodes: 4,
    setups: { Uppsala: { tools: [{ id: 'caller' }] } },
    hasWeb: true,
    async play(scene) {
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      const request = await createSimApiClient(scene, anna);
      const input = await scene.dataset(anna);
      home.runMs = 3_600_000;
      const { job } = await scene.run(anna, 'caller', input);
      await scene.world.pass(5000);
      // The scenario gives the drain a quarter of the job's time.
      await scene.drain(home, async () => {
        await scene.world.pass(60_000);
        expect(home.parts.jobs.running()).toMatchObject([{ job }]);
        expect((await request('DELETE', `/api/jobs/${job}`, scene.homeOf(anna))).status).toBe(200);
      });
    },
  }));
