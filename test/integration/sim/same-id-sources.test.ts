/** A stored URI of a file source resolves at one institution, although every institution has a source with its id. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { SimResearcher } from '../../sim/researcher.js';
import { SAME_ID_ROUTES, STORED_URI_USES, type StoredUri } from '../../sim/same-id-sources.js';
import { playWithSources, type SourceStage, TRANSFER_MS } from '../../sim/source-stage.js';

const SAMPLE = 'gxfiles://results/sample.txt';

async function moveAround({ world, scene, sources, signUp }: SourceStage) {
  const [uppsala, freiburg, sibling] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
  const [ada, lea] = [await signUp('ada', 'Uppsala'), await signUp('lea', 'Uppsala')];
  await world.until(uppsala.command('user-local-only', { login: 'lea', localOnly: true }));
  lea.isLocalOnly = true;
  /** Uses a URI in each of the four ways, and returns how many transfers succeeded. */
  const useAll = async (user: SimResearcher, stored: StoredUri) => {
    const count = async () =>
      sources.listExports(stored.institution).length + (await world.until(sources.listImports(user))).length;
    await world.until(user.comeBack());
    const before = await count();
    for (const how of STORED_URI_USES) await world.until(sources.use(user, stored, how));
    await world.pass(TRANSFER_MS);
    await world.until(sources.check(user));
    return (await count()) - before;
  };
  const [own, local] = [await world.until(sources.store(ada)), await world.until(sources.store(lea))];
  await world.pass(TRANSFER_MS);
  expect([own.root, await useAll(ada, own)]).toEqual(['gxfiles://results', 4]);

  await scene.drain(uppsala);
  await scene.rehome(ada, sibling);
  expect([await useAll(ada, own), await useAll(lea, local)]).toEqual([4, 4]);

  // The crash leaves an import unfinished, which the next home finds.
  sibling.runMs = 600_000;
  await world.until(sources.use(ada, own, 'import'));
  await world.pass(TRANSFER_MS);
  sibling.kill();
  sibling.runMs = undefined;
  await world.pass(120_000);
  expect(await useAll(ada, own)).toBe(0);
  expect(scene.homeOf(ada)).toBe(freiburg);
  const hosted = await world.until(sources.store(ada));
  await world.pass(TRANSFER_MS);
  expect(await useAll(ada, hosted)).toBe(4);
  expect(await world.until(sources.use(ada, own, 'import'))).toMatchObject({
    status: 409,
    body: { err_msg: expect.stringContaining(`use ${hosted.root}/sample.txt`) },
  });

  await scene.restart(sibling);
  await world.pass(30_000);
  await scene.rehome(ada, sibling);
  await world.pass(TRANSFER_MS);
  expect([await useAll(ada, hosted), await useAll(ada, own), await useAll(lea, local)]).toEqual([0, 4, 4]);
  await world.until(sources.act(ada));
}

it('keeps its meaning through a drain, a crash and the return, with the same trace in every run', async () => {
  const run = () => playWithSources({ nodes: 3, routes: SAME_ID_ROUTES }, moveAround);
  expect(await run()).toBe(await run());
});

it("keeps its meaning in another user's copy of a history, a workflow or an archive", () =>
  playWithSources({ nodes: 2 }, async ({ world, sources, signUp, send, folderOf }) => {
    const ada = await signUp('ada', 'Uppsala');
    const { history } = await world.until(sources.store(ada));
    const reference = { type: 'data', default: { class: 'File', location: SAMPLE } };
    const workflow = { class: 'GalaxyWorkflow', label: 'preset', inputs: { reference }, steps: {} };
    const { id: shared } = await send(ada, 'POST', '/api/workflows', { workflow, publish: true });
    const { id: run } = await send(ada, 'POST', `/api/workflows/${shared}/invocations`, {});
    await send(ada, 'PUT', `/api/histories/${history}/publish`);
    for (const [item, name] of [
      [`histories/${history}`, 'history.tar'],
      [`invocations/${run}`, 'run.tar'],
    ] as const) {
      const body = { target_uri: `gxfiles://results/${name}`, model_store_format: 'tar' };
      await send(ada, 'POST', `/api/${item}/write_store`, body);
      copyFileSync(join(folderOf('Uppsala'), name), join(folderOf('Freiburg'), name));
    }
    const fromArchive = (name: string) => ({
      store_content_uri: `gxfiles://results/${name}`,
      model_store_format: 'tar',
    });

    for (const [user, imports, status] of [
      [await signUp('colleague', 'Uppsala'), 2, 200],
      [await signUp('stranger', 'Freiburg'), 0, 409],
    ] as const) {
      const copy = await send(user, 'POST', '/api/histories', { history_id: history });
      const imported = await send(user, 'POST', '/api/histories/from_store', fromArchive('history.tar'));
      for (const { id } of [copy, imported]) {
        const [dataset] = await send<[{ id: string }]>(user, 'GET', `/api/histories/${id}/contents`);
        await send(user, 'POST', `/api/histories/${id}/materialize`, { source: 'hda', content: dataset.id });
      }
      expect(await world.until(sources.listImports(user))).toHaveLength(imports);

      const body = { ...fromArchive('run.tar'), history_id: copy.id };
      const [archived] = await send<[{ workflow_id: string }]>(user, 'POST', '/api/invocations/from_store', body);
      const file = await send(user, 'GET', `/api/workflows/${shared}/download`);
      const uploaded = await send(user, 'POST', '/api/workflows', { workflow: file });
      const copied = await send(user, 'POST', '/api/workflows', { shared_workflow_id: shared });
      // The owner's file has bare URIs, as a visitor's has.
      const bare = await send(ada, 'GET', `/api/workflows/${shared}/download`);
      const yaml = await send(ada, 'GET', `/api/workflows/${shared}/download?style=format2_wrapped_yaml`);
      const passedOn = await send(user, 'POST', '/api/workflows', { workflow: yaml });
      const replaced = await send(user, 'POST', '/api/workflows', { workflow });
      await send(user, 'PUT', `/api/workflows/${replaced.id}`, { workflow: bare });
      for (const id of [shared, passedOn.id, replaced.id, uploaded.id, copied.id, archived.workflow_id]) {
        const request = { instance: id === archived.workflow_id };
        expect(await world.until(user.call('POST', `/api/workflows/${id}/invocations`, request))).toMatchObject({
          status,
        });
      }
    }
  }));

