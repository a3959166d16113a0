/** What browsers and scripts get at a node that was revoked or drained. */
import { expect, it } from 'vitest';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { formatNodeStatus } from '../../../node/status/status-text.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';
import type { SimHttpServers } from '../../sim/web.js';
import { createSimApiClient, runLocalOnlyCommand } from '../../support/placement-scene.js';

const SETTLE_MS = 20_000;
const PATH = '/workflows/list?tag=a&b=1';

/** Returns a browser at the node's own address, which is signed in if `user` is given. */
async function openBrowser({ world, web }: SimScenarioDriver, at: NodeMachine, user?: SimUser) {
  const session = user && (await world.until(at.parts.accounts.openSession(user.account as string)));
  const cookie = session ? `galaxysession=${session.token}` : '';
  const send = (path: string, accept: string) =>
    (web as SimHttpServers).call('GET', path, { key: '', at, headers: { cookie, accept } });
  return {
    open: (path: string) => world.until(send(path, 'text/html')),
    poll: (path: string) => world.until(send(path, 'application/json')),
    listen: () => send('/api/events/stream', 'text/event-stream'),
  };
}

function describeWayOn(node: NodeMachine) {
  const network = node.parts.neighbours.now.networkUrl as string;
  return {
    link: (path: string) => `${network}/network/go?to=${encodeURIComponent(path)}`,
    error: (reason: string | undefined) => ({
      status: 410,
      body: {
        err_code: 410001,
        err_msg: expect.stringContaining(network),
        moved: { url: `${network}/network/go`, network, ...(reason && { reason }) },
      },
    }),
  };
}

it("a revoked node sends everybody but its local-only users to the network's address, also after a restart", () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const [ada, lena] = [await scene.user('ada', home), await scene.user('lena', home)];
      await runLocalOnlyCommand(scene, home, lena, true);
      const [asAda, asLena] = [await createSimApiClient(scene, ada), await createSimApiClient(scene, lena)];
      const asStranger = await createSimApiClient(scene, await scene.user('sam', scene.node('Freiburg')));
      const adas = getFirstHistoryId(ada);
      await asAda('PUT', `/api/histories/${adas}/publish`, home, {});
      const [adaBrowser, lenaBrowser] = [await openBrowser(scene, home, ada), await openBrowser(scene, home, lena)];
      const visitor = await openBrowser(scene, home);
      const wayOn = describeWayOn(home);
      const ended: string[] = [];
      for (const [name, browser] of Object.entries({ ada: adaBrowser, lena: lenaBrowser }))
        void Promise.allSettled([browser.listen()]).then(() => ended.push(name));
      await world.pass(10_000);
      expect(ended).toEqual([]);

      await scene.revoke(home);
      await world.pass(SETTLE_MS);
      expect(ended).toEqual(['ada']);
      for (const isRestarted of [false, true]) {
        if (isRestarted) await scene.restart(home).then(() => world.pass(SETTLE_MS));
        const revoked = wayOn.error('revoked');
        expect(await adaBrowser.poll('/api/whoami')).toMatchObject(revoked);
        expect(await adaBrowser.open(PATH)).toMatchObject({ status: 307, location: wayOn.link(PATH) });
        expect(await asAda('GET', '/api/histories', home)).toMatchObject(revoked);
        expect(await asStranger('GET', '/api/histories', home)).toMatchObject(revoked);
        expect(await visitor.poll('/api/node/status')).toMatchObject(revoked);
        for (const path of ['/', PATH, `/published/history?id=${adas}`]) {
          const page = await visitor.open(path);
          expect(page).toMatchObject({ status: 410, body: expect.stringContaining(`href="${wayOn.link(path)}"`) });
          expect(page.body).toMatch(/has been removed from its network.*Sign in as a local-only user/s);
        }
        const shared = '/u/ada/h/history-1-of-ada';
        expect(await visitor.open(shared)).toMatchObject({ status: 307, location: wayOn.link(shared) });

        // The simulated nodes have no web client, so a page that they serve says that.
        const served = { body: expect.stringContaining('web client') };
        expect(await lenaBrowser.open(PATH)).toMatchObject(served);
        for (const browser of [visitor, adaBrowser]) expect(await browser.open('/login/start')).toMatchObject(served);
        expect(await asLena('GET', '/api/histories', home)).toMatchObject({ status: 200 });
        expect(await lenaBrowser.poll('/api/node/status')).toMatchObject({ body: { node: { state: 'revoked' } } });
        const administered = await world.until(home.parts.accounts.administration.user(ada.account as string));
        expect(administered.record.username).toBe('ada');
        const status = (await world.until(home.command('status'))) as NodeStatusReport;
        expect(formatNodeStatus(status, []).join('\n')).toMatch(/^Uppsala .* is revoked.*new invitation/s);
      }
      scene.forget(lena);
      scene.lose(home);
    },
  }));

it("a drained node sends its former users to the network's address, while it still runs and after its next start", () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const ada = await scene.user('ada', home);
      const asAda = await createSimApiClient(scene, ada);
      const [browser, visitor] = [await openBrowser(scene, home, ada), await openBrowser(scene, home)];
      const wayOn = describeWayOn(home);
      const isDrained = async () =>
        ((await world.until(home.command('status'))) as NodeStatusReport).node.state === 'drained';

      await browser.poll('/api/whoami');
      void home.command('drain').catch(() => {});
      while (!(await isDrained())) await world.pass(200);
      expect(await browser.poll('/api/whoami')).toMatchObject(wayOn.error('drained'));
      expect(await browser.open(PATH)).toMatchObject({ status: 307, location: wayOn.link(PATH) });
      expect(await asAda('GET', '/api/histories', home)).toMatchObject(wayOn.error('drained'));
      const page = await visitor.open(PATH);
      expect(page).toMatchObject({ status: 410, body: expect.stringContaining(`href="${wayOn.link(PATH)}"`) });
      expect(page.body).not.toContain('local-only');
      const { drain } = (await world.until(home.command('status'))) as NodeStatusReport;
      expect(drain?.steps).toContainEqual({ name: 'freeze', say: 'making this node read-only', done: true });

      await scene.restart(home);
      await scene.until('the node has registered', () => home.parts.neighbours.now.facts()?.registered === true);
      expect(await browser.poll('/api/whoami')).toMatchObject(wayOn.error(undefined));
      expect(await browser.open(PATH)).toMatchObject({ status: 307, location: wayOn.link(PATH) });
      // As a member again, it passes its own institution's scripts on to their home.
      expect(await asAda('GET', '/api/histories', home)).toMatchObject({ status: 200 });
    },
  }));
