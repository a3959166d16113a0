/** Tests that responses to writes wait until a second node holds the data. All times are simulated. */
import { expect, it } from 'vitest';
import { computeTextBlobId } from '../../sim/executor.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import { createTimedSimApiClient } from '../../support/scene-api.js';

const play = (script: (scene: SimScenarioDriver) => Promise<void>) =>
  runSimScenario({ nodes: 4, hasWeb: true, play: script });

async function setUp(scene: SimScenarioDriver) {
  const { world } = scene;
  const home = scene.node('Uppsala');
  const anna = await scene.user('anna', home);
  const api = await createTimedSimApiClient(scene, anna);
  const holders = world.machines.filter((machine) => machine !== home);
  const write = () => api(home, 'POST', '/api/histories', { name: 'new' });
  const setDisks = (ms: number) => {
    for (const holder of holders) holder.diskMs = { min: ms, max: ms };
  };
  const upload = async (text: string, destination: object = { destination: { type: 'hdas' } }) => {
    const elements = [{ src: 'pasted', paste_content: text, ext: 'txt', name: 'reads' }];
    return api(home, 'POST', '/api/tools/fetch', {
      history_id: getFirstHistoryId(anna),
      targets: [{ ...destination, elements }],
    });
  };
  return { world, home, anna, api, write, upload, setDisks };
}

it('an acknowledged write survives the immediate loss of its node, with a 150 ms round trip', () =>
  play(async (scene) => {
    const { world, home, anna, api, write } = await setUp(scene);
    world.network.delay = () => 75;
    await write();
    const { body, tookMs } = await write();
    scene.cutOff(home);
    scene.lose(home);
    await world.pass(20_000);
    await world.until(anna.comeBack());
    expect((await api(scene.homeOf(anna), 'GET', `/api/histories/${body.id}`)).status).toBe(200);
    expect(tookMs).toBeGreaterThanOrEqual(150);
    expect(tookMs).toBeLessThan(300);
  }));

it('an acknowledged small upload survives the immediate loss of its node', () =>
  play(async (scene) => {
    const { world, home, anna, upload } = await setUp(scene);
    world.network.delay = () => 75;
    // The second upload repeats content that holders have already confirmed.
    for (let count = 0; count < 2; count++) {
      const { tookMs } = await upload('element\n', {
        destination: { type: 'hdca' },
        collection_type: 'list',
        name: 'list',
      });
      expect(tookMs).toBeLessThan(1500);
      expect(world.machines.some((one) => one !== home && one.hasBlob(computeTextBlobId('element\n')))).toBe(true);
    }
    const { body } = await upload('ACGT\n');
    scene.cutOff(home);
    scene.lose(home);
    await world.pass(20_000);
    await world.until(anna.comeBack());
    const [{ id }] = body.outputs as [{ id: string }];
    expect((await scene.result(anna, id)).text).toBe('ACGT\n');
  }));

it('uploads stop waiting for a second holder while replication is behind', () =>
  play(async (scene) => {
    const { world, home, upload } = await setUp(scene);
    await world.until(home.command('option', { name: 'replication.maxBytesPerSecond', value: 100_000 }));
    expect((await upload('ACGT\n'.repeat(180_000))).tookMs).toBeCloseTo(5000, -3);
    expect((await upload('behind\n')).tookMs).toBeLessThan(500);
    await world.pass(30_000);
    await upload('later\n');
    expect(world.machines.some((one) => one !== home && one.hasBlob(computeTextBlobId('later\n')))).toBe(true);
  }));

it('slow holders delay writes up to the time limit, and do not delay reads', () =>
  play(async (scene) => {
    const { world, home, api, write, setDisks } = await setUp(scene);
    setDisks(4000);
    for (let count = 0; count < 3; count++) expect((await write()).tookMs).toBeCloseTo(5000, -2);
    expect((await api(home, 'GET', '/api/histories')).tookMs).toBeLessThan(50);
    await world.until(home.command('option', { name: 'replication.waitSeconds', value: 1 }));
    expect((await write()).tookMs).toBeCloseTo(1000, -2);
    await world.until(home.command('option', { name: 'replication.paused', value: true }));
    expect((await write()).tookMs).toBeLessThan(50);
    await world.until(home.command('option', { name: 'replication.paused', value: false }));
    setDisks(1);
  }));

it('a command waits for a second holder, even while the coordinator is down', () =>
  play(async (scene) => {
    const { world, home, setDisks } = await setUp(scene);
    world.coordinator.kill();
    await world.pass(10_000);
    setDisks(300);
    for (const disabled of [true, false]) {
      const since = world.time.now;
      await world.until(home.command('user-disable', { login: 'anna', disabled }));
      expect(world.time.now - since).toBeGreaterThan(300);
    }
    setDisks(1);
    await scene.restart(world.coordinator);
  }));

