/**
 * What 0.5.0 stored opens whole: a network of that release uses the features that it added, and is then
 * upgraded as a whole. The tests build on each other. backup-encrypted.test.ts opens its backups.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { ExpiringHistories, hda, RestrictedLibrary } from '../support/upgrade/scenarios.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import type { UpgradeTestUser } from '../support/upgrade/user.js';

const NEW_ENTRY_TYPES = [
  ...['cleanup_rule.set', 'cleanup.counted', 'cleanup.timed', 'cleanup.used', 'cleanup.noticed', 'cleanup.applied'],
  ...['dataset.controlled', 'datatypes.declared', 'job.not_reused'],
];
const DATATYPES = `<datatypes><registration>
  <datatype extension="plate" type="galaxy.datatypes.tabular:Tabular" subclass="true" display_in_upload="true"/>
</registration></datatypes>`;
const PICKING_WORKFLOW = {
  class: 'GalaxyWorkflow',
  inputs: { absent: { type: 'data', optional: true }, plate: 'data' },
  steps: {
    pick: { type: 'pick_value', state: { mode: 'first_non_null' }, in: { input_0: 'absent', input_1: 'plate' } },
  },
  outputs: { picked: 'pick/output' },
};
const PLATE = 'well-A1\t0.25\n';

describeWithRelease('0.5.0')('a network of version 0.5.0', () => {
  const at = (name: string): string => network.folderOf(name);
  const network = useOldNetwork('0.5.0', {
    settingsOf: (id) =>
      id === 'coordinator'
        ? {}
        : {
            'reuse.enabled': true,
            'reuse.trustedInstitutions': [DEMO_INSTITUTIONS.uppsala.name],
            ...(id === 'uppsala' && { 'tools.datatypesConf': [at('datatypes_conf.xml')] }),
          },
  });
  const responses = new RememberedResponses();
  /** Tess administers Uppsala, where Cleo has controlled copies and Otto's histories expire. Bea is at Freiburg. */
  let tess: UpgradeTestUser;
  let cleo: UpgradeTestUser;
  let otto: ExpiringHistories;
  let bea: UpgradeTestUser;
  let library: RestrictedLibrary;
  let cleanup: { expiring: string; notice: string };
  let [controlled, released, history, plate, workflow] = ['', '', '', '', ''];

  async function storeControlledCopies(): Promise<void> {
    library = await RestrictedLibrary.create(tess, cleo);
    controlled = await library.copyTo(cleo, history);
    released = await library.copyTo(cleo, history);
    await network.runOwnCommand('uppsala', ['copy', 'release', released, '--force']);
  }

  /** Stores a course with a published job, and another institution's job that took its result. */
  async function storeReusedJob(): Promise<void> {
    const runCached = async (user: UpgradeTestUser, target: string) => {
      const input1 = hda(await user.upload(target, 'reads\n'));
      const { jobs, outputs } = await user.script.runTool(target, 'cat1', { input1, use_cached_job: true });
      await user.waitUntilOk(outputs[0]?.id ?? '');
      return `/api/jobs/${jobs[0]?.id}`;
    };
    const lesson = await tess.createHistory('lesson');
    await runCached(tess, lesson);
    await tess.put(`/api/histories/${lesson}/publish`);
    const course = { name: 'Mapping', role: 'training', end: '2999-01-01', reuse_histories: [lesson] };
    const coursePath = `/api/courses/${(await tess.post('/api/courses', course)).id}`;
    expect(JSON.stringify(await tess.script.api(coursePath))).toContain(lesson);
    await responses.remember(tess, coursePath);

    await network.control('freiburg', 'option', { name: 'reuse.histories', value: [lesson] });
    await eventually('Freiburg finds the lesson', () => bea.script.api(`/api/histories/${lesson}`));
    const job = await runCached(bea, await bea.createHistory('exercise'));
    expect(await bea.script.api(job)).toMatchObject({ reused_from: { history_id: lesson } });
    await responses.remember(bea, job);
  }

  async function uploadPlate(): Promise<string> {
    const id = await cleo.upload(history, PLATE, { ext: 'plate' });
    expect(await cleo.script.dataset(id)).toMatchObject({ extension: 'plate' });
    return id;
  }

  /** Stores a dataset of the site's datatype, whose peek is not in the log, and a run that picks it. */
  async function storePickedPlate(): Promise<void> {
    plate = await uploadPlate();
    const details = `/api/datasets/${plate}?keys=peek,metadata_columns`;
    expect(await cleo.script.api(details)).toMatchObject({ peek: expect.stringContaining('well-A1') });
    workflow = (await cleo.script.importWorkflow(PICKING_WORKFLOW)).id;
    await responses.remember(cleo, details, `/api/workflows/${workflow}/download`, await pickPlate());
  }

  async function pickPlate(): Promise<string> {
    const { id } = await cleo.script.runWorkflow(workflow, history, { plate: hda(plate) });
    const run = `/api/invocations/${id}`;
    await eventually('the run has ended', () => cleo.script.api(`${run}/completion`));
    const { outputs } = await cleo.script.api<{ outputs: { picked: { id: string } } }>(run);
    expect(await cleo.read(outputs.picked.id)).toBe(PLATE);
    return run;
  }

  /** Runs the stored workflow, and closes and opens the controlled copy through its library. */
  async function expectFeaturesWork(): Promise<void> {
    await pickPlate();
    await library.admitOnly(tess);
    await eventually('the copy closes', async () => (await cleo.display(controlled)).status === 403);
    expect((await cleo.display(released)).status).toBe(200);
    await library.admitOnly(cleo);
    await eventually('the copy opens', async () => (await cleo.display(controlled)).status === 200);
    await uploadPlate();
    await cleo.note();
  }

  beforeAll(async () => {
    mkdirSync(at('disk'));
    writeFileSync(at('datatypes_conf.xml'), DATATYPES);
    await network.found();
    tess = await network.signUp('tess', 'uppsala', network.urlOf('uppsala'));
    [cleo, bea] = await Promise.all([network.signUp('cleo'), network.signUp('bea', 'freiburg')]);
    otto = new ExpiringHistories(await network.signUp('otto'));
    history = await cleo.createHistory('analysis');
    const storeData = async () => {
      await Promise.all([
        network.makeAdministrator(tess),
        network.runOwnCommand('uppsala', ['storage', 'add', at('disk'), '--now']),
      ]);
      await Promise.all([storeControlledCopies(), storeReusedJob(), storePickedPlate()]);
      // Later uploads then need the added disk, which only the data folder that owns it may write to.
      await network.runOwnCommand('uppsala', ['storage', 'empty', join(network.folderOf('uppsala'), 'blobs')]);
    };
    [cleanup] = await Promise.all([otto.store(network), storeData()]);
    expect(readdirSync(at('disk'), { recursive: true }).join()).toContain('bafk');
    await Promise.all([cleo, bea].map((user) => user.note()));
    await network.waitUntilSafe();
  });

  it('this version knows every log entry, and every folder opens whole', async () => {
    await upgradeWholeNetwork(network, async () => {
      const types = await expectEntriesKnown(network.folderOf('uppsala'));
      expect.soft(types).toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
      for (const id of ['freiburg', 'coordinator']) await expectEntriesKnown(network.folderOf(id));
    });
    await Promise.all([cleo, bea].map((user) => user.expectUnchanged()));
    await responses.expectRepeated();
  });

  it("the stored workflow, controlled copies and the site's datatype still work", () => expectFeaturesWork());

  it('a notice of expiry still waits to be seen, and the stored rule then expires the history', async () => {
    expect([await otto.waitForNotice(), await otto.isListed(cleanup.expiring)]).toEqual([cleanup.notice, true]);
    await otto.dismiss(cleanup.notice);
    await otto.waitForExpiry(cleanup.expiring);
  });
});
