/** Tests that accepted work keeps its original tool versions and reference data on nodes with different software. */

import { readFileSync, writeFileSync } from 'node:fs';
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
import { getFirstHistoryId } from '../../sim/mutations/scenario.js';

it('jobs wait for a missing tool, version, data table row or reference content, report why, and run once it is installed', () =>
  runWithDifferingNodes(
    { Uppsala: COMPLETE_NODE_SETUP, Freiburg: MISMATCHED_NODE_SETUP },
    async ({ scene, freiburg, api, hold, run, move, output }) => {
      hold();
      const cases = [
        [await run('special'), 'version 1.0 of the tool "special"', { tool: 'special' }],
        [await run('caller'), 'version 1.0 of the tool "caller"', { version: '1.0' }],
        [await run('mapper', 'mm10'), '"mm10" (all_fasta), which this node does not have', { genome: 'CCCC' }],
        [await run('mapper', 'hg38'), '"hg38" (all_fasta), whose content on this node differs', { genome: 'ACGT' }],
      ] as const;
      await move();
      for (const [{ job, output }, text] of cases) {
        const reason = expect.stringContaining(text);
        expect(await api('GET', `/api/datasets/${output}`)).toMatchObject({ misc_info: reason });
        expect(await api('GET', `/api/jobs/${job}?full=true`)).toMatchObject({ waiting: { reason } });
        expect(await scene.world.until(freiburg.command('job-explain', { job }))).toMatchObject({ reason });
        await api('GET', `/api/jobs/${job}/parameters_display`);
      }
      for (const tool of COMPLETE_NODE_SETUP.tools) freiburg.addTool(tool);
      for (const genome of Object.entries(COMPLETE_NODE_SETUP.genomes)) freiburg.addGenome(...genome);
      await scene.world.until(freiburg.command('reload-tools'));
      for (const [job, , expected] of cases) expect(await output(job)).toMatchObject(expected);
    },
  ));

it('a job that its home cannot run goes to a lender with the same tool and content', () =>
  runWithDifferingNodes(
    {
      Uppsala: COMPLETE_NODE_SETUP,
      Freiburg: { ...MISMATCHED_NODE_SETUP, options: OFFLOADING_NODE_OPTIONS },
      // A job that had to wait for a slot could take its account to Lyon instead.
      Lyon: {
        ...COMPLETE_NODE_SETUP,
        genomes: { hg38: 'ACGT', mm10: 'AAAA' },
        options: { ...LENDING_NODE_OPTIONS, 'jobs.slots': 4 },
      },
    },
    async ({ api, hold, run, move, output, view }) => {
      hold();
      const [other, caller, mapper] = [await run('mapper', 'mm10'), await run('caller'), await run('mapper', 'hg38')];
      await move();
      expect(await output(caller)).toMatchObject({ version: '1.0' });
      expect(await output(mapper)).toMatchObject({ genome: 'ACGT' });
      const log = await view();
      expect(log.get('job', mapper.job)?.attempts[1]).toMatchObject({ lender: 'Lyon' });
      expect(log.get('job', other.job)?.attempts).toEqual({});
      await api('DELETE', `/api/jobs/${other.job}`);
    },
  ));

it('a changed genome blocks an already queued job and invalidates the job cache', () =>
  runWithDifferingNodes(
    { Uppsala: { tools: [MAPPER_TOOL] } },
    async ({ scene, anna, uppsala, input, api, hold, run, output, view }) => {
      const path = uppsala.addGenome('hg38', 'ACGT');
      const cached = async () => {
        const inputs = { input1: { src: 'hda', id: input }, ref: 'hg38' };
        const { outputs } = await api('POST', '/api/tools', {
          tool_id: 'mapper',
          history_id: getFirstHistoryId(anna),
          inputs,
          use_cached_job: true,
        });
        return output({ output: outputs[0]?.id ?? '' });
      };
      await cached();
      await cached();
      expect([...(await view()).list('job')].filter(({ copiedFrom }) => copiedFrom)).toHaveLength(1);
      hold();
      const queued = await run('mapper', 'hg38');
      writeFileSync(path, 'TTTT');
      hold(false);
      await scene.world.pass(10_000);
      expect(await cached()).toMatchObject({ genome: 'TTTT' });
      writeFileSync(path, 'ACGT');
      expect(await output(queued)).toMatchObject({ genome: 'ACGT' });
    },
  ));

it('a data table row that the template looks up by a computed key is pinned too', () =>
  runWithDifferingNodes(
    { Uppsala: COMPLETE_NODE_SETUP, Freiburg: MISMATCHED_NODE_SETUP },
    async ({ scene, anna, uppsala, freiburg, hold, run, move, output, api }) => {
      const lookup =
        "#set $found = [r[3] for r in $__app__.tool_data_tables['all_fasta'].get_fields() if r[0] == 'mm' + str(10)]\n#set $path = ''.join($found)\n";
      for (const node of [uppsala, freiburg]) {
        const path = node.addTool({ id: 'finder', readsGenome: true });
        writeFileSync(
          path,
          readFileSync(path, 'utf8')
            .replace('echo', () => `${lookup}echo`)
            .replace('ref.fields.path', 'path'),
        );
        node.addGenome('shared', 'AT');
        await scene.world.until(node.command('reload-tools'));
      }
      hold();
      const job = await run('finder', 'shared');
      await move();
      expect(await api('GET', `/api/datasets/${job.output}`)).toMatchObject({
        misc_info: expect.stringContaining('"mm10"'),
      });
      await scene.restart(uppsala);
      await scene.world.pass(5000);
      if (scene.homeOf(anna) !== uppsala) await scene.rehome(anna, uppsala);
      expect(await output(job)).toMatchObject({ genome: 'CCCC' });
    },
  ));

