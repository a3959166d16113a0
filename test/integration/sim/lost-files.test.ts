import { describe, expect, it } from 'vitest';
import { assessLostFiles } from '../../../bin/doctor/lost-files.js';
import { formatErasureReport } from '../../../bin/node-commands/user-erase.js';
import type { LostFileReport } from '../../../node/commands/lost-files.js';
import type { AccountErasureReport } from '../../../node/commands/user-erase.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { runSimScenario, type SimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';
import {
  createSimApiClient,
  listAccountLogHolders,
  listFileHolders,
  runLocalOnlyCommand,
  storeFile,
} from '../../support/placement-scene.js';
import { withStandbyFixture } from '../../support/standby-fixture.js';

const TEXT = 'reads of a colleague\n';
const file = { blob: computeTextBlobId(TEXT) };
/** Lyon offers no space for replicas, so it has the imported file only if it fetches it. */
const play = (script: SimScenario['play']) =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    setups: { Lyon: { options: { 'storage.capacityBytes': 1 } } },
    play: script,
  });

async function prepareImport(scene: SimScenarioDriver) {
  const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
  const [anna, bea] = [await scene.user('anna', uppsala), await scene.user('bea', lyon)];
  const original = await scene.dataset(anna, TEXT);
  return { world: scene.world, uppsala, freiburg, lyon, anna, bea, original };
}

/** Makes the user local-only, and keeps her home from fetching what she imports next. */
async function pauseAsLocalOnly(scene: SimScenarioDriver, home: NodeMachine, user: SimUser): Promise<void> {
  await runLocalOnlyCommand(scene, home, user, true);
  // The erasure of outside copies fetches the account's files even during a pause, so it must be over.
  await scene.world.pass(15_000);
  const { outside } = await runLocalOnlyCommand(scene, home, user);
  expect(outside?.filter(({ state }) => state !== 'erased')).toEqual([]);
  await scene.world.until(home.command('option', { name: 'replication.paused', value: true }));
}

