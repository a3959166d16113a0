/** Roles, quotas and library permissions survive a rolling upgrade from 0.2.0 and its rollback, with real processes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-rights-');
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'after a pause',
  inputs: { text: 'data' },
  outputs: { copy: { outputSource: 'cat/out_file1' } },
  steps: { wait: { type: 'pause', in: { input: 'text' } }, cat: { tool_id: 'cat1', in: { input1: 'wait/output' } } },
};

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

type Created = { id: string; root_folder_id: string };
const post = <T = Created>({ script }: UpgradeTestUser, path: string, json: object) =>
  script.api<T>(path, { method: 'POST', json });

describe.skipIf(!hasRelease('0.2.0') && process.env.CI !== 'true')(
  'a network of version 0.2.0 (needs its commit in the clone)',
  () => {
    const { network, found, command, stop, move, start, allSafe } = createMixedVersionNetwork('0.2.0', scratch.path);
    /** Ada administers Uppsala, where Cleo has a role. Bea belongs to Freiburg. */
    let [ada, bea, cleo] = [] as unknown as [UpgradeTestUser, UpgradeTestUser, UpgradeTestUser];
    let library: Created;
    let [restricted, invocation, history] = ['', '', ''];

    async function rightsOf({ script }: UpgradeTestUser) {
      const libraries = await script.api<Created[]>('/api/libraries');
      const folder = libraries.length > 0 ? `/api/folders/${library.root_folder_id}/contents` : undefined;
      const items = folder ? (await script.api<{ folder_contents: { name: string }[] }>(folder)).folder_contents : [];
      return {
        quota: (await script.api<{ quota_bytes: number }>('/api/users/current')).quota_bytes,
        items: items.map(({ name }) => name).sort(),
        bytes: await script.download(restricted).then(
          ({ bytes }) => bytes,
          () => 'refused',
        ),
      };
    }

    async function expectIntact(name: string): Promise<void> {
      await Promise.all([cleo.work(name), bea.work(name)]);
      expect(await rightsOf(cleo)).toEqual({ quota: 2 ** 30, items: ['cohort'], bytes: 7 });
      expect(await rightsOf(bea)).toEqual({ quota: null, items: [], bytes: 'refused' });
      await allSafe();
    }

    async function addToLibrary(user: UpgradeTestUser, name: string): Promise<string> {
      const { id } = await user.script.paste((await post(user, '/api/histories', { name })).id, `${name}\n`, { name });
      await user.script.waitForDataset(id);
      await post(user, `/api/folders/${library.root_folder_id}/contents`, { from_hda_id: id });
      return id;
    }

    beforeAll(async () => {
      await found();
      const signUp = (name: string, at: string) =>
        UpgradeTestUser.signUp(name, network.node(at).ready.url, network.networkUrl);
      [ada, bea, cleo] = await Promise.all([
        signUp('ada', 'uppsala'),
        signUp('bea', 'freiburg'),
        signUp('cleo', 'uppsala'),
      ]);
      const admin = ['user', 'create', '--admin', '--email', 'ada@example.org', '--password-stdin'];
      const options = { packageFolder: ensureReleaseBuilt('0.2.0'), input: `${getTestPassword('ada')}\n` };
      expect(
        await runProgramToExit('galaxy-node', [...admin, '--data', network.folderOf('uppsala')], options),
      ).toMatchObject({
        code: 0,
      });

      const members = [(await ada.script.whoAmI()).id, (await cleo.script.whoAmI()).id];
      const [group] = await post<Created[]>(ada, '/api/groups', { name: 'lab', user_ids: members });
      const role = await post(ada, '/api/roles', { name: 'cohort', description: 'cohort', group_ids: [group?.id] });
      await post(ada, '/api/quotas', { name: 'lab', description: 'lab', amount: '1 GB', in_groups: [group?.id] });
      library = await post(ada, '/api/libraries', { name: 'Cohort' });
      const permissions = { action: 'set_permissions', 'add_ids[]': [role.id] };
      await post(ada, `/api/libraries/${library.id}/permissions`, { ...permissions, 'access_ids[]': [role.id] });
      await post(ada, `/api/folders/${library.root_folder_id}/permissions`, permissions);
      restricted = await addToLibrary(ada, 'cohort');
      const json = { action: 'set_permissions', access: [role.id], manage: [members[0]] };
      await ada.script.api(`/api/datasets/${restricted}/permissions`, { method: 'PUT', json });

      history = (await post(cleo, '/api/histories', { name: 'run' })).id;
      const { id } = await cleo.script.paste(history, 'reads\n');
      await cleo.script.waitForDataset(id);
      const run = { history_id: history, inputs: { 0: { src: 'hda', id } }, inputs_by: 'step_index' };
      invocation = (
        await post(cleo, `/api/workflows/${(await cleo.script.importWorkflow(WORKFLOW)).id}/invocations`, run)
      ).id;
      await expectIntact('before');
    });

    it.each(['uppsala', 'coordinator', 'freiburg'] as const)(
      'keeps data and rights when %s is upgraded',
      async (id) => {
        await stop(id);
        await start(id, 'new');
        await expectIntact(`${id} is new`);
      },
    );

    it('keeps migrated permissions and a paused workflow when an account moves to another institution', async () => {
      await move(cleo, 'freiburg');
      await expectIntact('moved');
      const { steps } = await cleo.script.invocation(invocation);
      await cleo.script.answerPause(invocation, steps[1]?.id ?? '');
      const copy = await eventually('the step has its output', async () => (await cleo.script.contents(history))[1]);
      expect((await cleo.script.waitForDataset(copy.id)).state).toBe('ok');
      await cleo.note();
      await move(cleo, 'uppsala');
      await expectIntact('back home');
    });

    it('rolls back to 0.2.0 and keeps all changes since the upgrade', async () => {
      for (const id of ['freiburg', 'uppsala', 'coordinator'] as const) {
        await stop(id);
        expect(await command(id, 'upgrade', '--undo')).toMatchObject({ from: 3, to: 2, isRestored: false });
        await start(id, 'old');
      }
      await expectIntact('all are back');
      await cleo.expectSignIn();
    });
  },
);
