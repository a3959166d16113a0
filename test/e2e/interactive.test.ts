/** Runs the example interactive tool on a real node with podman. */

import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { openPodman, type TestPodman } from '../support/podman.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

interface EntryPoint {
  id: string;
  job_id: string;
  active: boolean;
  target: string;
}

const scratch = scratchFolder('interactive-');
let podman: TestPodman | undefined;

afterAll(async () => {
  await killAllPrograms();
  await podman?.remove();
  scratch.remove();
});

itWithPrograms(
  'podman',
  'busybox',
  'nsenter',
)(
  'an interactive tool serves only its owner, survives a node crash, keeps its output when stopped, and has a time limit',
  async () => {
    podman = await openPodman(join(scratch.path, 'podman'));
    await podman.tag('docker.io/library/busybox:1.36');
    const settings = [
      'interactive.enabled=true',
      'tools.container={"engine":"podman","pull":"never","limits":false}',
      `tools.folders=${JSON.stringify([join(packageRoot(), 'docs/examples')])}`,
    ];
    const node = {
      folder: join(scratch.path, 'node'),
      more: settings.flatMap((setting) => ['--set', setting]),
      environment: podman.environment,
    };
    const { url, program } = await startStandaloneTestNode({ ...node, listen: getLoopbackAddress(3, 61) });
    const { visitor: ada, history } = await signUpTestUser(url, 'ada');
    const { visitor: bob } = await signUpTestUser(url, 'bob');
    const headersOf = async (user: typeof ada) => {
      const { id } = await user.whoAmI();
      return { 'x-api-key': await user.api<string>(`/api/users/${id}/api_key`, { method: 'POST' }) };
    };
    const [adaHeaders, bobHeaders] = [await headersOf(ada), await headersOf(bob)];
    const active = () =>
      eventually('the entry point is active', async () =>
        (await ada.api<EntryPoint[]>('/api/entry_points?running=true')).find((one) => one.active && one.job_id === job),
      );

    expect(await ada.api('/api/tools/interactive_guest_book')).toMatchObject({ model_class: 'InteractiveTool' });
    const submission = await ada.runTool(history, 'interactive_guest_book', { title: 'Ada' });
    const [job, output] = [submission.jobs[0]?.id, submission.outputs[0]?.id];
    expect(submission).toMatchObject({ produces_entry_points: true });
    const entry = await active();
    expect(entry).toMatchObject({ name: 'Guest book of Ada', job_id: job, output_datasets_ids: [output] });
    expect(await ada.api(`/api/entry_points/${entry.id}/access`)).toEqual({ target: entry.target });

    const page = `${url}${entry.target}`;
    const sign = async (line: string) =>
      (await fetch(page, { method: 'POST', headers: adaHeaders, body: new URLSearchParams({ line }) })).text();
    expect(await sign('before')).toContain(`<pre>before\n</pre><form method="post" action="${entry.target}">`);
    expect((await ada.open(entry.target)).status).toBe(200);
    expect((await fetch(page, { headers: bobHeaders })).status).toBe(404);
    expect((await fetch(page)).status).toBe(403);
    expect(await bob.api('/api/entry_points?running=true')).toEqual([]);
    expect((await fetch(`${url}/api/entry_points/${entry.id}`, { method: 'DELETE', headers: bobHeaders })).status).toBe(
      404,
    );

    await program.killGroup();
    // The job that is already running keeps its original time limit.
    const more = [...node.more, '--set', 'interactive.walltimeMinutes=0.025'];
    await startStandaloneTestNode({ ...node, more, listen: new URL(url).host });
    const late = (await ada.runTool(history, 'interactive_guest_book', {})).outputs[0]?.id;
    expect(await active()).toEqual(entry);
    expect(await sign('after')).toContain('<pre>before\nafter\n</pre>');

    expect((await fetch(`${url}/api/entry_points/${entry.id}`, { method: 'DELETE', headers: adaHeaders })).status).toBe(
      200,
    );
    expect(await ada.api('/api/entry_points?running=true')).not.toContainEqual(
      expect.objectContaining({ job_id: job }),
    );
    const state = await eventually('the job has ended', async () => {
      const { state } = await ada.api<{ state: string }>(`/api/jobs/${job}`);
      return state !== 'running' && state;
    });
    expect(state).toBe('ok');
    const download = await fetch(`${url}/api/datasets/${output}/display`, { headers: adaHeaders });
    expect(await download.text()).toBe('before\nafter\n');
    expect(await ada.api(`/api/entry_points?job_id=${job}`)).toMatchObject([{ id: entry.id, active: false }]);
    expect((await fetch(page, { headers: adaHeaders })).status).toBe(404);

    const info = await eventually('the time of the second one is over', async () => {
      const { state, misc_info } = await ada.api<{ state: string; misc_info: string }>(`/api/datasets/${late}`);
      return state === 'error' && misc_info;
    });
    expect(info).toContain('ran longer than its time limit of 1.5 seconds');
    await eventually('no container is left', async () => (await podman?.containers())?.length === 0);
  },
);
