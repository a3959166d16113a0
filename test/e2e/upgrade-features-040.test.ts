/**
 * What 0.4.0 stored opens whole: a network of that release uses the features that it added, and its data folders are
 * then opened by this version, one by one. The tests build on each other.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { PoolStatus } from '../../node/commands/pool.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { fillSmallServer, OLD_API_KEYS, PAPER_CONTENT } from '../fixtures/node/import/small-server.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { createGalaxyServerFixture } from '../support/galaxy-server/fixture.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { type DownloadSite, startDownloadSite } from '../support/replay/download-site.js';
import { writeFolderTemplate } from '../support/source-templates.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-040-');
const at = (...names: string[]) => join(scratch.path, ...names);
const SITE_HOST = getLoopbackAddress(3, 72);
const PROXY_SECRET = '5e'.repeat(32);
const SITE_TABLE = 'chr1\t10\t20\n';
/** The entry types of 0.4.0 that the scenario must produce. Its other new types need a larger import or a proxy. */
const NEW_ENTRY_TYPES = [
  ...['course.created', 'course.updated', 'course.participant', 'enrolment.saved'],
  ...['file_source.created', 'file_source.updated', 'file_source.configured', 'file_source.purged'],
  ...['export.requested', 'export.ended', 'invocation.shared', 'secret.sealed', 'institution_key.sealed'],
  ...['server.imported', 'account.imported', 'alias.created'],
];

type Created = { id: string; uuid: string; uri_root: string; url: string; join_url: string; outputs: { id: string }[] };
const send = ({ script }: UpgradeTestUser, method: string, path: string, json: object = {}) =>
  script.api<Created>(path, { method, json });

function buildNodeSettings(id: string): string[] {
  const proxy = JSON.stringify({ secretFile: at('secret'), mailDomain: 'example.org' });
  const settings = {
    'uploads.privateHosts': JSON.stringify([SITE_HOST]),
    'uploads.fileSourceTemplates': at('file_source_templates.yml'),
    ...(id === 'freiburg' && { 'accounts.proxySignIn': proxy }),
  };
  return Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
}

