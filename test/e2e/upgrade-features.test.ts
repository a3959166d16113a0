/**
 * What 0.3.0 stored opens whole: a network of that release uses the features that it added, and its data folders are
 * then opened by this version, one by one. The tests build on each other.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import type { ToolAndDataBundleListing } from '../../node/network/bundles/bundles.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-features-');
const FREIBURG = DEMO_INSTITUTIONS.freiburg.name;
const CREDENTIALS = '/api/users/current/credentials';
const GENOME = '>chr1\nACGT\n';
const GENOME_TOOL = `<tool id="print_genome" name="Print genome" version="1">
  <command>cat '$genome.fields.path' > '$out'</command>
  <inputs><param name="genome" type="select"><options from_data_table="all_fasta"/></param></inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'after a pause',
  inputs: { text: 'data' },
  steps: { wait: { type: 'pause', in: { input: 'text' } }, cat: { tool_id: 'cat1', in: { input1: 'wait/output' } } },
};
/** The entry types of 0.3.0 that the scenario must produce. Its other new types need a failover or a race. */
const NEW_ENTRY_TYPES = [
  ...['collection.rows', 'group.saved', 'institution_role.saved', 'quota.saved'],
  ...['library.copied', 'library.edited', 'library.linked'],
  ...['tool_credential.deleted', 'tool_credential.saved', 'tool_credential.selected'],
];

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

type Created = { id: string; root_folder_id: string };
const send = <T = Created>({ script }: UpgradeTestUser, method: string, path: string, json?: object) =>
  script.api<T>(path, { method, json });
const post = <T = Created>(user: UpgradeTestUser, path: string, json: object) => send<T>(user, 'POST', path, json);

