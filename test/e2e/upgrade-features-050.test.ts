/**
 * What 0.5.0 stored opens whole: a network of that release uses the features that it added, and its data folders are
 * then opened by this version, one by one. The tests build on each other. backup-encrypted.test.ts opens its backups.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-050-');
const at = (name: string) => join(scratch.path, name);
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

type Created = { id: string; root_folder_id: string };
const send = ({ script }: UpgradeTestUser, method: string, path: string, json: object = {}) =>
  script.api<Created>(`/api/${path}`, { method, json });
const createHistory = async (user: UpgradeTestUser, name: string) =>
  (await send(user, 'POST', 'histories', { name })).id;
const download = ({ script }: UpgradeTestUser, id = '') => script.fetch(`/api/datasets/${id}/display`);

async function upload({ script }: UpgradeTestUser, history: string, text: string, ext = 'txt'): Promise<string> {
  const { id } = await script.paste(history, text, { ext });
  expect(await script.waitForDataset(id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok', extension: ext });
  return id;
}

function buildNodeSettings(id: string): string[] {
  const settings = {
    'reuse.enabled': true,
    'reuse.trustedInstitutions': [DEMO_INSTITUTIONS.uppsala.name],
    ...(id === 'uppsala' && { 'tools.datatypesConf': [at('datatypes_conf.xml')] }),
  };
  return Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${JSON.stringify(value)}`]);
}

describe.skipIf(!hasRelease('0.5.0') && process.env.CI !== 'true')(
  'a network of version 0.5.0 (needs its commit in the clone)',
  () => {
    const mixed = createMixedVersionNetwork('0.5.0', scratch.path, buildNodeSettings);
    const { network, listing, stop, start } = mixed;
    const responses = new RememberedResponses();
    /** Tess administers Uppsala, where Cleo has controlled copies and Otto's histories expire. Bea is at Freiburg. */
    let tess: UpgradeTestUser;
    let cleo: UpgradeTestUser;
    let otto: UpgradeTestUser;
    let bea: UpgradeTestUser;
    let [library, controlled, released, history, plate, workflow, expiring, notice] = ['', '', '', '', '', '', '', ''];

    async function runOldCommand(args: string[], input = ''): Promise<void> {
      const options = { packageFolder: ensureReleaseBuilt('0.5.0'), input };
      const result = await runProgramToExit('galaxy-node', [...args, '--data', network.folderOf('uppsala')], options);
      expect(result, result.stderr).toMatchObject({ code: 0 });
    }

    async function admitToLibrary({ script }: UpgradeTestUser): Promise<void> {
      const permissions = { action: 'set_permissions', access_ids: [(await script.whoAmI()).id] };
      await send(tess, 'POST', `libraries/${library}/permissions`, permissions);
    }

    async function storeControlledCopies(): Promise<void> {
      const { id, root_folder_id: folder } = await send(tess, 'POST', 'libraries', { name: 'Cohort' });
      library = id;
      await admitToLibrary(cleo);
      const source = await upload(tess, await createHistory(tess, 'cohort'), 'genotypes\n');
      const original = await send(tess, 'POST', `folders/${folder}/contents`, { from_hda_id: source });
      const copy = () =>
        send(cleo, 'POST', `histories/${history}/contents`, { source: 'library', content: original.id });
      controlled = (await copy()).id;
      released = (await copy()).id;
      await runOldCommand(['copy', 'release', released, '--force']);
    }

    /** Stores a course with a published job, and another institution's job that took its result. */
    async function storeReusedJob(): Promise<void> {
      const runCached = async (user: UpgradeTestUser, target: string) => {
        const input1 = { src: 'hda', id: await upload(user, target, 'reads\n') };
        const { jobs, outputs } = await user.script.runTool(target, 'cat1', { input1, use_cached_job: true });
        await user.script.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
        return `/api/jobs/${jobs[0]?.id}`;
      };
      const lesson = await createHistory(tess, 'lesson');
      await runCached(tess, lesson);
      await send(tess, 'PUT', `histories/${lesson}/publish`);
      const course = { name: 'Mapping', role: 'training', end: '2999-01-01', reuse_histories: [lesson] };
      const coursePath = `/api/courses/${(await send(tess, 'POST', 'courses', course)).id}`;
      expect(JSON.stringify(await tess.script.api(coursePath))).toContain(lesson);
      await responses.remember(tess, coursePath);

      await sendControlCommand(network.folderOf('freiburg'), 'option', { name: 'reuse.histories', value: [lesson] });
      await eventually('Freiburg finds the lesson', () => bea.script.api(`/api/histories/${lesson}`));
      const job = await runCached(bea, await createHistory(bea, 'exercise'));
      expect(await bea.script.api(job)).toMatchObject({ reused_from: { history_id: lesson } });
      await responses.remember(bea, job);
    }

    /** Stores a dataset of the site's datatype, whose peek is not in the log, and a run that picks it. */
    async function storePickedPlate(): Promise<void> {
      plate = await upload(cleo, history, PLATE, 'plate');
      const details = `/api/datasets/${plate}?keys=peek,metadata_columns`;
      expect(await cleo.script.api(details)).toMatchObject({ peek: expect.stringContaining('well-A1') });
      workflow = (await cleo.script.importWorkflow(PICKING_WORKFLOW)).id;
      await responses.remember(cleo, details, `/api/workflows/${workflow}/download`, await pickPlate());
    }

    async function pickPlate(): Promise<string> {
      const { id } = await cleo.script.runWorkflow(workflow, history, { plate: { src: 'hda', id: plate } });
      const run = `/api/invocations/${id}`;
      await eventually('the run has ended', () => cleo.script.api(`${run}/completion`));
      const { outputs } = await cleo.script.api<{ outputs: { picked?: Created } }>(run);
      expect(String((await download(cleo, outputs.picked?.id)).body)).toBe(PLATE);
      return run;
    }

    // Listing histories does not count as using them.
    const isListed = async (id: string) => JSON.stringify(await otto.script.api('/api/histories')).includes(id);
    const dismissNotice = (id: string) =>
      otto.script.fetch(`/api/notifications/${id}`, { method: 'PUT', json: { seen: true } });
    const waitForNotice = (previous?: string) =>
      eventually('there is a new notice', async () => {
        const notices = await otto.script.api<Created[]>('/api/cleanup/notices');
        return notices.find(({ id }) => id !== previous)?.id;
      });

    /** Stores a history that has expired, and one that will expire once Otto has seen its notice. */
    async function storeCleanup(): Promise<void> {
      const expired = await createHistory(otto, 'expired');
      await runOldCommand(['cleanup', 'set', '--user', 'otto', '--expire-unused', '6s', '--notice', '5s']);
      const first = await waitForNotice();
      await dismissNotice(first);
      expiring = await createHistory(otto, 'expiring');
      await otto.script.api(`/api/histories/${expiring}`);
      await eventually('the history has expired', async () => !(await isListed(expired)));
      notice = await waitForNotice(first);
    }

    /** Runs the stored workflow, and closes and opens the controlled copy through its library. */
    async function expectFeaturesWork(): Promise<void> {
      await pickPlate();
      await admitToLibrary(tess);
      await eventually('the copy closes', async () => (await download(cleo, controlled)).status === 403);
      expect((await download(cleo, released)).status).toBe(200);
      await admitToLibrary(cleo);
      await eventually('the copy opens', async () => (await download(cleo, controlled)).status === 200);
      await upload(cleo, history, PLATE, 'plate');
      await cleo.note();
    }

    /** A node that stops hands its users over, and only their return shows what its own folder has. */
    async function moveHome(user: UpgradeTestUser, home: 'uppsala' | 'freiburg'): Promise<void> {
      await eventually(`${user.name} is at ${home}`, async () => {
        const { status, headers } = await user.script.fetch('/api/histories');
        if (String(headers['x-galaxy-node']).startsWith(DEMO_INSTITUTIONS[home].name)) return status === 200;
        await mixed.move(user, home);
        return false;
      });
    }

    async function expectWhole(): Promise<void> {
      await Promise.all([moveHome(cleo, 'uppsala'), moveHome(otto, 'uppsala'), moveHome(bea, 'freiburg')]);
      await Promise.all([cleo, bea].map((user) => user.expectUnchanged()));
      await responses.expectRepeated();
    }

    beforeAll(async () => {
      mkdirSync(at('disk'));
      writeFileSync(at('datatypes_conf.xml'), DATATYPES);
      await mixed.found();
      const signUp = (name: string, node = 'uppsala') =>
        UpgradeTestUser.signUp(name, network.node(node).ready.url, network.networkUrl);
      tess = await UpgradeTestUser.signUp('tess', network.node('uppsala').ready.url);
      [cleo, otto, bea] = await Promise.all([signUp('cleo'), signUp('otto'), signUp('bea', 'freiburg')]);
      history = await createHistory(cleo, 'analysis');
      const admin = ['user', 'create', '--admin', '--email', 'tess@example.org', '--password-stdin'];
      const storeData = async () => {
        await Promise.all([
          runOldCommand(admin, `${getTestPassword('tess')}\n`),
          runOldCommand(['storage', 'add', at('disk'), '--now']),
        ]);
        await Promise.all([storeControlledCopies(), storeReusedJob(), storePickedPlate()]);
        // Later uploads then need the added disk, which only the data folder that owns it may write to.
        await runOldCommand(['storage', 'empty', join(network.folderOf('uppsala'), 'blobs')]);
      };
      await Promise.all([storeCleanup(), storeData()]);
      expect(readdirSync(at('disk'), { recursive: true }).join()).toContain('bafk');
      await Promise.all([cleo, bea].map((user) => user.note()));
      await mixed.allSafe();
    });

    afterAll(async () => {
      await killAllPrograms();
      scratch.remove();
    });

    it("a node's folder opens whole, and the node works with the old coordinator and the old node", async () => {
      await stop('uppsala');
      expect
        .soft(await expectEntriesKnown(network.folderOf('uppsala')))
        .toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
      await start('uppsala', 'new');
      await expectWhole();
      await expectFeaturesWork();
    });

    it('a notice of expiry still waits to be seen', async () => {
      expect([await waitForNotice(), await isListed(expiring)]).toEqual([notice, true]);
      await dismissNotice(notice);
    });

    it("the coordinator's folder opens whole, and it reports the old node as outdated", async () => {
      await stop('coordinator');
      await expectEntriesKnown(network.folderOf('coordinator'));
      await start('coordinator', 'new');
      await expectWhole();
      const { peers } = await listing();
      expect(Object.fromEntries(peers.map(({ name, version, isBehind }) => [name, [version, isBehind]]))).toEqual({
        [DEMO_INSTITUTIONS.uppsala.name]: [packageVersion(), false],
        [DEMO_INSTITUTIONS.freiburg.name]: ['0.5.0', true],
      });
    });

    it("the last node's folder opens whole, with the origin of its reused job", async () => {
      await stop('freiburg');
      await expectEntriesKnown(network.folderOf('freiburg'));
      await start('freiburg', 'new');
      await expectWhole();
    });

    it('the stored rule expires the history whose notice was seen', async () => {
      await eventually('the history has expired', async () => !(await isListed(expiring)));
    });

    it('0.5.0 opens a folder that this version has used, because the format is the same', async () => {
      await stop('uppsala');
      await start('uppsala', 'old');
      await expectWhole();
      await expectFeaturesWork();
    });
  },
);
