/** Clean-up rules in a network in which a node and the coordinator still run 0.4.0. */
import { afterAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';
import { hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-cleanup-');
const lacksRelease = !hasRelease('0.4.0') && process.env.CI !== 'true';

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.skipIf(lacksRelease)('a history gets a new notice after a stay at a home that records no use', async () => {
  const mixed = createMixedVersionNetwork('0.4.0', scratch.path);
  const { network } = mixed;
  mixed.old.delete('uppsala');
  await mixed.found();
  const ada = await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url, network.networkUrl);
  const { script } = ada;
  const { id } = await script.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: 'old' } });
  const rule = ['--user', 'ada', '--expire-unused', '6s', '--notice', '5s'];
  const { warnings } = await mixed.command('uppsala', 'cleanup', 'set', ...rule);
  expect(warnings).toContainEqual(expect.stringContaining(`need an upgrade: ${DEMO_INSTITUTIONS.freiburg.name}`));
  const nextNotice = (last?: string) =>
    eventually('there is a new notice', async () =>
      (await script.api<{ id: string }[]>('/api/cleanup/notices')).find((notice) => notice.id !== last),
    );
  const see = (notice: string) => script.fetch(`/api/notifications/${notice}`, { method: 'PUT', json: { seen: true } });
  const move = async (to: 'uppsala' | 'freiburg') => {
    await mixed.move(ada, to);
    const home = async () => String((await script.fetch('/api/histories')).headers['x-galaxy-node']);
    await eventually('the user has moved', async () => (await home()).startsWith(DEMO_INSTITUTIONS[to].name));
  };
  const isListed = async () => JSON.stringify(await script.api('/api/histories')).includes(id);

  const first = await nextNotice();
  await move('freiburg');
  await see(first.id);
  await script.api(`/api/histories/${id}`);
  await move('uppsala');
  const second = await nextNotice(first.id);
  expect(await isListed()).toBe(true);
  await see(second.id);
  await eventually('the history has expired', async () => !(await isListed()));
});