describe.skipIf(!hasRelease('0.3.0') && process.env.CI !== 'true')(
  'a network of version 0.3.0 (needs its commit in the clone)',
  () => {
    const { network, found, listing, stop, move, start, allSafe } = createMixedVersionNetwork('0.3.0', scratch.path);
    /** Ada administers Uppsala, where Cleo has a role and Dora is local-only. Bea belongs to Freiburg. */
    let [ada, bea, cleo, dora, erased] = [] as unknown as [
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
      UpgradeTestUser,
    ];
    let [history, invocation, erasedId] = ['', '', ''];
    const responses = new RememberedResponses();
    let settings: Awaited<ReturnType<typeof readSettings>>;

    const control = <T = Record<string, unknown>>(id: string, command: string, args = {}) =>
      sendControlCommand(network.folderOf(id), command, args) as Promise<T>;

    async function runOldCommand(args: string[], input = ''): Promise<void> {
      const options = { packageFolder: ensureReleaseBuilt('0.3.0'), input };
      const result = await runProgramToExit('galaxy-node', [...args, '--data', network.folderOf('uppsala')], options);
      expect(result, result.stderr).toMatchObject({ code: 0 });
    }

    async function addDataset(user: UpgradeTestUser, name: string): Promise<{ id: string; history: string }> {
      const { id: history } = await post(user, '/api/histories', { name });
      const { id } = await user.script.paste(history, `${name}\n`, { name });
      expect((await user.script.waitForDataset(id, PROCESS_HANG_MS)).state).toBe('ok');
      return { id, history };
    }

    async function runTool(user: UpgradeTestUser, tool: string, inputs = {}): Promise<string> {
      const { id: history } = await post(user, '/api/histories', { name: tool });
      const id = (await user.script.runTool(history, tool, inputs)).outputs[0]?.id ?? '';
      expect(await user.script.waitForDataset(id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
      return (await user.script.fetch(`/api/datasets/${id}/display`)).body.toString();
    }

    /** Runs the tools that need Cleo's encrypted secret, and the tool and genome that came in a bundle. */
    async function expectToolsWork(): Promise<void> {
      expect(await runTool(cleo, 'secret_tool')).toBe('server\twork\nusername\tset\npassword\t\n');
      expect(await runTool(cleo, 'print_genome', { genome: 'lab1' })).toBe(GENOME);
      await cleo.note();
    }

    async function storeRightsAndLibrary(): Promise<void> {
      const members = await Promise.all([ada, cleo].map(async ({ script }) => (await script.whoAmI()).id));
      const [group] = await post<Created[]>(ada, '/api/groups', { name: 'lab', user_ids: members });
      const role = await post(ada, '/api/roles', { name: 'cohort', description: 'cohort', group_ids: [group?.id] });
      const quota = await post(ada, '/api/quotas', {
        name: 'lab',
        description: 'lab',
        amount: '1 GB',
        in_groups: [group?.id],
      });
      const library = await post(ada, '/api/libraries', { name: 'Cohort' });
      const folder = `/api/folders/${library.root_folder_id}`;
      const contributors = [role.id, (await bea.script.whoAmI()).id];
      const permissions = { action: 'set_permissions', 'add_ids[]': contributors, 'modify_ids[]': contributors };
      await post(ada, `/api/libraries/${library.id}/permissions`, permissions);
      await post(ada, `${folder}/permissions`, permissions);
      const subfolder = await post(ada, folder, { name: 'raw' });
      await post(ada, `${folder}/contents`, { from_hda_id: (await addDataset(ada, 'by the curator')).id });
      // Bea's home cannot write the curator's log or the institution's, so her changes are stored in her own.
      const addition = { from_hda_id: (await addDataset(bea, 'by a contributor')).id };
      await eventually('Bea may add to the library', () => post(bea, `${folder}/contents`, addition));
      await eventually('Bea may edit', () => send(bea, 'PUT', `/api/folders/${subfolder.id}`, { name: 'renamed' }));
      await eventually("the curator sees Bea's changes", async () => {
        const text = JSON.stringify(await ada.script.api(`${folder}/contents`));
        return text.includes('by a contributor') && text.includes('renamed');
      });
      await responses.remember(
        ada,
        `/api/groups/${group?.id}/users`,
        `/api/roles/${role.id}`,
        `/api/quotas/${quota.id}`,
      );
      await responses.remember(cleo, `${folder}/contents`, `/api/libraries/${library.id}`);
    }

    async function storeCredentials(): Promise<void> {
      const source = { source_type: 'tool', source_id: 'secret_tool', source_version: '1.0.0' };
      const create = (name: string) => {
        const values = { variables: [{ name: 'server', value: name }], secrets: [{ name: 'username', value: 'cleo' }] };
        const service_credential = { name: 'service1', version: 'v1', group: { name, ...values } };
        return post(cleo, CREDENTIALS, { ...source, service_credential });
      };
      const [work, unwanted] = [await create('work'), await create('unwanted')];
      const [service] = await cleo.script.api<Created[]>(CREDENTIALS);
      const service_credentials = [{ user_credentials_id: service?.id, current_group_id: work.id }];
      await cleo.script.fetch(CREDENTIALS, { method: 'PUT', json: { ...source, service_credentials } });
      await cleo.script.fetch(`${CREDENTIALS}/${service?.id}/groups/${unwanted.id}`, { method: 'DELETE' });
      await responses.remember(cleo, CREDENTIALS);
    }

    /** Stores a sample sheet too large for one log entry, a page, a visualization and a paused workflow. */
    async function storeAnalysis(): Promise<void> {
      const reads = await addDataset(cleo, 'reads');
      history = reads.history;
      const names = Array.from({ length: 16 }, (_, index) => `sample${index}`);
      const sheet = await post(cleo, '/api/dataset_collections', {
        history_id: history,
        name: 'samples',
        collection_type: 'sample_sheet',
        copy_elements: false,
        element_identifiers: names.map((name) => ({ name, src: 'hda', id: reads.id })),
        column_definitions: [{ name: 'note', type: 'string', optional: false }],
        rows: Object.fromEntries(names.map((name) => [name, [name.repeat(500)]])),
      });
      const content = { content: 'Methods', content_format: 'markdown' };
      const page = await post(cleo, '/api/pages', { title: 'Notes', slug: 'notes', ...content });
      const config = { dataset_id: reads.id };
      const plot = await post(cleo, '/api/visualizations', { title: 'Plot', slug: 'plot', type: 'igv', config });
      const workflow = await cleo.script.importWorkflow(WORKFLOW);
      invocation = (await cleo.script.runWorkflow(workflow.id, history, { text: { src: 'hda', id: reads.id } })).id;
      await responses.remember(cleo, `/api/dataset_collections/${sheet.id}`, `/api/pages/${page.id}`);
      await responses.remember(cleo, `/api/visualizations/${plot.id}`, `/api/workflows/${workflow.id}/download`);
    }

    async function storeBundles(): Promise<void> {
      const tools = join(network.folderOf('uppsala'), 'tools');
      mkdirSync(tools, { recursive: true });
      writeFileSync(join(tools, 'print_genome.xml'), GENOME_TOOL);
      writeFileSync(join(scratch.path, 'lab1.fa'), GENOME);
      const columns = ['--column', 'value=lab1', '--column', `path=${join(scratch.path, 'lab1.fa')}`];
      await runOldCommand(['data', 'add', 'all_fasta', ...columns]);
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
      await found();
      const signUp = (name: string, at: string, url = network.networkUrl) =>
        UpgradeTestUser.signUp(name, network.node(at).ready.url, url);
      [ada, bea, cleo, dora, erased] = await Promise.all([
        signUp('ada', 'uppsala'),
        signUp('bea', 'freiburg'),
        signUp('cleo', 'uppsala'),
        signUp('dora', 'uppsala', network.node('uppsala').ready.url),
        signUp('erin', 'uppsala'),
      ]);
      erasedId = (await erased.script.whoAmI()).id;
      const admin = ['user', 'create', '--admin', '--email', 'ada@example.org', '--password-stdin'];
      await Promise.all([runOldCommand(admin, `${getTestPassword('ada')}\n`), storeBundles(), storeCredentials()]);
      await Promise.all([storeRightsAndLibrary(), storeAnalysis(), addDataset(erased, 'to be erased')]);
      await expectToolsWork();
      await allSafe();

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

    it("a node's folder opens whole, and the node works with the old coordinator and the old node", async () => {
      await stop('uppsala');
      await expectEntriesKnown(network.folderOf('uppsala'));
      await start('uppsala', 'new');
      await expectWhole();
      await expectToolsWork();
    });

    it("the coordinator's folder opens whole, and it reports the old node as outdated", async () => {
      await stop('coordinator');
      expect
        .soft(await expectEntriesKnown(network.folderOf('coordinator')))
        .toEqual(expect.arrayContaining(NEW_ENTRY_TYPES));
      await start('coordinator', 'new');
      await expectWhole();
      await cleo.expectSignIn();
      await expect(move(dora, 'freiburg')).rejects.toMatchObject({ code: 'placement/forbidden' });
      const { peers } = await listing();
      expect(Object.fromEntries(peers.map(({ name, version, isBehind }) => [name, [version, isBehind]]))).toEqual({
        [DEMO_INSTITUTIONS.uppsala.name]: [packageVersion(), false],
        [FREIBURG]: ['0.3.0', true],
      });
    });

    it('accounts move intact between the versions, and the old node continues a paused workflow', async () => {
      await move(cleo, 'freiburg');
      await move(bea, 'uppsala');
      await expectWhole();
      const { steps } = await cleo.script.invocation(invocation);
      await cleo.script.answerPause(invocation, steps[1]?.id ?? '');
      const copy = await eventually('the step has its output', async () => (await cleo.script.contents(history))[2]);
      expect((await cleo.script.waitForDataset(copy.id, PROCESS_HANG_MS)).state).toBe('ok');
      await cleo.note();
    });

    it("the last node's folder opens whole, with its installed bundles and a hosted account", async () => {
      await stop('freiburg');
      await expectEntriesKnown(network.folderOf('freiburg'));
      await start('freiburg', 'new');
      await expectWhole();
      await expectToolsWork();
    });

    it('0.3.0 opens a folder that this version has used, because the format is the same', async () => {
      await stop('freiburg');
      await start('freiburg', 'old');
      await expectWhole();
    });
  },
);