it.each(['this release', 'an earlier release'])(
  'a workflow that %s accepted keeps its tool versions and genomes after a move',
  (release) =>
    runWithDifferingNodes(
      { Uppsala: COMPLETE_NODE_SETUP, Freiburg: { ...MISMATCHED_NODE_SETUP, genomes: { dm6: 'GGGG' } } },
      async ({ scene, anna, uppsala, freiburg, input, api, move, output, view }) => {
        const isOld = release !== 'this release';
        if (isOld)
          Object.assign(uppsala.services.domain.workflowNeeds, {
            pin: async () => undefined,
            complete: async () => {},
          });
        const inputs = { reads: 'data' };
        // The workflow names no version or genome, so only the invocation records which ones apply.
        const call = { tool_id: 'caller', ...(isOld && { tool_version: '1.0' }), in: { input1: 'reads' } };
        const steps = {
          pause: { type: 'pause', in: { input: 'reads' } },
          inner: { run: { class: 'GalaxyWorkflow', inputs, steps: { call } }, in: { reads: 'pause' } },
          map: { tool_id: 'mapper', state: isOld ? { ref: 'hg38' } : {}, in: { input1: 'pause' } },
        };
        const workflow = await api('POST', '/api/workflows', {
          workflow: { class: 'GalaxyWorkflow', name: 'calls', inputs, steps },
        });
        const { id } = await api('POST', `/api/workflows/${workflow.id}/invocations`, {
          history_id: getFirstHistoryId(anna),
          inputs: { 0: { src: 'hda', id: input } },
        });
        await move();
        const read = () => api('GET', `/api/invocations/${id}`);
        const pause = (await read()).steps.find((step) => step.order_index === 1);
        await api('PUT', `/api/invocations/${id}/steps/${pause?.id}`, { action: true });
        await scene.world.pass(5000);
        expect(await read()).toMatchObject({
          state: 'ready',
          waiting: [{ reason: expect.stringContaining('"hg38"') }, { reason: expect.stringContaining('version 1.0') }],
        });
        const notices = [...(await view()).list('notification')].map((one) => JSON.stringify(one));
        expect(notices.filter((text) => text.includes('Your review is needed'))).toHaveLength(1);
        expect(notices).toHaveLength(3);

        freiburg.addTool({ id: 'caller' });
        freiburg.addGenome('hg38', isOld ? 'ACGT' : 'TTTT');
        await scene.world.until(freiburg.command('reload-tools'));
        await scene.world.pass(10_000);
        expect(await read()).toMatchObject({
          state: isOld ? 'completed' : 'scheduled',
          ...(!isOld && { waiting: [{ reason: expect.stringContaining('differs') }] }),
        });
        freiburg.addGenome('hg38', 'ACGT');
        const jobs = [...(await view()).list('job')];
        const of = (tool: string) => output({ output: jobs.find((job) => job.tool === tool)?.outputs.out_file1 ?? '' });
        expect(await of('caller')).toMatchObject({ version: '1.0' });
        expect(await of('mapper')).toMatchObject({ genome: 'ACGT' });
      },
    ),
);

it('a job that fails at a lender runs once more at home, and that lender gets no more jobs of the tool', () =>
  runWithDifferingNodes(
    {
      Uppsala: { ...COMPLETE_NODE_SETUP, options: { ...OFFLOADING_NODE_OPTIONS, 'jobs.slots': 1 } },
      Freiburg: {
        ...COMPLETE_NODE_SETUP,
        failingTools: ['caller'],
        options: { ...LENDING_NODE_OPTIONS, 'jobs.lendSlots': 1 },
      },
    },
    async ({ run, output, view }) => {
      const jobs = [];
      for (let count = 0; count < 30; count += 1) jobs.push(await run('caller'));
      for (const job of jobs) expect(await output(job)).toMatchObject({ tool: 'caller' });
      const lent = [...(await view()).list('job')].filter(({ attempts }) => attempts[1]?.lender);
      expect(lent.map(({ attempts }) => Object.values(attempts).map(({ lender }) => lender))).toEqual([
        ['Freiburg', undefined],
      ]);
    },
  ));