describe('an import that this node has not fetched', () => {
  it("is read during a pause of replication, although the original's institution has excluded this one since", () =>
    play(async (scene) => {
      const { world, uppsala, lyon, anna, bea } = await prepareImport(scene);
      const set = (node: NodeMachine, name: string, value: unknown) =>
        world.until(node.command('option', { name, value }));
      await set(lyon, 'replication.paused', true);
      const [copy = ''] = await scene.importHistory(anna, bea);
      await set(uppsala, 'replication.maySendTo', ['Freiburg']);
      await world.pass(10_000);
      expect(lyon.hasBlob(file.blob)).toBe(false);
      expect((await scene.result(bea, copy)).text).toBe(TEXT);
      await set(lyon, 'replication.paused', false);
    }));

  it('names the cause of each wait, is shown as lost once no holder has it, and is repaired by an upload', () =>
    play(async (scene) => {
      const { world, uppsala, freiburg, lyon, anna, bea } = await prepareImport(scene);
      const [copy = ''] = await scene.importHistory(anna, bea);
      const request = await createSimApiClient(scene, bea);
      const get = (path: string) => request('GET', path, lyon);
      const download = () => get(`/api/datasets/${copy}/display?to_ext=data`);
      const doctor = async () => assessLostFiles((await world.until(lyon.command('lost-files'))) as LostFileReport);
      const status = async () => ((await world.until(lyon.command('status'))) as { text: string[] }).text.join('\n');
      const refusal = (code: number, text: string) => ({
        status: code,
        body: { err_msg: expect.stringContaining(text) },
      });
      await scene.untilSafe(bea, lyon);
      expect(await doctor()).toMatchObject({ level: 'ok' });
      const { history_id: history } = (await get(`/api/datasets/${copy}`)).body as { history_id: string };
      const expectListedAs = async (state: string, other: string) => {
        const list = async (wanted: string) =>
          (await get(`/api/histories/${history}/contents?v=dev&q=state-eq&qv=${wanted}`)).body;
        expect([await list(state), await list(other)]).toMatchObject([[{ id: copy, state }], []]);
        expect((await get(`/api/histories/${history}`)).body).toMatchObject({
          state,
          state_ids: { [state]: [copy], [other]: [] },
        });
      };
      await expectListedAs('ok', 'error');

      lyon.isFull = true;
      expect(await download()).toMatchObject(refusal(507, "this node's disk has no space"));
      lyon.isFull = false;

      // The holders delete the file behind the ledger's back, as an erasure by release 0.3.0 did.
      for (const user of [anna, bea]) user.giveUp();
      scene.forget(anna);
      for (const blobs of [uppsala.parts.blobs, freiburg.parts.blobs, world.coordinator.parts.repository.blobs])
        expect(await world.until(blobs.remove(file.blob, async () => true))).toBe(true);
      freiburg.kill();
      await world.pass(15_000);
      expect(await download()).toMatchObject(refusal(503, 'no response from Freiburg'));
      expect(await doctor()).toMatchObject({ level: 'warning', found: expect.stringContaining('from Freiburg') });
      const { job, output } = await scene.run(bea, 'cat1', copy);
      await world.pass(10_000);
      expect(lyon.parts.jobs.local(job)?.notice).toContain('no response from Freiburg');

      await scene.restart(freiburg);
      await world.pass(70_000);
      expect(await status()).toMatch(/^Safe .*: 0 files.*^Lost, because no node has an intact copy: 1 file, 21 B/ms);
      expect(JSON.stringify(await world.until(lyon.command('can-stop')))).toMatch(/"Yes: .*"Lost, because .*: 1 file/);
      expect(lyon.parts.jobs.local(job)?.notice).toMatch(/^[^;]*; the file is lost[^;]*$/);
      expect(await download()).toMatchObject(refusal(404, 'is lost'));
      expect((await get(`/api/datasets/${copy}`)).body).toMatchObject({ state: 'error', misc_blurb: 'lost' });
      await expectListedAs('error', 'ok');
      expect((await get(`/api/node/datasets/${copy}`)).body).toMatchObject({ state: 'lost', holders: [] });
      expect(await world.until(lyon.command('overview'))).toMatchObject({
        health: {
          concerns: expect.arrayContaining([expect.objectContaining({ what: expect.stringMatching(/^Lost/) })]),
        },
      });
      expect(await doctor()).toMatchObject({
        level: 'failed',
        found: expect.stringMatching(new RegExp(`1 file of 1 dataset: .*bea@example.org .*${copy}`)),
      });

      await scene.dataset(bea, TEXT);
      await world.pass(10_000);
      expect(await download()).toMatchObject({ status: 200, body: TEXT });
      expect(await status()).not.toContain('Lost');
      await expectListedAs('ok', 'error');
      expect(lyon.parts.jobs.local(job)?.notice).toBeUndefined();
      expect((await scene.result(bea, output)).state).toBe('ok');
      expect(lyon.parts.jobs.local(job)).toBeUndefined();
    }));

  it('is noticed as lost after a restart, although nobody reads it', () =>
    play(async (scene) => {
      const { world, uppsala, freiburg, lyon, anna, bea } = await prepareImport(scene);
      await scene.importHistory(anna, bea);
      await scene.untilSafe(bea, lyon);
      await world.until(lyon.command('option', { name: 'replication.paused', value: true }));
      await runLocalOnlyCommand(scene, lyon, bea, true);
      lyon.kill();
      for (const user of [anna, bea]) {
        user.giveUp();
        scene.forget(user);
      }
      for (const blobs of [uppsala.parts.blobs, freiburg.parts.blobs, world.coordinator.parts.repository.blobs])
        expect(await world.until(blobs.remove(file.blob, async () => true))).toBe(true);
      await scene.restart(lyon);
      await world.pass(30_000);
      expect(lyon.parts.replication.status()).toMatchObject({ safe: { blobs: 0 }, lost: { objects: 1 } });
      const { peers, conditions } = world.coordinator.running.peers();
      expect(peers.find(({ name }) => name === 'Lyon')?.risk).toMatchObject({
        findings: expect.arrayContaining([expect.objectContaining({ state: 'lost', node: null })]),
        lost: { objects: 1, bytes: TEXT.length },
        atRisk: { objects: 0 },
      });
      expect(conditions.map(({ code }) => code)).not.toContain('data-lost');
    }));

  it("reaches a local-only account after the original's owner has purged it and become local-only too", () =>
    play(async (scene) => {
      const { world, uppsala, lyon, anna, bea, original } = await prepareImport(scene);
      await pauseAsLocalOnly(scene, lyon, bea);
      const [copy = ''] = await scene.importHistory(anna, bea);
      await world.until(anna.purge(original));
      await runLocalOnlyCommand(scene, uppsala, anna, true);
      await world.pass(30_000);
      expect(listFileHolders(scene, file)).toEqual(['Uppsala']);
      expect((await scene.result(bea, copy)).text).toBe(TEXT);
      for (const user of [anna, bea]) user.isLocalOnly = true;
    }));

  it('is at risk for a local-only account until its only node has it', () =>
    play(async (scene) => {
      const { world, lyon, anna, bea } = await prepareImport(scene);
      await pauseAsLocalOnly(scene, lyon, bea);
      bea.isLocalOnly = true;
      const [copy = ''] = await scene.importHistory(anna, bea);
      const count = async () => {
        await world.pass(5000);
        const { atRisk, localOnly } = lyon.parts.replication.shownStatus();
        return { atRisk: atRisk.blobs, localOnly: localOnly?.blobs ?? 0 };
      };
      expect(await count()).toEqual({ atRisk: 1, localOnly: 0 });
      await scene.result(bea, copy);
      expect(await count()).toEqual({ atRisk: 0, localOnly: 1 });
      await world.until(lyon.command('option', { name: 'replication.paused', value: false }));
    }));

  it('is fetched for a local-only account without a read, so that an erasure leaves no copy outside', () =>
    play(async (scene) => {
      const { world, uppsala, lyon, anna, bea } = await prepareImport(scene);
      await runLocalOnlyCommand(scene, lyon, bea, true);
      bea.isLocalOnly = true;
      await scene.importHistory(anna, bea);
      await scene.erase(anna, uppsala);
      expect(await world.until(uppsala.command('user-erase', { login: anna.account }))).toMatchObject({
        complete: true,
      });
      expect(listFileHolders(scene, file)).toEqual(['Lyon']);
      expect(lyon.parts.replication.status().safe.blobs).toBe(0);
    }));

  it('is reported by an erasure for as long as it keeps a file', () =>
    play(async (scene) => {
      const { world, uppsala, lyon, anna, bea } = await prepareImport(scene);
      const setMinFree = (value: number) =>
        world.until(lyon.command('option', { name: 'storage.minFreeBytes', value }));
      await runLocalOnlyCommand(scene, lyon, bea, true);
      bea.isLocalOnly = true;
      await setMinFree(Number.MAX_SAFE_INTEGER);
      const [copy = ''] = await scene.importHistory(anna, bea);
      const expectKept = async (kept: object, text: RegExp) => {
        const report = (await world.until(
          uppsala.command('user-erase', { login: anna.account }),
        )) as AccountErasureReport;
        expect(report.complete).toBe(true);
        expect(report.keptFiles).toEqual({ awaited: 0, unchecked: 0, silent: [], leftOver: 0, ...kept });
        expect(formatErasureReport(report).join('\n')).toMatch(text);
      };
      await scene.erase(anna, uppsala);
      await expectKept({ awaited: 1 }, /1 file that a local-only account has imported/);
      await setMinFree(0);
      await scene.result(bea, copy);
      await expectKept({ leftOver: 1 }, /1 file that the next cleanup/);
      lyon.kill();
      await world.pass(15_000);
      await expectKept({ unchecked: 1, silent: ['Lyon'] }, /1 file that .* Lyon/);
      await scene.restart(lyon);
    }));
});