it("keeps a deferred dataset that records no place at its owner's institution", () =>
  playWithSources({ nodes: 2 }, async ({ world, scene, sources, signUp, send }) => {
    const ada = await signUp('ada', 'Uppsala');
    // The dataset's id then names a node of the wrong institution.
    await scene.rehome(ada, scene.node('Freiburg'));
    const datasets = [
      { name: 'meant-for-Uppsala', extension: 'txt', file_metadata: { sources: [{ source_uri: SAMPLE }] } },
    ];
    const old = await send(ada, 'POST', '/api/histories/from_store', {
      store_dict: { history: { name: 'old' }, datasets },
    });
    await send(ada, 'PUT', `/api/histories/${old.id}/publish`);
    for (const [user, imports] of [
      [await signUp('colleague', 'Uppsala'), 2],
      [await signUp('stranger', 'Freiburg'), 0],
    ] as const) {
      const copy = await send(user, 'POST', '/api/histories', { history_id: old.id });
      for (const { id } of [copy, old]) {
        const [dataset] = await send<[{ id: string }]>(user, 'GET', `/api/histories/${id}/contents`);
        await send(user, 'POST', `/api/histories/${copy.id}/materialize`, { source: 'hda', content: dataset.id });
      }
      expect(await world.until(sources.listImports(user))).toHaveLength(imports);
    }
  }));

it("lets a guest browse, link and archive in her host's source, and use her folder there", () =>
  playWithSources({ nodes: 2 }, async ({ world, scene, sources, signUp, send }) => {
    const ada = await signUp('ada', 'Uppsala');
    await scene.rehome(ada, scene.node('Freiburg'));
    const { root, history } = await world.until(sources.store(ada));
    const list = (target: string) => send<[{ uri: string }]>(ada, 'GET', `/api/remote_files?target=${target}`);
    const read = async (path: string, body: object) => {
      const { outputs } = await send<{ outputs: [{ id: string }] }>(ada, 'POST', path, {
        history_id: history,
        ...body,
      });
      return (await scene.result(ada, outputs[0].id)).text;
    };
    const fetch = (element: object) =>
      read('/api/tools/fetch', { targets: [{ destination: { type: 'hdas' }, elements: [element] }] });
    const [sample] = await list(root);
    expect(await fetch({ src: 'url', url: sample.uri, link_data_only: true })).toBe('meant-for-Freiburg\n');
    for (const bare of ['gxfiles://results', 'gxftp://']) await expect(list(bare)).rejects.toThrow(/409.*~freiburg-/);
    await expect(list('gxfiles://absent')).rejects.toThrow(/404.*account has moved/);
    await expect(fetch({ src: 'server_dir', server_dir: 'results/sample.txt' })).rejects.toThrow(sample.uri);

    writeFileSync(join(world.folder, 'incoming-Freiburg', `${ada.account}`, 'a.txt'), 'hers\n');
    const [own] = await list('ftpdir');
    expect(await fetch({ src: 'url', url: own.uri })).toBe('hers\n');
    expect(await fetch({ src: 'ftp_import', ftp_path: 'a.txt' })).toBe('hers\n');
    expect(await read('/api/tools', { tool_id: 'upload1', inputs: { 'files_0|ftp_files': 'a.txt' } })).toBe('hers\n');
    // Her own institution may serve this scheme, so the list must not be stored as text.
    const pasted = { tool_id: 'upload1', inputs: { 'files_0|url_paste': 'gximport://a.txt' } };
    await expect(read('/api/tools', pasted)).rejects.toThrow('404');

    const { uri } = await send<{ uri: string }>(ada, 'POST', '/api/remote_files', { target: root, name: 'old' });
    const { id } = await send(ada, 'POST', '/api/histories', { name: 'finished' });
    const target = { target_uri: `${uri}/h.tar`, model_store_format: 'tar' };
    const task = await send(ada, 'POST', `/api/histories/${id}/write_store`, target);
    const archiving = { archive_export_id: task.id, purge_history: true };
    expect(await send(ada, 'POST', `/api/histories/${id}/archive`, archiving)).toMatchObject({
      purged: true,
      export_record_data: { target_uri: `${root}/old/h.tar` },
    });
  }));
