/** Roles, quotas and library permissions survive an upgrade from 0.2.0, with real processes. */
import { beforeAll, expect, it } from 'vitest';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { startPausedWorkflow } from '../support/upgrade/scenarios.js';
import type { CreatedResource, UpgradeTestUser } from '../support/upgrade/user.js';

describeWithRelease('0.2.0')('a network of version 0.2.0', () => {
  const network = useOldNetwork('0.2.0');
  /** Ada administers Uppsala, where Cleo has a role. Bea belongs to Freiburg. */
  let [ada, bea, cleo] = [] as unknown as [UpgradeTestUser, UpgradeTestUser, UpgradeTestUser];
  let library: CreatedResource;
  let restricted: string;
  let resumeWorkflow: () => Promise<void>;

  async function rightsOf({ script }: UpgradeTestUser) {
    const libraries = await script.api<CreatedResource[]>('/api/libraries');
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
    await network.waitUntilSafe();
  }

  async function addToLibrary(user: UpgradeTestUser, name: string): Promise<string> {
    const id = await user.upload(await user.createHistory(name), `${name}\n`, { name });
    await user.post(`/api/folders/${library.root_folder_id}/contents`, { from_hda_id: id });
    return id;
  }

  beforeAll(async () => {
    await network.found();
    [ada, bea, cleo] = await Promise.all([
      network.signUp('ada', 'uppsala'),
      network.signUp('bea', 'freiburg'),
      network.signUp('cleo', 'uppsala'),
    ]);
    await network.makeAdministrator(ada);

    const members = [(await ada.script.whoAmI()).id, (await cleo.script.whoAmI()).id];
    const [group] = await ada.post<CreatedResource[]>('/api/groups', { name: 'lab', user_ids: members });
    const role = await ada.post('/api/roles', { name: 'cohort', description: 'cohort', group_ids: [group?.id] });
    await ada.post('/api/quotas', { name: 'lab', description: 'lab', amount: '1 GB', in_groups: [group?.id] });
    library = await ada.post('/api/libraries', { name: 'Cohort' });
    const permissions = { action: 'set_permissions', 'add_ids[]': [role.id] };
    await ada.post(`/api/libraries/${library.id}/permissions`, { ...permissions, 'access_ids[]': [role.id] });
    await ada.post(`/api/folders/${library.root_folder_id}/permissions`, permissions);
    restricted = await addToLibrary(ada, 'cohort');
    const json = { action: 'set_permissions', access: [role.id], manage: [members[0]] };
    await ada.script.api(`/api/datasets/${restricted}/permissions`, { method: 'PUT', json });

    const history = await cleo.createHistory('run');
    resumeWorkflow = (await startPausedWorkflow(cleo, history, await cleo.upload(history, 'reads\n'))).resume;
    await expectIntact('before');
  });

  it('keeps data and rights when it is upgraded', async () => {
    await upgradeWholeNetwork(network);
    await expectIntact('upgraded');
    await cleo.expectSignIn();
  });

  it('keeps migrated permissions and a paused workflow when an account moves to another institution', async () => {
    await network.move(cleo, 'freiburg');
    await expectIntact('moved');
    await resumeWorkflow();
    await cleo.note();
    await network.move(cleo, 'uppsala');
    await expectIntact('back home');
  });
});
