/**
 * Hidden downloads, conversions, workflows and pages that 0.3.0 stored stop leaking after the upgrade, also to a reader
 * at another node, and data from another node works as an input. Uses real processes.
 */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { GalaxyApiRequestError } from '../../bin/node-commands/api-client.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-derived-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

type Item = { id: string; hid: number; visible: boolean };
const hda = (id: string) => ({ src: 'hda', id });
const post = <T = Item>({ script }: UpgradeTestUser, path: string, json: object) =>
  script.api<T>(path, { method: 'POST', json });
const put = ({ script }: UpgradeTestUser, path: string, json: object = {}) => script.api(path, { method: 'PUT', json });

describe.skipIf(!hasRelease('0.3.0') && process.env.CI !== 'true')(
  'a network of version 0.3.0 (needs its commit in the clone)',
  () => {
    const { network, found, stop, start } = createMixedVersionNetwork('0.3.0', scratch.path);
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

    async function paste(user: UpgradeTestUser, history: string, text: string, ext = 'txt'): Promise<string> {
      const { id } = await user.script.paste(history, text, { ext });
      await user.script.waitForDataset(id);
      return id;
    }

    async function concatenate(user: UpgradeTestUser, history: string, input1: object): Promise<string> {
      const id = (await user.script.runTool(history, 'cat1', { input1 })).outputs[0]?.id ?? '';
      expect((await user.script.waitForDataset(id)).state).toBe('ok');
      return id;
    }

    /** Runs a tool on a deferred dataset and converts another, restricts both, and returns the hidden results. */
    async function makeHiddenDatasets(text: string): Promise<string[]> {
      const { id: history } = await post(ada, '/api/histories', { name: text });
      await put(ada, `/api/histories/${history}/publish`);
      const elements = [{ src: 'url', url: `base64://${btoa(text)}`, ext: 'txt', deferred: true }];
      const request = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
      const deferred = (await post<{ outputs: Item[] }>(ada, '/api/tools/fetch', request)).outputs[0]?.id ?? '';
      const makePrivate = (id: string) => put(ada, `/api/datasets/${id}/permissions`, { action: 'make_private' });
      await makePrivate(deferred);
      await concatenate(ada, history, hda(deferred));
      const fasta = await paste(ada, history, `>${text}\nACGT\n`, 'fasta');
      await ada.script.waitForDataset((await ada.script.api<Item>(`/api/datasets/${fasta}/converted/len`)).id);
      await makePrivate(fasta);
      const items = await ada.script.api<Item[]>(`/api/histories/${history}/contents?v=dev`);
      return items.filter(({ visible }) => !visible).map(({ id }) => id);
    }

    /** Returns a materialised dataset, a copy from a restricted library and its result, all in a published history. */
    async function makeUnrestrictedDatasets(): Promise<string[]> {
      const { id: history } = await post(ada, '/api/histories', { name: 'Open' });
      await put(ada, `/api/histories/${history}/publish`);
      const elements = [{ src: 'url', url: `base64://${btoa('deferred')}`, ext: 'txt', deferred: true }];
      const request = { history_id: work, targets: [{ destination: { type: 'hdas' }, elements }] };
      const content = (await post<{ outputs: Item[] }>(ada, '/api/tools/fetch', request)).outputs[0]?.id ?? '';
      await put(ada, `/api/datasets/${content}/permissions`, { action: 'make_private' });
      await eventually('it is deferred', () =>
        post(ada, `/api/histories/${history}/materialize`, { source: 'hda', content }),
      );
      const materialised = (await ada.script.contents(history))[0]?.id ?? '';
      await ada.script.waitForDataset(materialised);
      const root = await UpgradeTestUser.signUp('root', network.node('uppsala').ready.url);
      const admin = ['user', 'create', '--admin', '--email', 'root@example.org', '--password-stdin'];
      const options = { packageFolder: ensureReleaseBuilt('0.3.0'), input: `${getTestPassword('root')}\n` };
      await runProgramToExit('galaxy-node', [...admin, '--data', network.folderOf('uppsala')], options);
      const library = await post<Item & { root_folder_id: string }>(root, '/api/libraries', { name: 'Cohort' });
      const from_hda_id = await paste(root, (await post(root, '/api/histories', {})).id, 'cohort\n');
      const { id } = await post(root, `/api/folders/${library.root_folder_id}/contents`, { from_hda_id });
      const roles = { action: 'set_permissions', 'access_ids[]': [(await ada.script.whoAmI()).id] };
      await post(root, `/api/libraries/${library.id}/permissions`, roles);
      const copy = (await post(ada, `/api/histories/${history}/contents`, { source: 'hda', content: id })).id;
      return [materialised, copy, await concatenate(ada, history, hda(copy))];
    }

    const invoke = (workflow: string) =>
      post(ada, `/api/workflows/${workflow}/invocations`, { history_id: work, inputs: { 0: hda(harmless) } });

    beforeAll(async () => {
      await found();
      const signUp = (name: string, at: string) =>
        UpgradeTestUser.signUp(name, network.node(at).ready.url, network.networkUrl);
      [ada, ben] = await Promise.all([signUp('ada', 'uppsala'), signUp('ben', 'freiburg')]);
      work = (await post(ada, '/api/histories', { name: 'Work' })).id;
      [harmless, secret] = await Promise.all([paste(ada, work, 'harmless\n'), paste(ada, work, 'secret\n')]);
      const workflow = (label: string) => ({
        class: 'GalaxyWorkflow',
        label,
        inputs: { text: 'data' },
        report: { markdown: `# Results\n[//]: # (id=${secret})\n` },
        steps: { cat: { tool_id: 'cat1', in: { input1: 'text' }, tool_state: { queries: [{ input2: hda(secret) }] } } },
      });
      const shared = (await post(ben, '/api/workflows', { workflow: workflow('Ben’s'), publish: true })).id;
      imported = (
        await eventually('the workflow is published', () =>
          post<Item>(ada, '/api/workflows', { shared_workflow_id: shared }),
        )
      ).id;
      own = (await post(ada, '/api/workflows', { workflow: workflow('Ada’s') })).id;
      const invocation = (await invoke(imported)).id;
      const { markdown: content } = await ada.script.api<{ markdown: string }>(`/api/invocations/${invocation}/report`);
      const pages = [
        { title: 'Script', invocation_id: invocation },
        { title: 'Browser', content, content_format: 'markdown' },
      ];
      for (const page of pages) await put(ada, `/api/pages/${(await post(ada, '/api/pages', page)).id}/publish`);
      leaked = [secret, ...(await makeHiddenDatasets('old'))];
      unrestricted = await makeUnrestrictedDatasets();
      await eventually(
        '0.3.0 shows the leaks',
        async () => String(await readableByBen([...leaked, ...unrestricted])) === 'true,true,true,true,true,true',
      );
      for (const id of ['coordinator', 'uppsala', 'freiburg'] as const) {
        await stop(id);
        await start(id, 'new');
      }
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
      await eventually('the step is scheduled', async () => (await ada.script.invocation(id)).state === 'scheduled');
    });

    it('runs a tool on a dataset and a collection from another node, and restricts the results', async () => {
      const { id: source } = await post(ada, '/api/histories', { name: 'Shared' });
      const dataset = await paste(ada, source, 'shared\n');
      const list = await ada.script.makeList(source, [{ name: 'one', id: dataset }]);
      await put(ada, `/api/datasets/${dataset}/permissions`, { action: 'make_private' });
      const sharing = { user_ids: [(await ben.script.whoAmI()).id], share_option: 'make_accessible_to_shared' };
      await put(ada, `/api/histories/${source}/share_with_users`, sharing);
      const { access } = (await ada.script.api<{ permissions: { access: string[] } }>(`/api/datasets/${dataset}`))
        .permissions;
      expect(access).toHaveLength(1);
      const { id: history } = await post(ben, '/api/histories', { name: 'Reuse' });
      await eventually('Ben may read the dataset', async () => (await readableByBen([dataset]))[0]);
      for (const input of [hda(dataset), { batch: true, values: [{ src: 'hdca', id: list.id }] }]) {
        const output = await concatenate(ben, history, input);
        expect(await ben.script.download(output)).toEqual(await ada.script.download(dataset));
        expect(await ben.script.api(`/api/datasets/${output}`)).toMatchObject({ permissions: { access } });
      }
    });
  },
);
