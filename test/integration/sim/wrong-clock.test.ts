/** Tests a node whose clock is briefly off by a year and is then corrected. */
import { expect, it } from 'vitest';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import { createTimedSimApiClient } from '../../support/scene-api.js';

const YEAR_MS = 365 * 86_400_000;
const play = (script: (scene: SimScenarioDriver) => Promise<void>) =>
  runSimScenario({ nodes: 3, hasWeb: true, play: script });
const msOf = (time: unknown) => Date.parse(`${time}Z`);

async function setUp(scene: SimScenarioDriver) {
  const { world } = scene;
  const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
  const anna = await scene.user('anna', home);
  const api = await createTimedSimApiClient(scene, anna);
  const began = other.parts.clock.now();
  const expectRecent = (time: unknown) => {
    expect(msOf(time)).toBeGreaterThan(began - 60_000);
    expect(msOf(time)).toBeLessThan(other.parts.clock.now() + 1000);
  };
  return { world, home, other, anna, api, expectRecent };
}

it.each(['runs', 'is stopped'])('no timestamp stays in the future if the clock is corrected while the node %s', (how) =>
  play(async (scene) => {
    const { world, home, other, anna, api, expectRecent } = await setUp(scene);
    const poll = async (since: unknown) =>
      (await api(home, 'GET', `/history/current_history_json?since=${since}`)).body;
    home.calendar.offsetMs = YEAR_MS;
    await world.pass(5000);
    const created = (await api(home, 'POST', '/api/histories', { name: 'early' })).body;
    const path = `/api/histories/${created.id}`;
    expect(msOf(created.update_time)).toBeGreaterThan(other.parts.clock.now() + YEAR_MS / 2);
    if (how === 'is stopped') home.kill();
    home.calendar.offsetMs = 0;
    if (how === 'is stopped') await scene.restart(home);
    await world.pass(60_000);

    const shown = (await api(home, 'GET', path)).body;
    expectRecent(shown.update_time);
    expectRecent(shown.create_time);
    const polled = await poll(created.update_time);
    expectRecent(polled.update_time);
    expect(await poll(polled.update_time)).toBeNull();
    expectRecent(
      (await api(home, 'PUT', `/api/histories/${getFirstHistoryId(anna)}`, { annotation: 'a' })).body.update_time,
    );
    await scene.restart(home);
    await world.pass(10_000);
    expect((await api(home, 'GET', path)).body.update_time).toBe(shown.update_time);

    await scene.rehome(anna, other);
    const renamed = (await api(other, 'PUT', path, { name: 'later' })).body;
    expect(renamed.name).toBe('later');
    expectRecent(renamed.update_time);
    expect(String((await api(other, 'POST', '/api/histories', {})).body.id) > String(created.id)).toBe(true);
  }),
);

it('a slow clock does not move changes into the past', () =>
  play(async (scene) => {
    const { world, home, anna, api, expectRecent } = await setUp(scene);
    const untouched = (await api(home, 'POST', '/api/histories', {})).body;
    const path = `/api/histories/${getFirstHistoryId(anna)}`;
    home.calendar.offsetMs = -YEAR_MS;
    await api(home, 'PUT', path, { annotation: 'a' });
    await api(home, 'GET', '/api/histories');
    home.calendar.offsetMs = 0;
    await world.pass(60_000);
    expectRecent((await api(home, 'GET', path)).body.update_time);
    expect((await api(home, 'GET', `/api/histories/${untouched.id}`)).body.update_time).toBe(untouched.update_time);
  }));

it.each([YEAR_MS, -YEAR_MS])(
  'signing out with a clock off by %d ms invalidates existing sessions but not later ones',
  (offsetMs) =>
    play(async (scene) => {
      const { world, home, anna } = await setUp(scene);
      const { accounts } = home.parts;
      const { account = '' } = anna;
      for (const wrongBy of [offsetMs, 0]) {
        const { token } = await world.until(accounts.openSession(account));
        expect(await world.until(accounts.sessionOf(token))).toBeDefined();
        home.calendar.offsetMs = wrongBy;
        await world.until(accounts.signOutEverywhere(account));
        home.calendar.offsetMs = 0;
        expect(await world.until(accounts.sessionOf(token))).toBeUndefined();
      }
    }),
);

it('the last saved revision is current, although a node that started with a fast clock generates higher ids', () =>
  play(async (scene) => {
    const { world, home, other, anna, api } = await setUp(scene);
    home.kill();
    home.calendar.offsetMs = YEAR_MS;
    await scene.restart(home);
    home.kill();
    home.calendar.offsetMs = 0;
    await scene.restart(home);
    await world.pass(60_000);
    const page = { title: 'notes', slug: 'notes', content: 'old', content_format: 'markdown' };
    const path = `/api/pages/${(await api(home, 'POST', '/api/pages', page)).body.id}`;
    await scene.rehome(anna, other);
    await api(other, 'PUT', path, { ...page, content: 'new' });
    expect((await api(other, 'GET', path)).body.content).toBe('new');
  }));
