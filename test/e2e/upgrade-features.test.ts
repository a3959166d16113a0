/**
 * What 0.3.0 stored opens whole: a network of that release uses the features that it added, and is then
 * upgraded as a whole. The tests build on each other.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import type { ToolAndDataBundleListing } from '../../node/network/bundles/bundles.js';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { startPausedWorkflow } from '../support/upgrade/scenarios.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import type { CreatedResource, UpgradeTestUser } from '../support/upgrade/user.js';

const FREIBURG = DEMO_INSTITUTIONS.freiburg.name;
const CREDENTIALS = '/api/users/current/credentials';
const GENOME = '>chr1\nACGT\n';
const GENOME_TOOL = `<tool id="print_genome" name="Print genome" version="1">
  <command>cat '$genome.fields.path' > '$out'</command>
  <inputs><param name="genome" type="select"><options from_data_table="all_fasta"/></param></inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
/** The entry types of 0.3.0 that the scenario must produce. Its other new types need a failover or a race. */
const NEW_ENTRY_TYPES = [
  ...['collection.rows', 'group.saved', 'institution_role.saved', 'quota.saved'],
  ...['library.copied', 'library.edited', 'library.linked'],
  ...['tool_credential.deleted', 'tool_credential.saved', 'tool_credential.selected'],
];

