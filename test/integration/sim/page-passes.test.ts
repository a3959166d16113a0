/** What a page pass allows at the user's next home, and what moves with a user who is not active. */
import { expect, it } from 'vitest';
import { signToken } from '../../../protocol/trust/signed.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

const SETTLE_MS = 20_000;
const ORIGIN = 'https://uppsala.example';
const play = (script: (scene: SimScenarioDriver) => Promise<void>) =>
  runSimScenario({ nodes: 3, hasWeb: true, play: script });

/** Signs a user in at Uppsala. `send` goes to the network's address unless a node is given. */
async function openPage(scene: SimScenarioDriver) {
  const { world } = scene;
  const home = scene.node('Uppsala');
  const ada = await scene.user('ada', home);
  const { token } = await world.until(home.parts.accounts.openSession(ada.account as string));
  const send = (method: string, path: string, headers: Record<string, string>, at?: NodeMachine) =>
    world.until((scene.web as SimHttpServers).call(method, path, { key: '', at, headers }));
  const session = { cookie: `galaxysession=${token}`, host: new URL(ORIGIN).host, origin: ORIGIN };
  const askForPass = async (headers: Record<string, string>, at?: NodeMachine) =>
    ((await send('POST', '/api/node/page-pass', headers, at)).body as { pass: string }).pass;
  const withPass = (pass: string, origin = ORIGIN) => ({ 'x-galaxy-pass': pass, origin });
  const whoIs = async (headers: Record<string, string>) =>
    ((await send('GET', '/api/whoami', headers)).body as { id: string } | null)?.id;
  return { home, ada, session, send, askForPass, withPass, whoIs };
}

it("a pass works at the next home, only from its page, for no key, and until the user's sessions are revoked", () =>
  play(async (scene) => {
    const { home, ada, session, send, askForPass, withPass, whoIs } = await openPage(scene);
    expect(await askForPass({ ...session, origin: 'https://other.example' }, home)).toBeUndefined();
    const first = await askForPass(session, home);
    const next = scene.node('Freiburg');
    await scene.rehome(ada, next);
    const pass = await askForPass(withPass(first), next);
    expect([await whoIs(withPass(first)), await whoIs(withPass(pass))]).toEqual([ada.account, ada.account]);
    expect(await whoIs(withPass(pass, 'https://other.example'))).toBeUndefined();
    expect(await whoIs({ cookie: `galaxysession=${pass}` })).toBeUndefined();
    for (const method of ['GET', 'POST'])
      expect(await send(method, `/api/users/${ada.account}/api_key`, withPass(pass))).toMatchObject({ status: 403 });

    await scene.world.until(next.parts.accounts.signOutEverywhere(ada.account as string));
    expect(await whoIs(withPass(pass))).toBeUndefined();
  }));

it('a pass reads its user, but changes no setting of the account', () =>
  play(async (scene) => {
    const { home, ada, session, send, askForPass, withPass } = await openPage(scene);
    const headers = withPass(await askForPass(session, home));
    const user = `/api/users/${ada.account}`;
    expect(await send('GET', user, headers)).toMatchObject({ status: 200 });
    const rejected = { status: 403, body: { err_msg: expect.stringContaining('change your settings') } };
    for (const [method, path] of [
      ['PUT', `${user}/information/inputs`],
      ['PUT', `${user}/placement`],
      ['DELETE', `${user}/api_key`],
      ['DELETE', user],
      ['POST', '/api/file_source_instances'],
    ] as const)
      expect(await send(method, path, headers), path).toMatchObject(rejected);
  }));

it("a revoked node's page keeps the coordinator's pass until it expires, but not one that the node has signed", () =>
  play(async (scene) => {
    const { world } = scene;
    const { home, ada, session, askForPass, withPass, whoIs } = await openPage(scene);
    const pass = await askForPass(session, home);
    const claims = home.parts.accounts.sessions.openPass(pass);
    const own = home.parts.accounts.sessions.signPass(claims as NonNullable<typeof claims>);
    await scene.rehome(ada, scene.node('Freiburg'));
    expect(await whoIs(withPass(own))).toBe(ada.account);

    await scene.revoke(home);
    await world.pass(SETTLE_MS);
    expect([await whoIs(withPass(pass)), await whoIs(withPass(own))]).toEqual([ada.account, undefined]);
    expect(await askForPass(withPass(pass))).toBeNull();
    scene.lose(home);
  }));

it("revoking the user's sessions ends the pass and the cookie that a former home's future cutoff has yielded", () =>
  play(async (scene) => {
    const { world } = scene;
    const { home, ada, askForPass, withPass, whoIs } = await openPage(scene);
    const { sessions } = home.parts.accounts;
    const { session } = sessions.issue(ada.account as string, undefined, undefined, Number.MAX_SAFE_INTEGER);
    const earlierMs = sessions.lifeMs / 2;
    const due = { ...session, issuedAt: session.issuedAt - earlierMs, expiresAt: session.expiresAt - earlierMs };
    const token = signToken(home.key, 'session', due);
    const next = scene.node('Freiburg');
    await scene.rehome(ada, next);
    const pass = await askForPass(
      { cookie: `galaxysession=${token}`, host: new URL(ORIGIN).host, origin: ORIGIN },
      next,
    );
    const cookies = new Map([['galaxysession', token]]);
    await world.until((scene.web as SimHttpServers).browser(next, cookies)('GET', '/api/whoami'));
    const renewed = { cookie: `galaxysession=${cookies.get('galaxysession')}` };
    expect([await whoIs(withPass(pass)), await whoIs(renewed)]).toEqual([ada.account, ada.account]);

    await world.until(next.parts.accounts.signOutEverywhere(ada.account as string));
    expect([await whoIs(withPass(pass)), await whoIs(renewed)]).toEqual([undefined, undefined]);
  }));

it('`away` moves a user whose only activity is a paused upload', () =>
  play(async (scene) => {
    const { world } = scene;
    const home = scene.node('Uppsala');
    const ada = await scene.user('ada', home);
    await scene.send(ada);
    await world.pass(120_000);
    world.onEnd = () => {};
    await world.until(home.terminate());
    expect(scene.homeOf(ada)?.name).toMatch(/Freiburg|Melbourne/);
    // The final checks make a dataset of the upload at the new home.
    await world.until(home.start());
  }));
