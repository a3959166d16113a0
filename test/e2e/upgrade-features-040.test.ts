/**
 * What 0.4.0 stored opens whole: a network of that release uses the features that it added, and is then
 * upgraded as a whole. The tests build on each other.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { PoolStatus } from '../../node/commands/pool.js';
import { fillSmallServer, OLD_API_KEYS, PAPER_CONTENT } from '../fixtures/node/import/small-server.js';
import { createGalaxyServerFixture } from '../support/galaxy-server/fixture.js';
import { type DownloadSite, startDownloadSite } from '../support/replay/download-site.js';
import { writeFolderTemplate } from '../support/source-templates.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { hda } from '../support/upgrade/scenarios.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import { type CreatedResource, UpgradeTestUser } from '../support/upgrade/user.js';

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

describeWithRelease('0.4.0')('a network of version 0.4.0', () => {
  const at = (...names: string[]): string => network.folderOf(join(...names));
  const network = useOldNetwork('0.4.0', {
    settingsOf: (id) =>
      id === 'coordinator'
        ? {}
        : {
            'uploads.privateHosts': [SITE_HOST],
            'uploads.fileSourceTemplates': at('file_source_templates.yml'),
            ...(id === 'freiburg' && {
              'accounts.proxySignIn': { secretFile: at('secret'), mailDomain: 'example.org' },
            }),
          },
  });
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

  async function importServer(): Promise<void> {
    const galaxy = await createGalaxyServerFixture();
    try {
      const rows = await fillSmallServer(galaxy);
      oldPaths = {
        figure: `/api/datasets/${galaxy.cipher.encode(rows.figure.id)}/display`,
        draft: `/api/histories/${galaxy.cipher.encode(rows.draft)}`,
      };
      await network.runOwnCommand('uppsala', ['init']);
      await network.runOwnCommand('uppsala', [
        'import',
        'galaxy',
        galaxy.file,
        '--finish',
        '--yes',
        '--accept-open-registration',
      ]);
    } finally {
      await galaxy.close();
    }
  }

  async function signInByProxy(): Promise<SimulatedUser> {
    const browser = new SimulatedUser(network.urlOf('freiburg'));
    const headers = { 'remote-user': 'bea', 'gx-secret': PROXY_SECRET };
    expect((await browser.fetch('/proxy_sign_in', { headers, redirects: 0 })).status).toBe(303);
    return browser;
  }

  async function storeCourse(): Promise<void> {
    const course = { name: 'Mapping', role: 'training', trainers: ['tess'], end: '2999-01-01' };
    const { id, join_url: link } = await tess.post('/api/courses', course);
    await tess.put(`/api/courses/${id}`, { places: 20 });
    const browser = new SimulatedUser(network.urlOf('uppsala'));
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
    const kept = await cleo.post(instances, { name: 'first name', ...template });
    const unwanted = await cleo.post(instances, { name: 'unwanted', ...template });
    await cleo.put(`${instances}/${kept.uuid}`, { name: 'Results', variables: { writable: true } });
    await cleo.script.fetch(`${instances}/${unwanted.uuid}`, { method: 'DELETE' });
    source = kept.uri_root;
    await responses.remember(cleo, instances);
  }

  /** Stores a deferred dataset whose URL is sealed, and a run that is shared by its link. */
  async function storeAnalysis(): Promise<void> {
    history = await cleo.createHistory('analysis');
    deferred = await cleo.defer(history, `${site.url}/download?token=secret`, 'tabular');
    const text = await cleo.script.paste(history, 'text\n', { name: 'text' });
    const steps = { cat: { tool_id: 'cat1', in: { input1: 'text' } } };
    const workflow = await cleo.script.importWorkflow({ class: 'GalaxyWorkflow', inputs: { text: 'data' }, steps });
    const { id } = await cleo.script.runWorkflow(workflow.id, history, { text: hda(text.id) });
    run = `/api/invocations/${id}`;
    await eventually('the run has ended', () => cleo.script.api(`${run}/completion`));
    runLink = (await cleo.put(`${run}/enable_link_access`)).url;
  }

  async function exportHistory(name: string): Promise<void> {
    await cleo.post(`/api/histories/${history}/write_store`, { target_uri: `${source}/${name}` });
    await eventually('the export has ended', async () => {
      const headers = { accept: 'application/vnd.galaxy.task.export+json' };
      const exports = await cleo.script.api<{ ready: boolean }[]>(`/api/histories/${history}/exports`, { headers });
      return existsSync(at('files', name)) && exports.every(({ ready }) => ready);
    });
  }

  async function storeRevokedKey(): Promise<void> {
    const user = `/api/users/${(await cleo.script.whoAmI()).id}`;
    const [first] = await cleo.script.api<CreatedResource[]>(`${user}/api_keys`);
    revokedKey = await cleo.script.api<string>(`${user}/api_key`, { method: 'POST' });
    const second = (await cleo.script.api<CreatedResource[]>(`${user}/api_keys`)).find(({ id }) => id !== first?.id);
    await cleo.script.fetch(`${user}/api_keys/${second?.id}`, { method: 'DELETE' });
  }

  /** Returns what operators and users have set up, apart from their data. */
  async function readSettings() {
    const { invitations } = await network.control<PoolStatus>('uppsala', 'pool-status');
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
    expect(await cleo.read(await cleo.run(history, 'cat1', { input1: hda(deferred) }))).toBe(SITE_TABLE);
    await exportHistory(`${name}.tgz`);
    expect(readFileSync(at('files', `${name}.tgz`)).length).toBeGreaterThan(100);
    const reader = new SimulatedUser(network.urlOf('uppsala'));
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
    writeFolderTemplate(at());
    writeFileSync(at('secret'), PROXY_SECRET, { mode: 0o600 });
    await importServer();
    await network.found();
    const uppsala = network.urlOf('uppsala');
    ada = new UpgradeTestUser('ada', OLD_API_KEYS.ada, uppsala);
    bob = new UpgradeTestUser('bob', OLD_API_KEYS.bob, uppsala);
    tess = await UpgradeTestUser.signUp('tess', uppsala);
    cleo = await UpgradeTestUser.signUp('cleo', uppsala, network.demo.networkUrl);
    const browser = await signInByProxy();
    const { id: proxyAccount } = await browser.whoAmI();
    const key = await browser.api<string>(`/api/users/${proxyAccount}/api_key`, { method: 'POST' });
    bea = new UpgradeTestUser('bea', key, network.demo.networkUrl);
    await Promise.all([
      network.makeAdministrator(tess),
      network.runOwnCommand('uppsala', ['storage', 'add', at('disk'), '--now']),
      network.runOwnCommand('uppsala', ['pool', 'invite', '--machines', '3', '--url', uppsala]),
    ]);
    await Promise.all([storeCourse(), storeFileSource(), storeAnalysis(), storeRevokedKey(), bea.work('proxied')]);
    await cleo.put('/api/users/current/placement', { volunteers: false });
    await network.runOwnCommand('uppsala', ['storage', 'empty', join(network.folderOf('uppsala'), 'blobs')]);
    expect(readdirSync(at('disk'), { recursive: true }).join()).toContain('bafk');
    await expectFeaturesWork('old');
    await Promise.all([ada.note(), bob.note(), responses.remember(cleo, `/api/datasets/${deferred}?keys=sources`)]);
    await network.waitUntilSafe();
    settings = await readSettings();
    expect(settings).toEqual({ invitedMachines: [3], allowsVolunteers: false, revokedKeyStatus: 401, proxyAccount });
  });

  afterAll(() => site?.close());

  it('this version knows every log entry, and every folder opens whole', async () => {
    await upgradeWholeNetwork(network, async () => {
      const types = await expectEntriesKnown(network.folderOf('uppsala'));
      expect.soft(types).toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
      expect.soft(await expectEntriesKnown(network.folderOf('freiburg'))).toContain('vouched_user.saved');
      await expectEntriesKnown(network.folderOf('coordinator'));
    });
    await expectWhole();
  });

  it('sealed URLs, own file sources, links and the ids of the imported server still work', () =>
    expectFeaturesWork('new'));
});