describeWithRelease('0.3.0')('a network of version 0.3.0', () => {
  const network = useOldNetwork('0.3.0');
  /** Ada administers Uppsala, where Cleo has a role and Dora is local-only. Bea belongs to Freiburg. */
  let [ada, bea, cleo, dora, erased] = [] as unknown as [
    UpgradeTestUser,
    UpgradeTestUser,
    UpgradeTestUser,
    UpgradeTestUser,
    UpgradeTestUser,
  ];
  let erasedId: string;
  let resumeWorkflow: () => Promise<void>;
  const responses = new RememberedResponses();
  let settings: Awaited<ReturnType<typeof readSettings>>;

  const control = network.control.bind(network);

  async function addDataset(user: UpgradeTestUser, name: string): Promise<{ id: string; history: string }> {
    const history = await user.createHistory(name);
    return { id: await user.upload(history, `${name}\n`, { name }), history };
  }

  async function runTool(user: UpgradeTestUser, tool: string, inputs = {}): Promise<string> {
    return user.read(await user.run(await user.createHistory(tool), tool, inputs));
  }

  /** Runs the tools that need Cleo's encrypted secret, and the tool and genome that came in a bundle. */
  async function expectToolsWork(): Promise<void> {
    expect(await runTool(cleo, 'secret_tool')).toBe('server\twork\nusername\tset\npassword\t\n');
    expect(await runTool(cleo, 'print_genome', { genome: 'lab1' })).toBe(GENOME);
    await cleo.note();
  }

  async function storeRightsAndLibrary(): Promise<void> {
    const members = await Promise.all([ada, cleo].map(async ({ script }) => (await script.whoAmI()).id));
    const [group] = await ada.post<CreatedResource[]>('/api/groups', { name: 'lab', user_ids: members });
    const role = await ada.post('/api/roles', { name: 'cohort', description: 'cohort', group_ids: [group?.id] });
    const quota = await ada.post('/api/quotas', {
      name: 'lab',
      description: 'lab',
      amount: '1 GB',
      in_groups: [group?.id],
    });
    const library = await ada.post('/api/libraries', { name: 'Cohort' });
    const folder = `/api/folders/${library.root_folder_id}`;
    const contributors = [role.id, (await bea.script.whoAmI()).id];
    const permissions = { action: 'set_permissions', 'add_ids[]': contributors, 'modify_ids[]': contributors };
    await ada.post(`/api/libraries/${library.id}/permissions`, permissions);
    await ada.post(`${folder}/permissions`, permissions);
    const subfolder = await ada.post(folder, { name: 'raw' });
    await ada.post(`${folder}/contents`, { from_hda_id: (await addDataset(ada, 'by the curator')).id });
    // Bea's home cannot write the curator's log or the institution's, so her changes are stored in her own.
    const addition = { from_hda_id: (await addDataset(bea, 'by a contributor')).id };
    await eventually('Bea may add to the library', () => bea.post(`${folder}/contents`, addition));
    await eventually('Bea may edit', () => bea.put(`/api/folders/${subfolder.id}`, { name: 'renamed' }));
    await eventually("the curator sees Bea's changes", async () => {
      const text = JSON.stringify(await ada.script.api(`${folder}/contents`));
      return text.includes('by a contributor') && text.includes('renamed');
    });
    await responses.remember(ada, `/api/groups/${group?.id}/users`, `/api/roles/${role.id}`, `/api/quotas/${quota.id}`);
    await responses.remember(cleo, `${folder}/contents`, `/api/libraries/${library.id}`);
  }

  async function storeCredentials(): Promise<void> {
    const source = { source_type: 'tool', source_id: 'secret_tool', source_version: '1.0.0' };
    const create = (name: string) => {
      const values = { variables: [{ name: 'server', value: name }], secrets: [{ name: 'username', value: 'cleo' }] };
      const service_credential = { name: 'service1', version: 'v1', group: { name, ...values } };
      return cleo.post(CREDENTIALS, { ...source, service_credential });
    };
    const [work, unwanted] = [await create('work'), await create('unwanted')];
    const [service] = await cleo.script.api<CreatedResource[]>(CREDENTIALS);
    const service_credentials = [{ user_credentials_id: service?.id, current_group_id: work.id }];
    await cleo.script.fetch(CREDENTIALS, { method: 'PUT', json: { ...source, service_credentials } });
    await cleo.script.fetch(`${CREDENTIALS}/${service?.id}/groups/${unwanted.id}`, { method: 'DELETE' });
    await responses.remember(cleo, CREDENTIALS);
  }

  /** Stores a sample sheet too large for one log entry, a page, a visualization and a paused workflow. */
  async function storeAnalysis(): Promise<void> {
    const reads = await addDataset(cleo, 'reads');
    const { history } = reads;
    const names = Array.from({ length: 16 }, (_, index) => `sample${index}`);
    const sheet = await cleo.post('/api/dataset_collections', {
      history_id: history,
      name: 'samples',
      collection_type: 'sample_sheet',
      copy_elements: false,
      element_identifiers: names.map((name) => ({ name, src: 'hda', id: reads.id })),
      column_definitions: [{ name: 'note', type: 'string', optional: false }],
      rows: Object.fromEntries(names.map((name) => [name, [name.repeat(500)]])),
    });
    const content = { content: 'Methods', content_format: 'markdown' };
    const page = await cleo.post('/api/pages', { title: 'Notes', slug: 'notes', ...content });
    const config = { dataset_id: reads.id };
    const plot = await cleo.post('/api/visualizations', { title: 'Plot', slug: 'plot', type: 'igv', config });
    const { workflow, resume } = await startPausedWorkflow(cleo, history, reads.id);
    resumeWorkflow = resume;
    await responses.remember(cleo, `/api/dataset_collections/${sheet.id}`, `/api/pages/${page.id}`);
    await responses.remember(cleo, `/api/visualizations/${plot.id}`, `/api/workflows/${workflow}/download`);
  }

  async function storeBundles(): Promise<void> {
    const tools = join(network.folderOf('uppsala'), 'tools');
    mkdirSync(tools, { recursive: true });
    writeFileSync(join(tools, 'print_genome.xml'), GENOME_TOOL);
    writeFileSync(network.folderOf('lab1.fa'), GENOME);
    const columns = ['--column', 'value=lab1', '--column', `path=${network.folderOf('lab1.fa')}`];
    await network.runOwnCommand('uppsala', ['data', 'add', 'all_fasta', ...columns]);
    await control('uppsala', 'reload-tools');
    const names = ['tool:print_genome', 'data:all_fasta/lab1'];
    await control('uppsala', 'bundle-publish', { names });
    await control('freiburg', 'bundle-install', { names, allowCode: true });
  }

  /** Returns what operators have set up, apart from users' data. */
  async function readSettings() {
    const listBundles = async (id: string) =>
      (await control<ToolAndDataBundleListing>(id, 'bundle-list')).bundles
        .map(({ name, state }) => `${name} ${state}`)
        .sort();
    const { entrances } = await control<{ entrances: { name: string }[] }>('coordinator', 'entrances');
    const { standby } = await control<{ standby: { institution: string } | null }>('coordinator', 'status');
    const erasure = await control<{ holders: { state: string }[] }>('uppsala', 'user-erase', { login: erasedId });
    return {
      published: await listBundles('uppsala'),
      installed: await listBundles('freiburg'),
      entrances: entrances.map(({ name }) => name),
      standby: standby?.institution,
      isLocalOnly: (await control('uppsala', 'user-local-only', { login: 'dora' })).localOnly,
      erasure: erasure.holders.map(({ state }) => state).sort(),
      erasedKeyStatus: (await erased.script.fetch('/api/histories')).status,
      quotaBytes: (await cleo.script.api('/api/users/current')).quota_bytes,
    };
  }

  async function expectWhole(): Promise<void> {
    // Ada has no snapshot, because an administrator's list of jobs includes those of the node's other users.
    await Promise.all([bea, cleo, dora].map((user) => user.expectUnchanged()));
    await responses.expectRepeated();
    expect.soft(await eventually('the settings are served', readSettings)).toEqual(settings);
  }

  beforeAll(async () => {
    await network.found();
    [ada, bea, cleo, dora, erased] = await Promise.all([
      network.signUp('ada', 'uppsala'),
      network.signUp('bea', 'freiburg'),
      network.signUp('cleo', 'uppsala'),
      network.signUp('dora', 'uppsala', network.urlOf('uppsala')),
      network.signUp('erin', 'uppsala'),
    ]);
    erasedId = (await erased.script.whoAmI()).id;
    await Promise.all([network.makeAdministrator(ada), storeBundles(), storeCredentials()]);
    await Promise.all([storeRightsAndLibrary(), storeAnalysis(), addDataset(erased, 'to be erased')]);
    await expectToolsWork();
    await network.waitUntilSafe();

    const erase = { login: erasedId, yes: true, wait: true };
    await eventually('Erin is erased', async () => (await control('uppsala', 'user-erase', erase)).complete === true);
    await control('uppsala', 'user-local-only', { login: 'dora', localOnly: true });
    await addDataset(dora, 'patients');
    await control('coordinator', 'entrance-set', { who: FREIBURG, isApproved: true });
    await control('coordinator', 'standby-add', { name: FREIBURG });
    await Promise.all([bea, dora].map((user) => user.note()));
    await eventually('the standby counts as a holder', async () => (await readSettings()).erasure.length === 4);
    settings = await readSettings();
    expect(settings).toEqual({
      published: ['data:all_fasta/lab1 published', 'tool:print_genome@1 published'],
      installed: ['data:all_fasta/lab1 installed', 'tool:print_genome@1 installed'],
      entrances: [FREIBURG],
      standby: FREIBURG,
      isLocalOnly: true,
      // The standby is enrolled but never started, so its erasure stays pending.
      erasure: ['erased', 'erased', 'erased', 'pending'],
      erasedKeyStatus: 401,
      quotaBytes: 2 ** 30,
    });
  });

  it('this version knows every log entry, and every folder opens whole', async () => {
    await upgradeWholeNetwork(network, async () => {
      for (const id of network.nodes) await expectEntriesKnown(network.folderOf(id));
      const types = await expectEntriesKnown(network.folderOf('coordinator'));
      expect.soft(types).toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
    });
    await expectWhole();
    await expectToolsWork();
    await cleo.expectSignIn();
  });

  it('a local-only account still cannot move', async () => {
    await expect(network.move(dora, 'freiburg')).rejects.toMatchObject({ code: 'placement/forbidden' });
  });

  it('accounts move intact to a node with installed bundles, which continues a paused workflow', async () => {
    await network.serveAt(cleo, 'freiburg');
    await network.serveAt(bea, 'uppsala');
    await expectWhole();
    await resumeWorkflow();
    await expectToolsWork();
  });
});