it('a step that finds its genome by the build of an earlier output gets the content that the workflow was invoked with', () =>
  runWithDifferingNodes(
    { Uppsala: COMPLETE_NODE_SETUP, Freiburg: MISMATCHED_NODE_SETUP },
    async ({ scene, uppsala, freiburg, invokePaused, move, jobOf }) => {
      const setsBuild = '<actions><action type="metadata" name="dbkey" default="hg38"/></actions>';
      const byBuild = '<filter type="data_meta" ref="input1" key="dbkey" column="1"/>';
      for (const node of [uppsala, freiburg]) {
        for (const [id, before, after] of [
          ['aligner', '"txt"/>', `"txt">${setsBuild}</data>`],
          ['pileup', '"all_fasta"/>', `"all_fasta">${byBuild}</options>`],
        ] as const) {
          const path = node.addTool({ id, readsGenome: true });
          writeFileSync(path, readFileSync(path, 'utf8').replace(before, after));
        }
        await scene.world.until(node.command('reload-tools'));
      }
      const resume = await invokePaused({
        align: { tool_id: 'aligner', state: { ref: 'hg38' }, in: { input1: 'pause' } },
        pile: { tool_id: 'pileup', in: { input1: 'align/out_file1' } },
      });
      await move();
      await resume();
      await scene.world.pass(5000);
      const references = (await jobOf('aligner'))?.references;
      expect(await jobOf('pileup')).toMatchObject({ references });
      freiburg.addGenome('hg38', 'ACGT');
    },
  ));

it('a drain waits until the reference data of accepted work is hashed', () =>
  runWithDifferingNodes(
    { Uppsala: { tools: [MAPPER_TOOL] }, Freiburg: COMPLETE_NODE_SETUP },
    async ({ scene, uppsala, hold, run, output }) => {
      const finish = delayHash(uppsala.addGenome('hg38', 'ACGT'));
      hold();
      const job = await run('mapper', 'hg38');
      await scene.drain(uppsala, () => scene.world.pass(30_000).then(finish));
      expect(await output(job)).toMatchObject({ genome: 'ACGT' });
    },
  ));

it('after a drain, an account moves between nodes to run each step of a subworkflow', () =>
  runWithDifferingNodes(
    { Uppsala: COMPLETE_NODE_SETUP, Freiburg: { tools: [{ id: 'caller' }] }, Lyon: { tools: [{ id: 'special' }] } },
    async ({ scene, uppsala, invokePaused, jobOf }) => {
      const steps = {
        first: { tool_id: 'caller', in: { input1: 'reads' } },
        second: { tool_id: 'special', in: { input1: 'first/out_file1' } },
      };
      const resume = await invokePaused({
        inner: { run: { class: 'GalaxyWorkflow', inputs: { reads: 'data' }, steps }, in: { reads: 'pause' } },
      });
      await scene.drain(uppsala);
      await resume();
      await scene.world.pass(120_000);
      expect(await jobOf('special')).toMatchObject({ outcome: { state: 'ok' } });
    },
  ));

it("an account does not move while one node has a step's tool and another has its genome", () =>
  runWithDifferingNodes(
    {
      Uppsala: COMPLETE_NODE_SETUP,
      Freiburg: { tools: [MAPPER_TOOL] },
      Lyon: { genomes: COMPLETE_NODE_SETUP.genomes },
    },
    async ({ scene, anna, uppsala, invokePaused, jobOf }) => {
      const resume = await invokePaused({
        map: { tool_id: 'mapper', state: { ref: 'hg38' }, in: { input1: 'pause' } },
      });
      await scene.drain(uppsala);
      await resume();
      const homes = new Set<string | undefined>();
      for (let second = 0; second < 30; second += 1) {
        homes.add(scene.homeOf(anna)?.name);
        await scene.world.pass(1000);
      }
      expect([...homes]).toEqual(['Lyon']);
      scene.node('Freiburg').addGenome('hg38', 'ACGT');
      await scene.world.pass(60_000);
      expect(await jobOf('mapper')).toMatchObject({ outcome: { state: 'ok' } });
    },
  ));

it.each(['workflow', 'job'])(
  'an account with a waiting %s from an earlier release fails back as soon as its node returns',
  (kind) =>
    runWithDifferingNodes(
      { Uppsala: COMPLETE_NODE_SETUP, Freiburg: { tools: [MAPPER_TOOL] }, Lyon: { tools: [MAPPER_TOOL] } },
      async ({ scene, anna, uppsala, invokePaused, hold, run }) => {
        const { workflowNeeds, jobs } = uppsala.services.domain;
        // Imitate version 0.2.0, which recorded no run requirements.
        Object.assign(workflowNeeds, { pin: async () => undefined, complete: async () => {} });
        Object.assign(Reflect.get(jobs, 'submitter').deps, { capabilities: undefined });
        hold();
        const steps = { call: { tool_id: 'special', tool_version: '1.0', in: { input1: 'pause' } } };
        const resume = kind === 'workflow' ? await invokePaused(steps) : undefined;
        if (kind === 'job') await run('mapper', 'hg38');
        await scene.world.pass(3000);
        uppsala.kill();
        await scene.world.pass(15_000);
        anna.staysAt = undefined;
        await scene.world.until(anna.comeBack());
        await resume?.();
        await scene.restart(uppsala);
        await scene.world.pass(15_000);
        expect(scene.homeOf(anna)?.name).toBe('Uppsala');
      },
    ),
);
