/**
 * Chapter 12: a node with its own tool and genome drains, and its user's workflow finishes on a node that subscribed to
 * its bundles.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import type { DemoChapter, DemoContext } from '../context.js';
import { BASEL_INSTITUTION, type RunningDemoNode } from '../network.js';
import { SimulatedUser } from '../simulated-user.js';
import { assertEqual, eventually, rejectAfterTimeout } from '../waits.js';

const WAIT_MS = 120_000;
const GENOME = `>isolate\n${'GATTACAGGCTTAACCGTAGCTAGGATCCAT\n'.repeat(2 ** 20)}`;
const TOOL = `<tool id="motif_count" name="Count motifs" version="1.0" profile="22.05">
  <command>grep -c -F -f '$motifs' '$genome.fields.path' > '$out' &amp;&amp; cksum &lt; '$genome.fields.path' >> '$out'</command>
  <inputs>
    <param name="motifs" type="data" format="txt"/>
    <param name="genome" type="select"><options from_data_table="all_fasta"/></param>
  </inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
const [PAUSE_STEP, TOOL_STEP] = [1, 2];
const WORKFLOW = {
  name: 'Motifs',
  steps: [
    { id: 0, type: 'data_input', label: 'motifs', tool_state: '{}' },
    { id: PAUSE_STEP, type: 'pause', tool_state: '{}', input_connections: { input: { id: 0, output_name: 'output' } } },
    {
      id: TOOL_STEP,
      type: 'tool',
      tool_id: 'motif_count',
      tool_version: '1.0',
      tool_state: JSON.stringify({ genome: 'isolate' }),
      input_connections: { motifs: { id: PAUSE_STEP, output_name: 'output' } },
    },
  ],
};

export const toolAndDataBundlesDemoChapter: DemoChapter = {
  step: '12 bundles',
  title: 'A tool and a genome outlive their node',
  telling: () =>
    'Basel joins with a tool and a genome that no other node has. Bea works there, with a quota and a library through her group, and her workflow needs both the tool and the genome. Basel publishes them and drains. Freiburg is nearest, but Melbourne has subscribed to Basel and receives both. Her workflow must finish there with the same output, and her quota and library must not change.',

  async play(scene: DemoContext): Promise<void> {
    const { network } = scene;
    const melbourne = network.node('melbourne');
    const files = join(scene.folder, 'basel-files');
    const bea = new SimulatedUser(network.networkUrl);
    const before = { account: '', rights: '', invocation: '', sha256: '' };
    await scene.check(
      toolAndDataBundlesDemoChapter,
      'Basel joins with its own tool and genome; Bea gets a quota and a library',
      async () => {
        const basel = await network.startNode('basel', BASEL_INSTITUTION);
        await network.join('basel');
        await scene.serving(3, WAIT_MS);
        await addToolAndGenome(basel, files);
        bea.base = basel.ready.url;
        await bea.signUp('bea@example.org', 'bea', randomUUID());
        before.account = (await bea.whoAmI()).id;
        await grantRights(basel, before.account);
        before.rights = await describeRights(bea);
        assertEqual(before.rights, '7.0 GB; Cohort: samples', "Bea's quota and library");
      },
    );
    await scene.check(
      toolAndDataBundlesDemoChapter,
      "Bea's workflow runs once at Basel; a second run pauses before the tool",
      async () => {
        const { id: history } = await bea.currentHistory();
        const { id: workflow } = await bea.importWorkflow(WORKFLOW);
        const motifs = await bea.paste(history, 'GGATCC\n', { ext: 'txt' });
        const invoke = async () =>
          (await bea.runWorkflow(workflow, history, { motifs: { src: 'hda', id: motifs.id } })).id;
        before.sha256 = await finish(bea, await invoke());
        before.invocation = await invoke();
      },
    );
    await scene.check(
      toolAndDataBundlesDemoChapter,
      'Melbourne subscribes; Basel publishes the tool and genome, drains and exits',
      async (count) => {
        const basel = network.node('basel');
        await melbourne.command('bundle', 'subscribe', BASEL_INSTITUTION.name, '--budget', '1GB', '--allow-code');
        await basel.command('bundle', 'publish', 'tool:motif_count', 'data:all_fasta/isolate');
        const { bundlesNotTaken } = await basel.command('drain');
        assertEqual(JSON.stringify(bundlesNotTaken), '[]', 'the bundles that no subscriber fetched');
        assertEqual(
          (await rejectAfterTimeout(basel.program.exited, WAIT_MS, 'Basel did not exit')).code,
          0,
          "Basel's exit code",
        );
        for (const folder of [basel.folder, files]) await rename(folder, `${folder}-moved-away`);
        network.forget('basel');
        count(GENOME.length);
      },
    );
    await scene.check(
      toolAndDataBundlesDemoChapter,
      "Bea's workflow finishes at Melbourne with the same output",
      async () => {
        await eventually('Bea reaches her new home node', WAIT_MS, async () => {
          await bea.followHome(network.networkUrl, before.account);
          return (await bea.whoAmI()).id === before.account;
        });
        assertEqual(network.nodeAt(bea.base)[0], 'melbourne', "Bea's new home node");
        assertEqual(await finish(bea, before.invocation), before.sha256, 'the result');
      },
    );
    await scene.check(toolAndDataBundlesDemoChapter, "Bea's quota and library are unchanged", async () => {
      assertEqual(await describeRights(bea), before.rights, "Bea's quota and library");
    });
  },
};

async function addToolAndGenome(node: RunningDemoNode, folder: string): Promise<void> {
  const [tool, genome] = [join(folder, 'motif_count'), join(folder, 'isolate.fa')];
  await mkdir(tool, { recursive: true });
  await writeFile(join(tool, 'motif_count.xml'), TOOL);
  await writeFile(genome, GENOME);
  await node.command('tool', 'install', tool);
  await node.command('data', 'add', 'all_fasta', '--column', 'value=isolate', '--column', `path=${genome}`);
}

/** The node's administrator puts the user into a group that has a quota and the only access to a library. */
async function grantRights(node: RunningDemoNode, account: string): Promise<void> {
  const login = { email: 'admin@basel.example.org', username: 'basel-admin', password: randomUUID() };
  await sendControlCommand(node.folder, 'user-create', { ...login, admin: true });
  const admin = new SimulatedUser(node.ready.url);
  await admin.signIn(login.email, login.password);
  const post = <T = { id: string }>(path: string, json: object) =>
    admin.api<T>(`/api/${path}`, { method: 'POST', json, headers: { origin: admin.base } });
  const [group] = await post<[{ id: string }]>('groups', { name: 'Lab', user_ids: [account] });
  const role = await post('roles', { name: 'Cohort', description: 'Cohort', group_ids: [group.id] });
  await post('quotas', { name: 'Lab', description: 'Lab', amount: '7 GB', in_groups: [group.id] });
  const library = await post<{ id: string; root_folder_id: string }>('libraries', { name: 'Cohort' });
  await post(`libraries/${library.id}/permissions`, { action: 'set_permissions', 'access_ids[]': [role.id] });
  const samples = await admin.paste((await admin.currentHistory()).id, 'samples\n');
  await admin.waitForDataset(samples.id, WAIT_MS);
  await post(`folders/${library.root_folder_id}/contents`, { from_hda_id: samples.id });
}

