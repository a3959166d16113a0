/** Tests that a proxy's user needs a recent sign-in, wherever the account's home is. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { SimHttpServers } from '../../sim/web.js';
import { scratchFolder } from '../../support/processes.js';

const LAPSE_MS = 120_000;

it("pauses the keys and sessions of a proxy's user until the next sign-in, or until the proxy's node is gone", () => {
  const { path, remove } = scratchFolder();
  onTestFinished(remove);
  const secretFile = join(path, 'secret');
  writeFileSync(secretFile, 'a secret of the proxy', { mode: 0o600 });
  const proxy = { secretFile, header: 'Remote-User', lapseDays: LAPSE_MS / 86_400_000 };
  return runSimScenario({
    ...{ nodes: 3, hasWeb: true },
    setups: { Uppsala: { options: { 'accounts.proxySignIn': proxy, allowRegistration: false } } },
    async play(scene) {
      const { world } = scene;
      const [uppsala, freiburg, web] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.web as SimHttpServers];
      const signIn = () =>
        world.until(uppsala.ask(async () => uppsala.services.domain.proxySignIn?.signIn('ada@uni.example')));
      const { account = '' } = (await signIn()) ?? {};
      const key = await world.until(uppsala.ask(({ accounts }) => accounts.keys.create(account)));
      await world.until(world.coordinator.running.rehome({ login: 'ada' }, freiburg.key.peerId));
      await scene.until('the account has moved', () => freiburg.parts.homes.status(account).at === 'here');
      const { token } = await world.until(freiburg.ask(({ accounts }) => accounts.openSession(account)));
      const browser = web.browser(freiburg, new Map([['galaxysession', token]]));
      const callAll = async () => [
        (await world.until(web.call('GET', '/api/histories', { key }))).status,
        (await world.until(browser('GET', '/api/histories'))).status,
      ];
      expect(await callAll()).toEqual([200, 200]);
      await world.pass(LAPSE_MS);
      expect(await callAll()).toEqual([401, 401]);
      const headers = { cookie: `galaxysession=${token}`, accept: 'text/html', 'sec-fetch-mode': 'navigate' };
      const page = await world.until(web.call('GET', '/courses', { key: '', at: freiburg, headers }));
      expect(page.body).toContain(`href="http://${uppsala.address}:8080/proxy_sign_in?to=%2Fcourses"`);
      await signIn();
      expect(await callAll()).toEqual([200, 200]);
      await expect(scene.drain(uppsala)).rejects.toThrow('sign-in (1). These users sign in through this institution');
      await scene.drain(uppsala, undefined, ['sign-in']);
      await world.pass(LAPSE_MS);
      expect(await callAll()).toEqual([200, 200]);
    },
  });
});