it.each(['cut off', 'full'])('the node stops waiting while all holders are %s, and reports it in its status', (fault) =>
  play(async (scene) => {
    const { world, home, api, write } = await setUp(scene);
    world.network.delay = () => 75;
    const setFull = (isFull: boolean) => {
      for (const machine of world.machines) machine.isFull = isFull && machine !== home;
    };
    const copies = async () => (await api(home, 'GET', '/api/node/status')).body.copies;
    setFull(fault === 'full');
    const repair = fault === 'full' ? () => setFull(false) : scene.cutOff(home);
    expect((await write()).tookMs).toBeLessThan(5100);
    await world.pass(5000);
    for (let count = 0; count < 10; count++) {
      expect((await write()).tookMs).toBeLessThan(50);
      await world.pass(3000);
    }
    expect(await copies()).toMatchObject({ hasSecondHolder: false });
    expect(await copies()).not.toMatchObject({ logEntriesAtRisk: 0 });
    repair();
    await world.pass(90_000);
    expect((await write()).tookMs).toBeGreaterThanOrEqual(150);
    expect(await copies()).toMatchObject({ hasSecondHolder: true });
  }),
);

it("an item that exists only on an unreachable node returns 503 with that node's name, to its owner only", () =>
  play(async (scene) => {
    const { world, home, anna, api, write } = await setUp(scene);
    const other = scene.node('Lyon');
    const bert = await createTimedSimApiClient(scene, await scene.user('bert', other));
    const reconnect = scene.cutOff(home);
    const history = (await write()).body.id;
    const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'pasted', paste_content: 'a', ext: 'txt' }] }];
    const { body } = await api(home, 'POST', '/api/tools/fetch', { history_id: history, targets });
    const idIn = (list: unknown) => (list as { id: string }[])[0]?.id;
    const paths = [`/api/histories/${history}`, `/api/datasets/${idIn(body.outputs)}`, `/api/jobs/${idIn(body.jobs)}`];
    await world.pass(20_000);
    await world.until(anna.comeBack());
    const get = (path: string) => api(scene.homeOf(anna), 'GET', path);
    for (const path of paths) {
      expect(await get(path), path).toMatchObject({
        status: 503,
        body: { err_msg: expect.stringContaining('Uppsala') },
      });
      expect((await bert(other, 'GET', path)).status, path).toBe(404);
    }
    expect((await get('/api/histories/0123456789abcdef')).status).toBe(404);
    reconnect();
    await world.pass(45_000);
    for (const path of paths) expect((await get(path)).status, path).toBe(200);
    expect((await get('/api/datasets/0123456789abcdef')).status).toBe(404);
  }));

it('a hidden library of an unreachable node gets the same response as a nonexistent one', () =>
  play(async (scene) => {
    const { world, home, anna, api } = await setUp(scene);
    const admin = await scene.user('admin', home);
    await world.until(home.command('user-promote', { login: admin.email, admin: true }));
    const adminApi = await createTimedSimApiClient(scene, admin);
    const hidden = String((await adminApi(home, 'POST', '/api/libraries', { name: 'Cohort' })).body.id);
    const role = await adminApi(home, 'POST', '/api/roles', { name: 'cohort', description: 'cohort' });
    await adminApi(home, 'POST', `/api/libraries/${hidden}/permissions`, {
      action: 'set_permissions',
      'access_ids[]': [role.body.id],
    });
    const getResponse = async (id: string) => {
      const { status, body } = await api(scene.homeOf(anna), 'GET', `/api/libraries/${id}`);
      return { status, text: JSON.stringify(body).replace(id, 'ID') };
    };
    const expectBoth = async (status: number) =>
      expect(await getResponse(hidden)).toEqual({ ...(await getResponse(`04${hidden.slice(2)}`)), status });
    await expectBoth(404);
    await world.pass(5000);
    scene.lose(home);
    await world.pass(20_000);
    await world.until(anna.comeBack());
    await expectBoth(503);
    await scene.revoke(home);
    await world.pass(5000);
    await expectBoth(404);
  }));

it('the first write after a full disk returns the created history', () =>
  play(async (scene) => {
    const { home, api, write } = await setUp(scene);
    for (let round = 0; round < 2; round++) {
      home.isFull = true;
      expect((await write()).status).toBe(507);
      await api(home, 'GET', '/api/histories');
      home.isFull = false;
      expect(await write()).toMatchObject({ status: 200, body: { name: 'new' } });
    }
  }));
