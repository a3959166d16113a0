/** Tests that an ordinary run goes on after its owner has freed its intermediates. All times are simulated. */
import { expect, it } from 'vitest';
import { getContentById } from '../../../node/data/provenance/recomputed.js';
import { isUnpurgedIntermediate } from '../../../protocol/account/intermediates.js';
import { runWithDifferingNodes } from '../../sim/differing-nodes.js';
import { getFirstHistoryId } from '../../sim/mutations/scenario.js';

const setup = {
  tools: [{ id: 'trim' }, { id: 'align' }, { id: 'call' }],
  bundledTools: ['collections/filter_failed.xml'],
};

it('a sample can be added to a run whose freed files are gone, and a job that needs one has it computed again', () =>
  runWithDifferingNodes({ Uppsala: setup, Freiburg: setup, Lyon: setup }, async ({ scene, anna, api, view }) => {
    const history_id = getFirstHistoryId(anna);
    const log = await view();
    const listJobs = (tool: string) => [...log.list('job')].filter((job) => job.tool === tool);
    const finish = async () => {
      await scene.world.pass(5000);
      await scene.until('the jobs have ended', () => log.openJobs().length === 0);
      await scene.world.pass(5000);
    };
    const element_identifiers = [{ name: 'a', src: 'hda', id: await scene.dataset(anna, 'a\n') }];
    const list = { history_id, collection_type: 'list', name: 'reads', element_identifiers };
    const inputs = { 0: { src: 'hdca', id: (await api('POST', '/api/dataset_collections', list)).id } };
    const workflow = {
      class: 'GalaxyWorkflow',
      inputs: { reads: { type: 'collection', collection_type: 'list' } },
      outputs: { calls: { outputSource: 'call/out_file1' } },
      steps: {
        trim: { tool_id: 'trim', in: { input1: 'reads' } },
        filter: { tool_id: '__FILTER_FAILED_DATASETS__', in: { input: 'trim/out_file1' } },
        align: { tool_id: 'align', in: { input1: 'filter/output' } },
        call: { tool_id: 'call', in: { input1: 'align/out_file1' } },
      },
    };
    const stored = await api('POST', '/api/workflows', { workflow });
    const run = `/api/invocations/${(await api('POST', `/api/workflows/${stored.id}/invocations`, { history_id, inputs })).id}`;
    await finish();
    expect(await api('DELETE', `${run}/intermediates`)).toMatchObject({ success_item_count: 3 });

    const freed = ['trim', 'align'].map((tool) => listJobs(tool)[0]?.outputs.out_file1);
    await scene.world.pass(5000);
    for (const name of ['Uppsala', 'Freiburg', 'Lyon'])
      for (const { blob } of freed.flatMap((id) => getContentById(log, id)?.files ?? []))
        await scene.world.until(scene.node(name).parts.blobs.remove(blob, async () => true));

    const elements = { b: { src: 'hda', id: await scene.dataset(anna, 'b\n') } };
    await api('POST', `${run}/samples`, { inputs: { reads: { elements } } });
    await finish();
    const statesOf = (tool: string) => listJobs(tool).map(({ outcome }) => outcome?.state);
    expect(['trim', '__FILTER_FAILED_DATASETS__', 'call'].map(statesOf)).toEqual(Array(3).fill(['ok', 'ok']));
    expect(await api('GET', `${run}/intermediates`)).toMatchObject({ total_items: 3, obstacle: null });

    const input1 = { src: 'hda', id: freed[1] };
    const { outputs } = await api('POST', '/api/tools', { history_id, tool_id: 'call', inputs: { input1 } });
    expect(await scene.result(anna, outputs[0]?.id ?? '')).toMatchObject({ state: 'ok' });
    expect(listJobs('trim').filter(({ repeats }) => repeats)).toHaveLength(1);
    // The job's own input has become ordinary data, and the repeat before that is purged again.
    await finish();
    expect([...log.list('dataset')].filter(isUnpurgedIntermediate)).toEqual([]);
  }));