it(
  'a file that only the standby has is not lost, and returns to the repository',
  withStandbyFixture(async ({ world, scene, pair, first, nodes: [uppsala] }) => {
    const ada = await scene.user('ada', uppsala);
    const second = await pair.enrol();
    const { dataset, blob } = await storeFile(scene, ada, TEXT);
    await pair.untilFollowing();
    const search = async () => (await world.until(uppsala.command('lost-files'))) as LostFileReport;
    const removeCopies = async (id: string) => {
      for (const blobs of [...world.nodes.map(({ parts }) => parts.blobs), first.parts.repository.blobs])
        await world.until(blobs.remove(id, async () => true));
    };
    await removeCopies(blob);
    expect(await search()).toMatchObject({ lostFiles: 0, unfoundFiles: 0 });
    expect((await scene.result(ada, dataset)).text).toBe(TEXT);

    second.kill();
    await world.pass(10_000);
    await removeCopies((await storeFile(scene, ada, 'not on the standby\n')).blob);
    expect(await search()).toMatchObject({ lostFiles: 0, unfoundFiles: 1, silent: ['the standby at Basel'] });
    await scene.restart(second);
    await pair.untilFollowing();
    expect(await search()).toMatchObject({ lostFiles: 1, unfoundFiles: 0 });
    await scene.dataset(ada, 'not on the standby\n');
  }),
);

it("a purged file that another owner's rules withhold does not keep a local-only account's log outside", () =>
  runSimScenario({
    nodes: 3,
    setups: { Lyon: { options: { 'replication.maySendTo': ['Freiburg'] } } },
    async play(scene) {
      const { world, uppsala, anna, bea, original } = await prepareImport(scene);
      await scene.dataset(bea, TEXT);
      await world.until(anna.purge(original));
      await world.pass(10_000);
      expect(await world.until(uppsala.parts.blobs.remove(file.blob, async () => true))).toBe(true);
      await runLocalOnlyCommand(scene, uppsala, anna, true);
      anna.isLocalOnly = true;
      await world.pass(30_000);
      expect(await listAccountLogHolders(scene, anna)).toEqual(['Uppsala']);
      expect(listFileHolders(scene, file)).toEqual(['Freiburg', 'Lyon', 'repository']);
      const report = JSON.stringify(await runLocalOnlyCommand(scene, uppsala, anna));
      expect(report.match(/"state":"erased","sharedFiles":1/g)).toHaveLength(3);
    },
  }));