describe.skipIf(!hasRelease('0.4.0') && process.env.CI !== 'true')(
  'a network of version 0.4.0 (needs its commit in the clone)',
  () => {
    const mixed = createMixedVersionNetwork('0.4.0', scratch.path, buildNodeSettings);
    const { network, listing, stop, start } = mixed;
    const responses = new RememberedResponses();
    /** Tess administers Uppsala and trains Cleo. Ada and Bob come from an imported server. Bea's proxy signs her in. */
    let [tess, cleo, ada, bob, bea] = [] as unknown as [
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
    ];
    let site: DownloadSite;
    let oldPaths: { figure: string; draft: string };
    let [history, deferred, source, runLink, run, revokedKey] = ['', '', '', '', '', ''];
    let settings: Awaited<ReturnType<typeof readSettings>>;

    async function runOldCommand(args: string[], input = ''): Promise<void> {
      const options = { packageFolder: ensureReleaseBuilt('0.4.0'), input };
      const result = await runProgramToExit('galaxy-node', [...args, '--data', network.folderOf('uppsala')], options);
      expect(result, result.stderr).toMatchObject({ code: 0 });
    }

    async function importServer(): Promise<void> {
      const galaxy = await createGalaxyServerFixture();
      try {
        const rows = await fillSmallServer(galaxy);
        oldPaths = {
          figure: `/api/datasets/${galaxy.cipher.encode(rows.figure.id)}/display`,
          draft: `/api/histories/${galaxy.cipher.encode(rows.draft)}`,
        };
        await runOldCommand(['init']);
        await runOldCommand(['import', 'galaxy', galaxy.file, '--finish', '--yes', '--accept-open-registration']);
      } finally {
        await galaxy.close();
      }
    }

    async function signInByProxy(): Promise<SimulatedUser> {
      const browser = new SimulatedUser(network.node('freiburg').ready.url);
      const headers = { 'remote-user': 'bea', 'gx-secret': PROXY_SECRET };
      expect((await browser.fetch('/proxy_sign_in', { headers, redirects: 0 })).status).toBe(303);
      return browser;
    }

    async function storeCourse(): Promise<void> {
      const course = { name: 'Mapping', role: 'training', trainers: ['tess'], end: '2999-01-01' };
      const { id, join_url: link } = await send(tess, 'POST', '/api/courses', course);
      await send(tess, 'PUT', `/api/courses/${id}`, { places: 20 });
      const browser = new SimulatedUser(network.node('uppsala').ready.url);
      await browser.signIn('cleo', getTestPassword('cleo'));
      const { pathname } = new URL(link, browser.base);
      const [, token] =
        /name="session_csrf_token" value="([^"]+)"/.exec((await browser.open(pathname)).body.toString()) ?? [];
      const form = {
        method: 'POST',
        json: { session_csrf_token: token },
        headers: { origin: browser.base },
        redirects: 0,
      };
      expect((await browser.fetch(pathname, form)).status).toBe(303);
      expect(await tess.script.api(`/api/courses/${id}`)).toMatchObject({ participant_count: 1, places: 20 });
      await responses.remember(tess, `/api/courses/${id}`);
    }

    async function storeFileSource(): Promise<void> {
      const instances = '/api/file_source_instances';
      const template = { template_id: 'folder', template_version: 0, variables: {}, secrets: {} };
      const kept = await send(cleo, 'POST', instances, { name: 'first name', ...template });
      const unwanted = await send(cleo, 'POST', instances, { name: 'unwanted', ...template });
      await send(cleo, 'PUT', `${instances}/${kept.uuid}`, { name: 'Results', variables: { writable: true } });
      await cleo.script.fetch(`${instances}/${unwanted.uuid}`, { method: 'DELETE' });
      source = kept.uri_root;
      await responses.remember(cleo, instances);
    }

    /** Stores a deferred dataset whose URL is sealed, and a run that is shared by its link. */
    async function storeAnalysis(): Promise<void> {
      history = (await send(cleo, 'POST', '/api/histories', { name: 'analysis' })).id;
      const elements = [{ src: 'url', url: `${site.url}/download?token=secret`, ext: 'tabular', deferred: true }];
      const targets = [{ destination: { type: 'hdas' }, elements }];
      deferred = (await send(cleo, 'POST', '/api/tools/fetch', { history_id: history, targets })).outputs[0]?.id ?? '';
      const text = await cleo.script.paste(history, 'text\n', { name: 'text' });
      const steps = { cat: { tool_id: 'cat1', in: { input1: 'text' } } };
      const workflow = await cleo.script.importWorkflow({ class: 'GalaxyWorkflow', inputs: { text: 'data' }, steps });
      const { id } = await cleo.script.runWorkflow(workflow.id, history, { text: { src: 'hda', id: text.id } });
      run = `/api/invocations/${id}`;
      await eventually('the run has ended', () => cleo.script.api(`${run}/completion`));
      runLink = (await send(cleo, 'PUT', `${run}/enable_link_access`)).url;
    }

    async function exportHistory(name: string): Promise<void> {
      await send(cleo, 'POST', `/api/histories/${history}/write_store`, { target_uri: `${source}/${name}` });
      await eventually('the export has ended', async () => {
        const headers = { accept: 'application/vnd.galaxy.task.export+json' };
        const exports = await cleo.script.api<{ ready: boolean }[]>(`/api/histories/${history}/exports`, { headers });
        return existsSync(at('files', name)) && exports.every(({ ready }) => ready);
      });
    }

    async function storeRevokedKey(): Promise<void> {
      const user = `/api/users/${(await cleo.script.whoAmI()).id}`;
      const [first] = await cleo.script.api<Created[]>(`${user}/api_keys`);
      revokedKey = await cleo.script.api<string>(`${user}/api_key`, { method: 'POST' });
      const second = (await cleo.script.api<Created[]>(`${user}/api_keys`)).find(({ id }) => id !== first?.id);
      await cleo.script.fetch(`${user}/api_keys/${second?.id}`, { method: 'DELETE' });
    }

    /** Returns what operators and users have set up, apart from their data. */
    async function readSettings() {
      const folder = network.folderOf('uppsala');
      const { invitations } = (await sendControlCommand(folder, 'pool-status', {})) as PoolStatus;
      const revoked = new UpgradeTestUser('cleo', revokedKey, cleo.url);
      return {
        invitedMachines: invitations.map(({ machinesLeft }) => machinesLeft),
        allowsVolunteers: (await cleo.script.api('/api/users/current/placement')).volunteers,
        revokedKeyStatus: (await revoked.script.fetch('/api/histories')).status,
        proxyAccount: (await (await signInByProxy()).whoAmI()).id,
      };
    }

    /** Uses the sealed URL, the own file source, the run's link, and the ids and keys of the imported server. */
    async function expectFeaturesWork(name: string): Promise<void> {
      const { outputs } = await cleo.script.runTool(history, 'cat1', { input1: { src: 'hda', id: deferred } });
      expect((await cleo.script.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS)).state).toBe('ok');
      expect((await cleo.script.fetch(`/api/datasets/${outputs[0]?.id}/display`)).body.toString()).toBe(SITE_TABLE);
      await exportHistory(`${name}.tgz`);
      expect(readFileSync(at('files', `${name}.tgz`)).length).toBeGreaterThan(100);
      const reader = new SimulatedUser(network.node('uppsala').ready.url);
      await eventually('the link opens the run', async () => {
        await reader.fetch(runLink, { redirects: 0 });
        return (await reader.api(run)).read_only;
      });
      expect((await ada.script.fetch(oldPaths.figure)).body.toString()).toBe(PAPER_CONTENT);
      expect(await bob.script.api(oldPaths.draft)).toMatchObject({ name: 'Draft' });
      await cleo.note();
    }

    async function expectWhole(): Promise<void> {
      await Promise.all([cleo, ada, bob, bea].map((user) => user.expectUnchanged()));
      await responses.expectRepeated();
      expect.soft(await eventually('the settings are served', readSettings)).toEqual(settings);
    }

    beforeAll(async () => {
      site = await startDownloadSite(SITE_HOST);
      for (const name of ['files', 'disk']) mkdirSync(at(name));
      writeFolderTemplate(scratch.path);
      writeFileSync(at('secret'), PROXY_SECRET, { mode: 0o600 });
      await importServer();
      await mixed.found();
      const uppsala = network.node('uppsala').ready.url;
      ada = new UpgradeTestUser('ada', OLD_API_KEYS.ada, uppsala);
      bob = new UpgradeTestUser('bob', OLD_API_KEYS.bob, uppsala);
      tess = await UpgradeTestUser.signUp('tess', uppsala);
      cleo = await UpgradeTestUser.signUp('cleo', uppsala, network.networkUrl);
      const browser = await signInByProxy();
      const { id: proxyAccount } = await browser.whoAmI();
      const key = await browser.api<string>(`/api/users/${proxyAccount}/api_key`, { method: 'POST' });
      bea = new UpgradeTestUser('bea', key, network.networkUrl);
      const admin = ['user', 'create', '--admin', '--email', 'tess@example.org', '--password-stdin'];
      await Promise.all([
        runOldCommand(admin, `${getTestPassword('tess')}\n`),
        runOldCommand(['storage', 'add', at('disk'), '--now']),
        runOldCommand(['pool', 'invite', '--machines', '3', '--url', uppsala]),
      ]);
      await Promise.all([storeCourse(), storeFileSource(), storeAnalysis(), storeRevokedKey(), bea.work('proxied')]);
      await send(cleo, 'PUT', '/api/users/current/placement', { volunteers: false });
      await runOldCommand(['storage', 'empty', join(network.folderOf('uppsala'), 'blobs')]);
      expect(readdirSync(at('disk'), { recursive: true }).join()).toContain('bafk');
      await expectFeaturesWork('old');
      await Promise.all([ada.note(), bob.note(), responses.remember(cleo, `/api/datasets/${deferred}?keys=sources`)]);
      await mixed.allSafe();
      settings = await readSettings();
      expect(settings).toEqual({ invitedMachines: [3], allowsVolunteers: false, revokedKeyStatus: 401, proxyAccount });
    });

    afterAll(async () => {
      await killAllPrograms();
      await site?.close();
      scratch.remove();
    });

    it("a node's folder opens whole, and the node works with the old coordinator and the old node", async () => {
      await stop('uppsala');
      expect
        .soft(await expectEntriesKnown(network.folderOf('uppsala')))
        .toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
      await start('uppsala', 'new');
      await expectWhole();
      await expectFeaturesWork('new');
    });

    it("the coordinator's folder opens whole, and it reports the old node as outdated", async () => {
      await stop('coordinator');
      await expectEntriesKnown(network.folderOf('coordinator'));
      await start('coordinator', 'new');
      await expectWhole();
      const { peers } = await listing();
      expect(Object.fromEntries(peers.map(({ name, version, isBehind }) => [name, [version, isBehind]]))).toEqual({
        [DEMO_INSTITUTIONS.uppsala.name]: [packageVersion(), false],
        [DEMO_INSTITUTIONS.freiburg.name]: ['0.4.0', true],
      });
    });

    it("the last node's folder opens whole, and its proxy signs in the same account", async () => {
      await stop('freiburg');
      expect.soft(await expectEntriesKnown(network.folderOf('freiburg'))).toContain('vouched_user.saved');
      await start('freiburg', 'new');
      await expectWhole();
    });

    it('0.4.0 opens a folder that this version has used, because the format is the same', async () => {
      await stop('uppsala');
      await start('uppsala', 'old');
      await expectWhole();
      await expectFeaturesWork('downgraded');
    });
  },
);
