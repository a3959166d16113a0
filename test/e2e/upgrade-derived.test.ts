/**
 * Hidden downloads, conversions, workflows and pages that 0.3.0 stored stop leaking after the upgrade, also to a reader
 * at another node, and data from another node works as an input. Uses real processes.
 */

import { beforeAll, expect, it } from 'vitest';
import type { GalaxyApiRequestError } from '../../bin/node-commands/api-client.js';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { hda } from '../support/upgrade/scenarios.js';
import type { UpgradeTestUser } from '../support/upgrade/user.js';

type Item = { id: string; hid: number; visible: boolean };

describeWithRelease('0.3.0')('a network of version 0.3.0', () => {
  const network = useOldNetwork('0.3.0');
  let [ada, ben] = [] as unknown as [UpgradeTestUser, UpgradeTestUser];
  let [work, harmless, secret, imported, own] = ['', '', '', '', ''];
  let leaked: string[] = [];
  let unrestricted: string[] = [];

  const readableByBen = (ids: string[]) =>
    Promise.all(
      ids.map((id) =>
        ben.script.api(`/api/datasets/${id}`).then(
          () => true,
          (error: GalaxyApiRequestError) => (error.answer?.status === 403 ? false : Promise.reject(error)),
        ),
      ),
    );

  /** Runs a tool on a deferred dataset and converts another, restricts both, and returns the hidden results. */
  async function makeHiddenDatasets(text: string): Promise<string[]> {
    const { id: history } = await ada.post('/api/histories', { name: text });
    await ada.put(`/api/histories/${history}/publish`);
    const deferred = await ada.defer(history, `base64://${btoa(text)}`);
    const makePrivate = (id: string) => ada.put(`/api/datasets/${id}/permissions`, { action: 'make_private' });
    await makePrivate(deferred);
    await ada.run(history, 'cat1', { input1: hda(deferred) });
    const fasta = await ada.upload(history, `>${text}\nACGT\n`, { ext: 'fasta' });
    await ada.script.waitForDataset((await ada.script.api<Item>(`/api/datasets/${fasta}/converted/len`)).id);
    await makePrivate(fasta);
    const items = await ada.script.api<Item[]>(`/api/histories/${history}/contents?v=dev`);
    return items.filter(({ visible }) => !visible).map(({ id }) => id);
  }

  /** Returns a materialised dataset, a copy from a restricted library and its result, all in a published history. */
  async function makeUnrestrictedDatasets(): Promise<string[]> {
    const { id: history } = await ada.post('/api/histories', { name: 'Open' });
    await ada.put(`/api/histories/${history}/publish`);
    const content = await ada.defer(work, `base64://${btoa('deferred')}`);
    await ada.put(`/api/datasets/${content}/permissions`, { action: 'make_private' });
    await eventually('it is deferred', () =>
      ada.post(`/api/histories/${history}/materialize`, { source: 'hda', content }),
    );
    const materialised = (await ada.script.contents(history))[0]?.id ?? '';
    await ada.script.waitForDataset(materialised);
    const root = await network.signUp('root', 'uppsala', network.urlOf('uppsala'));
    await network.makeAdministrator(root);
    const library = await root.post('/api/libraries', { name: 'Cohort' });
    const from_hda_id = await root.upload((await root.post('/api/histories', {})).id, 'cohort\n');
    const { id } = await root.post(`/api/folders/${library.root_folder_id}/contents`, { from_hda_id });
    const roles = { action: 'set_permissions', 'access_ids[]': [(await ada.script.whoAmI()).id] };
    await root.post(`/api/libraries/${library.id}/permissions`, roles);
    const copy = (await ada.post(`/api/histories/${history}/contents`, { source: 'hda', content: id })).id;
    return [materialised, copy, await ada.run(history, 'cat1', { input1: hda(copy) })];
  }

  const invoke = (workflow: string) =>
    ada.post(`/api/workflows/${workflow}/invocations`, { history_id: work, inputs: { 0: hda(harmless) } });

  beforeAll(async () => {
    await network.found();
    [ada, ben] = await Promise.all([network.signUp('ada'), network.signUp('ben', 'freiburg')]);
    work = (await ada.post('/api/histories', { name: 'Work' })).id;
    [harmless, secret] = await Promise.all([ada.upload(work, 'harmless\n'), ada.upload(work, 'secret\n')]);
    const workflow = (label: string) => ({
      class: 'GalaxyWorkflow',
      label,
      inputs: { text: 'data' },
      report: { markdown: `# Results\n[//]: # (id=${secret})\n` },
      steps: { cat: { tool_id: 'cat1', in: { input1: 'text' }, tool_state: { queries: [{ input2: hda(secret) }] } } },
    });
    const shared = (await ben.post('/api/workflows', { workflow: workflow('Ben’s'), publish: true })).id;
    imported = (
      await eventually('the workflow is published', () =>
        ada.post<Item>('/api/workflows', { shared_workflow_id: shared }),
      )
    ).id;
    own = (await ada.post('/api/workflows', { workflow: workflow('Ada’s') })).id;
    const invocation = (await invoke(imported)).id;
    const { markdown: content } = await ada.script.api<{ markdown: string }>(`/api/invocations/${invocation}/report`);
    const pages = [
      { title: 'Script', invocation_id: invocation },
      { title: 'Browser', content, content_format: 'markdown' },
    ];
    for (const page of pages) await ada.put(`/api/pages/${(await ada.post('/api/pages', page)).id}/publish`);
    leaked = [secret, ...(await makeHiddenDatasets('old'))];
    unrestricted = await makeUnrestrictedDatasets();
    await eventually(
      '0.3.0 shows the leaks',
      async () => String(await readableByBen([...leaked, ...unrestricted])) === 'true,true,true,true,true,true',
    );
    await upgradeWholeNetwork(network);
  });

  it('no longer shows what its pages, downloads and conversions leaked', async () => {
    expect(await eventually('Ben is served', () => readableByBen(leaked))).toEqual([false, false, false]);
  });

  it('restricts what it materialised or took from a restricted library', async () => {
    await eventually(
      'the roles have reached Ben’s node',
      async () => !(await readableByBen(unrestricted)).includes(true),
    );
  });

  it('restricts new downloads and conversions', async () => {
    const hidden = await makeHiddenDatasets('new');
    await eventually(
      'the roles have reached Ben’s node',
      async () => String(await readableByBen(hidden)) === 'false,false',
    );
  });

  it('accepts a fixed id only in the user’s own workflow', async () => {
    await expect(invoke(imported)).rejects.toThrow('names data that you did not choose');
    const { id } = await invoke(own);
    await eventually('the run is completed', async () => (await ada.script.invocation(id)).state === 'completed');
  });

  it('runs a tool on a dataset and a collection from another node, and restricts the results', async () => {
    const { id: source } = await ada.post('/api/histories', { name: 'Shared' });
    const dataset = await ada.upload(source, 'shared\n');
    const list = await ada.script.makeList(source, [{ name: 'one', id: dataset }]);
    await ada.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
    const sharing = { user_ids: [(await ben.script.whoAmI()).id], share_option: 'make_accessible_to_shared' };
    await ada.put(`/api/histories/${source}/share_with_users`, sharing);
    const { access } = (await ada.script.api<{ permissions: { access: string[] } }>(`/api/datasets/${dataset}`))
      .permissions;
    expect(access).toHaveLength(1);
    const { id: history } = await ben.post('/api/histories', { name: 'Reuse' });
    await eventually('Ben may read the dataset', async () => (await readableByBen([dataset]))[0]);
    for (const input of [hda(dataset), { batch: true, values: [{ src: 'hdca', id: list.id }] }]) {
      const output = await ben.run(history, 'cat1', { input1: input });
      expect(await ben.script.download(output)).toEqual(await ada.script.download(dataset));
      expect(await ben.script.api(`/api/datasets/${output}`)).toMatchObject({ permissions: { access } });
    }
  });
});
