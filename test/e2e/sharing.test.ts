/** Histories, libraries, pages and runs shared on one node are accessible on another: by link, by id and anonymously. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import {
  CHEAP_HASHING_SETTING,
  eventually,
  promoteTestUser,
  signUpTestUser,
  verifyTestUser,
} from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-sharing-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});

interface History {
  id: string;
  name: string;
  username: string;
}

beforeAll(async () => {
  await network.startCoordinator();
  for (const [id, place] of [
    ['north', { name: 'North', at: '59,17', address: getLoopbackAddress(1, 61) }],
    ['south', { name: 'South', at: '48,7', address: getLoopbackAddress(1, 62) }],
  ] as const) {
    // The only copy goes to the repository, so South must fetch North's files on demand.
    await network.startNode(id, place, id === 'north' ? ['--set', 'replication.copies=1'] : []);
    await network.join(id);
  }
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('a colleague at another node sees the same history by the same link, and keeps a copy', async () => {
  const { visitor: ana, history } = await signUpTestUser(network.node('north').ready.url, 'ana');
  const { visitor: bob } = await signUpTestUser(network.node('south').ready.url, 'bob');
  await ana.rename(history, 'Reads of May');
  const { id } = await ana.paste(history, 'ACGT\n', { name: 'reads' });
  expect((await ana.waitForDataset(id)).state).toBe('ok');
  expect((await bob.fetch(`/api/histories/${history}`)).status).toBeGreaterThanOrEqual(403);
  const { username_and_slug: link } = await ana.api<{ username_and_slug: string }>(
    `/api/histories/${history}/enable_link_access`,
    { method: 'PUT', json: {} },
  );

  const opened = await eventually('the link leads to the history', async () => {
    const page = await bob.fetch(`/${link}`, { headers: { accept: 'text/html' } });
    return page.status === 200 && page;
  });
  expect(new URL(opened.url).search).toBe(`?id=${history}`);
  expect(await bob.api<History>(`/api/histories/${history}`)).toMatchObject({ name: 'Reads of May', username: 'ana' });
  expect(await bob.contents(history)).toMatchObject([{ id, name: 'reads', state: 'ok' }]);
  expect((await bob.fetch(`/datasets/${id}/display`)).body.toString()).toBe('ACGT\n');

  // Later changes by the owner also reach the other node.
  await ana.rename(history, 'Reads of June');
  await eventually('the new name', async () => {
    return (await bob.api<History>(`/api/histories/${history}`)).name === 'Reads of June';
  });

  const copy = await bob.api<History>('/api/histories', { method: 'POST', json: { history_id: history } });
  const [item] = await bob.contents(copy.id);
  await ana.api(`/api/histories/${history}/disable_link_access`, { method: 'PUT', json: {} });
  await eventually('the link leads nowhere', async () => {
    return (await bob.fetch(`/api/histories/${history}`)).status === 403;
  });
  expect((await bob.fetch(`/datasets/${item?.id}/display`)).body.toString()).toBe('ACGT\n');

  await ana.api(`/api/histories/${history}/share_with_users`, {
    method: 'PUT',
    json: { user_ids: ['bob'] },
  });
  await eventually('the history is listed as shared', async () => {
    const shared = await bob.api<History[]>('/api/histories/shared_with_me');
    return shared.some((one) => one.id === history && one.username === 'ana');
  });
});

it('an anonymous user reads a published history through the network’s address or another node', async () => {
  const { visitor: eve, history } = await signUpTestUser(network.node('north').ready.url, 'eve');
  await eve.paste(history, 'one\n', { name: 'numbers' });
  await eve.api(`/api/histories/${history}/publish`, { method: 'PUT', json: {} });
  for (const base of [network.networkUrl, network.node('south').ready.url]) {
    const visitor = new SimulatedUser(base);
    await eventually(`a visitor of ${base} sees it`, async () => {
      const response = await visitor.fetch(`/api/histories/${history}/contents`);
      return response.status === 200 && response.json<{ name: string }[]>()[0]?.name === 'numbers';
    });
  }
});

it('published histories and libraries are listed on other nodes', async () => {
  const { visitor: ida, history } = await signUpTestUser(network.node('north').ready.url, 'ida');
  const { visitor: leo } = await signUpTestUser(network.node('south').ready.url, 'leo');
  await promoteTestUser(network.folderOf('north'), 'ida');
  const library = await ida.api<History>('/api/libraries', { method: 'POST', json: { name: 'Genomes' } });
  await ida.api(`/api/histories/${history}/publish`, { method: 'PUT', json: {} });
  const idsByList = { '/api/histories/published': history, '/api/libraries': library.id };
  for (const [list, id] of Object.entries(idsByList)) {
    await eventually(`${list} has it`, async () => (await leo.api<History[]>(list)).some((one) => one.id === id));
  }
});

it('a shared page opens by link and is listed for its recipient on another node', async () => {
  const { visitor: zoe } = await signUpTestUser(network.node('north').ready.url, 'zoe');
  const { visitor: max } = await signUpTestUser(network.node('south').ready.url, 'max');
  const text = { title: 'What we found', content: '# Phages', content_format: 'markdown' };
  const { id } = await zoe.api<History>('/api/pages', { method: 'POST', json: text });
  const share = () =>
    zoe.api(`/api/pages/${id}/share_with_users`, { method: 'PUT', json: { user_ids: ['max@example.org'] } });
  expect(await share()).toMatchObject({ errors: [expect.stringContaining('has not proved')] });
  await verifyTestUser(network.folderOf('south'), 'max');
  expect(await share()).toMatchObject({ errors: [] });
  await eventually('the link leads to the page', async () => {
    const page = await max.fetch('/u/zoe/p/what-we-found', { headers: { accept: 'text/html' } });
    return page.status === 200 && new URL(page.url).search === `?id=${id}`;
  });
  expect(await max.api(`/api/pages/${id}`)).toMatchObject({ content: '# Phages', username: 'zoe' });
  await eventually('the page is listed as shared', async () => {
    const shared = await max.api<History[]>('/api/pages?show_own=false&show_published=false&show_shared=true');
    return shared.some((one) => one.id === id);
  });
});

itWithPrograms('samtools', 'bcftools')(
  'an external viewer reads regions of the one dataset that it was sent',
  async () => {
    const home = network.node('north').ready.url;
    const { visitor: una, history } = await signUpTestUser(home, 'una');
    const { visitor: vic } = await signUpTestUser(network.node('south').ready.url, 'vic');
    const data = join(packageRoot(), 'node/toolbox/tools/test-data');
    const createLink = (user: SimulatedUser, dataset_id: string, app_name: string) =>
      user.fetch('/api/display_applications/create_link', {
        method: 'POST',
        json: { dataset_id, app_name, link_name: 'local_default' },
      });
    const getPath = async (user: SimulatedUser, id: string, app: string) => {
      const url = await eventually(
        'the link',
        async () => (await createLink(user, id, app)).json<{ resource?: string }>().resource ?? false,
      );
      return new URL(new URL(url).searchParams.get('file') ?? '').pathname;
    };
    const upload = async (name: string) =>
      (await una.waitForDataset((await una.uploadFile(history, join(data, name), name)).id)).id;
    const [bam, vcf] = [await upload('one.bam'), await upload('calls.vcf')];
    const [reads, calls] = [await getPath(una, bam, 'igv_bam'), await getPath(una, vcf, 'igv_vcf')];
    const view = (program: string, ...args: string[]) =>
      String(execFileSync(program, ['view', ...args], { cwd: scratch.path }));
    for (const base of [network.networkUrl, home]) {
      expect(view('samtools', base + reads, 'lambda:1-6000')).toBe(
        view('samtools', '-e', 'refid==0', join(data, 'one.bam')),
      );
      expect(view('bcftools', '-H', '-r', 'lambda', base + calls)).toBe(
        view('bcftools', '-H', join(data, 'calls.vcf')),
      );
    }
    const status = async (path: string) =>
      (
        await fetch(network.networkUrl + path, {
          headers: { range: 'bytes=1-2', accept: 'text/html' },
          redirect: 'manual',
        })
      ).status;
    expect(await status(reads)).toBe(206);
    expect(await status(reads.replace(bam, vcf))).toBe(404);
    expect(await status(reads.replace((await una.whoAmI()).id, (await vic.whoAmI()).id))).toBe(403);
    expect((await createLink(vic, bam, 'igv_bam')).status).toBeGreaterThanOrEqual(403);

    // A reader's link lasts only as long as that reader's own access.
    await una.api(`/api/histories/${history}/publish`, { method: 'PUT', json: {} });
    const shared = await getPath(vic, bam, 'igv_bam');
    expect(await status(`${shared}.bai`)).toBe(206);
    await una.api(`/api/histories/${history}/unpublish`, { method: 'PUT', json: {} });
    await eventually('the link is rejected', async () => (await status(shared)) === 403);

    const headers = { 'sec-fetch-site': 'cross-site' };
    for (const prefix of ['/display_application', '/display_applications'])
      expect(String((await una.fetch(`${prefix}/${bam}/unknown/main`, { headers })).body)).toContain('Another website');
    await una.api(`/api/datasets/${vcf}`, { method: 'DELETE' });
    expect(await status(calls)).toBe(403);
  },
);

// This test comes last, because it drains North.
it('a shared run opens on another node, outlasts the drain of its owner’s node, and ends with its owner’s erasure', async () => {
  const { visitor: ona, history } = await signUpTestUser(network.node('north').ready.url, 'ona');
  const { visitor: rex } = await signUpTestUser(network.node('south').ready.url, 'rex');
  const text = { src: 'hda', id: (await ona.paste(history, 'ACGT\n')).id };
  const steps = { cat: { tool_id: 'cat1', in: { input1: 'text' } } };
  const workflow = await ona.importWorkflow({
    class: 'GalaxyWorkflow',
    label: 'copy',
    inputs: { text: 'data' },
    steps,
  });
  const { id } = await ona.runWorkflow(workflow.id, history, { text });
  await eventually('the run has ended', async () => (await ona.api(`/api/invocations/${id}/completion`)) !== null);
  const { url } = await ona.api<{ url: string }>(`/api/invocations/${id}/enable_link_access`, {
    method: 'PUT',
    json: {},
  });
  const step = (await ona.invocation(id)).steps.at(-1)?.id;
  const readResult = async (reader: SimulatedUser) => {
    await eventually('the link leads to the run', async () => {
      // Asking for HTML would get the network's page that measures latencies with a script.
      await reader.fetch(url);
      return (await reader.fetch(`/api/invocations/${id}`)).status === 200;
    });
    const { outputs } = await reader.api<{ outputs: { out_file1: { id: string } } }>(`/api/invocations/steps/${step}`);
    return String((await reader.fetch(`/datasets/${outputs.out_file1.id}/display`)).body);
  };
  expect((await rex.fetch(`/api/invocations/${id}`)).status).toBe(404);
  for (const reader of [rex, new SimulatedUser(network.networkUrl)]) expect(await readResult(reader)).toBe('ACGT\n');

  await network.node('north').command('drain');
  for (const reader of [rex, new SimulatedUser(network.networkUrl)]) expect(await readResult(reader)).toBe('ACGT\n');

  await network.node('south').command('user', 'erase', 'ona@example.org', '--yes');
  await eventually('the run is gone', async () => (await rex.fetch(`/api/invocations/${id}`)).status === 404);
  expect((await rex.fetch(url)).status).toBe(404);
});