/** Describes the user's quota and the content of each library dataset that the user can import. */
async function describeRights(user: SimulatedUser): Promise<string> {
  const found = [(await user.api<{ quota: string }>('/api/users/current')).quota];
  const contents = `/api/histories/${(await user.currentHistory()).id}/contents`;
  for (const library of await user.api<{ id: string; name: string }[]>('/api/libraries')) {
    const items = await user.api<{ id: string; type: string }[]>(`/api/libraries/${library.id}/contents`);
    for (const { id } of items.filter(({ type }) => type === 'file')) {
      const json = { source: 'library', content: id };
      const copy = await user.api<{ id: string }>(contents, { method: 'POST', json, headers: { origin: user.base } });
      const { body } = await user.fetch(`/api/datasets/${copy.id}/display?to_ext=data`);
      found.push(`${library.name}: ${body.toString().trim()}`);
    }
  }
  return found.join('; ');
}

/** Resumes the invocation at its pause, and returns the SHA-256 of its result. */
async function finish(user: SimulatedUser, invocation: string): Promise<string> {
  const step = async (index: number) =>
    (await user.invocation(invocation)).steps.find((one) => one.order_index === index);
  await eventually('the workflow pauses', WAIT_MS, async () => (await step(PAUSE_STEP)) !== undefined);
  await user.answerPause(invocation, (await step(PAUSE_STEP))?.id ?? '');
  await eventually(
    "the workflow's job is created",
    WAIT_MS,
    async () => (await step(TOOL_STEP))?.outputs.out !== undefined,
  );
  const result = await user.waitForDataset((await step(TOOL_STEP))?.outputs.out?.id ?? '', WAIT_MS);
  assertEqual(result.state, 'ok', result.misc_info);
  return (await user.download(result.id)).sha256;
}
