/** A home that runs 0.4.0 neither opens nor loses a controlled copy, with real processes. */
import { afterAll, expect, it } from 'vitest';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-copies-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const send = ({ script }: UpgradeTestUser, path: string, json: object, method = 'POST') =>
  script.api<{ id: string; root_folder_id: string }>(`/api/${path}`, { method, json });

it.skipIf(!hasRelease('0.4.0') && process.env.CI !== 'true')(
  'a controlled copy is closed at a home of 0.4.0, until it is released or the home is upgraded (needs its commit in the clone)',
  async () => {
    const { network, old, found, command, stop, move, start, allSafe } = createMixedVersionNetwork(
      '0.4.0',
      scratch.path,
    );
    old.delete('uppsala');
    await found();
    const signUp = (name: string) =>
      UpgradeTestUser.signUp(name, network.node('uppsala').ready.url, network.networkUrl);
    const [ada, cleo] = [await signUp('ada'), await signUp('cleo')];
    const grant = ['user', 'create', '--admin', '--email', 'ada@example.org', '--password-stdin'];
    await runProgramToExit('galaxy-node', [...grant, '--data', network.folderOf('uppsala')], {
      input: `${getTestPassword('ada')}\n`,
    });
    const library = await send(ada, 'libraries', { name: 'Cohort' });
    const admit = async ({ script }: UpgradeTestUser) =>
      send(ada, `libraries/${library.id}/permissions`, {
        action: 'set_permissions',
        access_ids: [(await script.whoAmI()).id],
      });
    await admit(cleo);
    const source = await ada.script.paste((await send(ada, 'histories', {})).id, 'genotypes\n');
    await ada.script.waitForDataset(source.id);
    const original = await send(ada, `folders/${library.root_folder_id}/contents`, { from_hda_id: source.id });
    const history = await send(cleo, 'histories', {});
    const take = () => send(cleo, `histories/${history.id}/contents`, { source: 'library', content: original.id });
    const [copy, released] = [await take(), await take()];
    await command('uppsala', 'copy', 'release', released.id, '--force');
    expect(await command('uppsala', 'copy', 'list')).toMatchObject({ copies: [{ id: copy.id, state: 'managed' }] });
    const isReadable = async ({ id }: { id: string }) =>
      String((await cleo.script.fetch(`/api/datasets/${id}/display`)).body) === 'genotypes\n';

    await move(cleo, 'freiburg');
    await eventually('the older node is the home', async () => !(await isReadable(copy)));
    await send(cleo, `datasets/${copy.id}/permissions`, { action: 'remove_restrictions' }, 'PUT');
    expect(await cleo.script.api(`/api/datasets/${copy.id}`)).toMatchObject({
      state: 'error',
      misc_info: expect.stringContaining('0.5.0'),
    });
    expect([await isReadable(copy), await isReadable(released)]).toEqual([false, true]);
    const second = await send(cleo, `histories/${history.id}/contents`, { source: 'hda', content: copy.id });
    await cleo.script.waitForDataset((await cleo.script.paste(history.id, 'notes')).id);
    await allSafe();

    await stop('freiburg');
    await start('freiburg', 'new');
    await eventually('the copy opens', () => isReadable(copy));
    await eventually('its copy opens', () => isReadable(second));
    expect((await fetch(`${network.node('freiburg').ready.url}/api/datasets/${copy.id}/display`)).status).toBe(403);
    await admit(ada);
    await eventually('the copy closes', async () => !(await isReadable(copy)));
    expect(await isReadable(second)).toBe(false);
  },
);
