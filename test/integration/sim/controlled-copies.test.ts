/** Tests that a copy from a restricted library stays under its managers' control, wherever its holder is hosted. */
import { expect, it } from 'vitest';
import {
  getFirstHistoryId,
  runSimScenario,
  type SimScenario,
  type SimScenarioDriver,
} from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

const SIBLINGS = { Lyon: { institution: 'Uppsala' }, Delft: { institution: 'Uppsala' } };

const play = (script: SimScenario['play'], setups: SimScenario['setups'] = {}) =>
  runSimScenario({ nodes: 5, hasWeb: true, setups, play: script });

async function signUp(scene: SimScenarioDriver, name: string, node: NodeMachine) {
  const user = await scene.user(name, node);
  const id = user.account as string;
  const key = await scene.world.until(node.ask(({ accounts }) => accounts.keys.create(id)));
  // The network's address does not serve a local-only user.
  const call = async (
    method: string,
    path: string,
    body?: object,
    at = user.isLocalOnly ? scene.homeOf(user) : undefined,
  ) =>
    (await scene.world.until(
      (scene.web as SimHttpServers).call(method, `/api/${path}`, { key, ...(body && { body }), ...(at && { at }) }),
    )) as { status: number; body: { id: string; root_folder_id: string } };
  return { user, id, call };
}

/** Ben curates a library at Uppsala that requires a role. Ada has the role, and has taken a copy. */
async function openCohort(scene: SimScenarioDriver, holderAt: string) {
  const { world } = scene;
  const uppsala = scene.node('Uppsala');
  const [ada, ben] = [await signUp(scene, 'ada', scene.node(holderAt)), await signUp(scene, 'ben', uppsala)];
  const role = await world.until(
    uppsala.ask(async ({ accounts }) => {
      await accounts.grantAdmin(ben.id);
      return accounts.roles.create({ name: 'cohort', description: '', type: 'admin', users: [ada.id] });
    }),
  );
  const library = (await ben.call('POST', 'libraries', { name: 'Cohort' })).body;
  const admit = async (roles: string[], by = ben) => {
    const body = { action: 'set_permissions', 'access_ids[]': roles };
    expect(await by.call('POST', `libraries/${library.id}/permissions`, body)).toMatchObject({ status: 200 });
    await world.pass(10_000);
  };
  const source = { from_hda_id: await scene.dataset(ben.user, 'genotypes\n') };
  const original = (await ben.call('POST', `folders/${library.root_folder_id}/contents`, source)).body.id;
  await admit([role.id]);
  const contents = `histories/${getFirstHistoryId(ada.user)}/contents`;
  const copy = (await ada.call('POST', contents, { source: 'library', content: original })).body.id;
  const read = async (at?: NodeMachine) =>
    (await ada.call('GET', `datasets/${copy}/get_content_as_text`, undefined, at)).status;
  const lift = async () =>
    (await ada.call('PUT', `datasets/${copy}/permissions`, { action: 'remove_restrictions' })).status;
  const setMembers = async (users: string[], node = uppsala) => {
    await world.until(node.ask(({ accounts }) => accounts.refreshRights(undefined)));
    await world.until(node.ask(({ accounts }) => accounts.roles.change(role.id, { users })));
    await world.pass(10_000);
  };
  expect([await read(), await lift()]).toEqual([200, 403]);
  await world.pass(10_000);
  return { uppsala, ada, ben, role, copy, contents, admit, read, lift, setMembers };
}

