/** What an import keeps of the permissions and quotas that Galaxy applies to all copies of a file. */
import { expect, it } from 'vitest';
import { openScene } from '../../../fixtures/node/import/run-scene.js';
import { OLD_API_KEYS } from '../../../fixtures/node/import/small-server.js';

it("keeps a copy of another user's restricted data under that user's control", async () => {
  const { galaxy, rows, node, run, request, ask } = await openScene();
  const role = await galaxy.insert('role', { name: 'Sharing role', type: 'sharing' });
  for (const { id } of [rows.ada, rows.bob])
    await galaxy.insert('user_role_association', { user_id: id, role_id: role });
  const file = { dataset_id: rows.notes.dataset };
  const copy = await galaxy.insert('history_dataset_association', {
    ...file,
    history_id: rows.own,
    hid: 9,
    name: 'Copy',
  });
  await run();
  await galaxy.insert('dataset_permissions', { ...file, action: 'access', role_id: role });
  expect(await run({ finish: true })).toMatchObject({ isFinished: true, findings: { 'copy-controlled': 1 } });
  const change = async (user: 'ada' | 'bob', row: number, action: string) => {
    const url = `${node.describe().url}/api/datasets/${galaxy.cipher.encode(row)}/permissions`;
    const headers = { 'x-api-key': OLD_API_KEYS[user], 'content-type': 'application/json' };
    return (await fetch(url, { method: 'PUT', headers, body: JSON.stringify({ action }) })).status;
  };
  const read = async () => (await request('bob', 'datasets/ID/display', copy)).status;
  expect([await read(), await change('bob', copy, 'remove_restrictions')]).toEqual([200, 403]);
  expect([await change('ada', rows.notes.id, 'make_private'), await read()]).toEqual([200, 403]);
  await ask('user-erase', { login: 'ada', yes: true, wait: true });
  const [listed] = (await ask('copy-list')).copies as { id: string; state: string }[];
  expect([listed?.state, await read()]).toEqual(['orphaned', 403]);
  await ask('copy-release', { id: listed?.id });
  expect(await (await request('bob', 'datasets/ID/display', copy)).text()).toBe('notes\n');
});

it('counts data as Galaxy did, and blocks only a user who was over quota there', async () => {
  const { galaxy, rows, run, request } = await openScene({ storeBy: 'id' });
  const quotas = { main: {}, scratch: { source: 'scratch' }, free: { enabled: false } };
  const backends = Object.entries(quotas).map(([id, quota]) => ({
    id,
    quota,
    type: 'disk',
    store_by: 'id',
    files_dir: galaxy.filePath,
  }));
  galaxy.writeSettings({ enable_quotas: true, object_store_config: { type: 'distributed', backends } });
  await galaxy.insert('default_quota_association', {
    type: 'registered',
    quota_id: await galaxy.insert('quota', { name: 'all', bytes: 20 }),
  });
  for (const store of Object.keys(quotas)) {
    const { dataset } = await galaxy.addDataset(rows.own, {
      content: store.repeat(10),
      dataset: { object_store_id: store },
    });
    if (store === 'main')
      await galaxy.insert('library_dataset_dataset_association', { dataset_id: dataset, name: 'Shelved' });
  }
  const { findings } = await run({ mode: 'dry-run' });
  expect([findings['quota-exceeded'], findings['quota-raised']]).toEqual([1, undefined]);
  // Ada has 30 bytes, of which Galaxy's counter has missed 18.
  await galaxy.update('galaxy_user', rows.ada.id, { disk_usage: 12 });
  const usageOf = async (user: 'ada' | 'bob') => (await request(user, 'users/ID/usage', rows[user].id)).json();
  for (const mode of ['dry-run', 'import', 'import'] as const)
    expect((await run({ mode })).findings).toMatchObject({ 'quota-raised': 1 });
  expect(await usageOf('ada')).toMatchObject([{ total_disk_usage: 30, quota_bytes: 38 }]);
  expect(await usageOf('bob')).toMatchObject([
    { total_disk_usage: 5, quota_bytes: 20 },
    { quota_source_label: 'scratch', total_disk_usage: 70 },
  ]);
  await galaxy.update('galaxy_user', rows.ada.id, { disk_usage: 30 });
  expect((await run()).findings).toMatchObject({ 'quota-exceeded': 1 });
  expect(await usageOf('ada')).toMatchObject([{ quota_bytes: 20 }]);
});

it('gives no control of copies to a user who had the original without managing it', async () => {
  const { galaxy, rows, node, run, ask } = await openScene();
  const file = { dataset_id: rows.notes.dataset };
  await galaxy.remove('dataset_permissions', file);
  await galaxy.insert('dataset_permissions', { ...file, action: 'access', role_id: rows.bob.role });
  await galaxy.insert('history_dataset_association', { ...file, history_id: rows.own, hid: 9, name: 'Copy' });
  await run({ finish: true });
  const lifted = await fetch(`${node.describe().url}/api/datasets/${galaxy.cipher.encode(rows.notes.id)}/permissions`, {
    method: 'PUT',
    headers: { 'x-api-key': OLD_API_KEYS.ada, 'content-type': 'application/json' },
    body: JSON.stringify({ action: 'remove_restrictions' }),
  });
  expect([lifted.status, (await ask('copy-list')).copies]).toMatchObject([200, [{ state: 'orphaned' }]]);
});