it.each(['Lyon', 'Freiburg'])('a user of %s loses a copy with the role, after a drain', (name) =>
  play(async (scene) => {
    const { ada, copy, read, lift, setMembers } = await openCohort(scene, name);
    await scene.drain(scene.node(name));
    await scene.world.until(ada.user.comeBack());
    if (scene.homeOf(ada.user)?.name !== 'Porto') await scene.rehome(ada.user, scene.node('Porto'));
    expect([await read(), await lift()]).toEqual([200, 403]);
    const { output } = await scene.run(ada.user, 'cat1', copy);
    await scene.keepResult(ada.user, output);
    await setMembers([], scene.node('Delft'));
    expect(await read()).toBe(403);
    await expect(scene.run(ada.user, 'cat1', copy)).rejects.toMatchObject({ code: 'copies/closed' });
    await setMembers([ada.id], scene.node('Delft'));
    expect(await read()).toBe(200);
  }, SIBLINGS),
);

it("a copy follows the library's roles after its curator is erased, until that institution releases it", () =>
  play(async (scene) => {
    const { world } = scene;
    const { uppsala, ben, copy, admit, read, lift } = await openCohort(scene, 'Freiburg');
    const heir = await signUp(scene, 'cleo', uppsala);
    scene.forget(ben.user);
    await world.until(uppsala.command('user-erase', { login: 'ben', yes: true, librariesTo: 'cleo' }));
    await world.pass(40_000);
    expect([await read(), await lift()]).toEqual([200, 403]);
    await admit([heir.id], heir);
    expect(await read()).toBe(403);

    const release = (node: NodeMachine, force = false) =>
      world.until(node.command('copy-release', { id: copy, force }));
    await expect(release(scene.node('Freiburg'), true)).rejects.toMatchObject({ code: 'copies/other-institution' });
    await expect(release(uppsala)).rejects.toMatchObject({ code: 'copies/has-managers' });
    scene.forget(heir.user);
    await world.until(uppsala.ask(({ accounts }) => accounts.setDeleted(heir.id, true)));
    expect(await world.until(uppsala.command('copy-list'))).toMatchObject({
      copies: [{ id: copy, state: 'orphaned' }],
    });
    expect(await release(uppsala)).toEqual({ released: 1 });
    expect([await read(), await lift()]).toEqual([200, 200]);
  }));

it.each([
  ['ada', 'Lyon'],
  ['ben', 'Freiburg'],
])('the role decides when %s is local-only and the holder is of %s', (login, holderAt) =>
  play(async (scene) => {
    const { uppsala, ada, ben, read, lift, setMembers } = await openCohort(scene, holderAt);
    const home = login === 'ada' ? scene.node(holderAt) : uppsala;
    await scene.world.until(home.command('user-local-only', { login, localOnly: true }));
    (login === 'ada' ? ada : ben).user.isLocalOnly = true;
    await scene.world.pass(60_000);
    await scene.drain(home);
    await scene.world.until(ada.user.comeBack());
    expect([await read(), await lift()]).toEqual([200, 403]);
    await setMembers([], scene.node('Delft'));
    expect(await read()).toBe(403);
    // The final checks read every dataset.
    await setMembers([ada.id], scene.node('Delft'));
  }, SIBLINGS),
);

it.each(['for an hour', 'since its start'])('a home that could not fetch the roles %s responds with 503', (when) =>
  play(async (scene) => {
    const { ada, contents, read } = await openCohort(scene, 'Freiburg');
    const home = scene.node('Freiburg');
    const others = [scene.world.coordinator, ...scene.world.nodes.filter((node) => node !== home)];
    for (const machine of others) machine.kill();
    expect(await read(home)).toBe(200);
    await (when === 'for an hour' ? scene.world.pass(61 * 60_000) : scene.restart(home));
    expect(await read(home)).toBe(503);
    const listed = await ada.call('GET', `${contents}?details=all`, undefined, home);
    expect([listed.status, JSON.stringify(listed.body).includes('genotypes')]).toEqual([200, false]);
    expect((await ada.call('POST', 'histories', { history_id: getFirstHistoryId(ada.user) }, home)).status).toBe(503);
    for (const machine of others) await scene.restart(machine);
    await scene.world.pass(60_000);
    expect(await read()).toBe(200);
  }),
);
