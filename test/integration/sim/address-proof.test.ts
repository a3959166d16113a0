/** Whether an address is proved stays with its account, whatever happens to the account's home. */
import { expect, it } from 'vitest';
import type { EmailAddressSource } from '../../../node/accounts/admission/policy.js';
import { buildInstitutionUrl } from '../../../protocol/wire/network-visit.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { SimHttpServers } from '../../sim/web.js';

it('only a proved address gets a share, also while its home is down, and after a crash and a drain', () => {
  const play = async (scene: SimScenarioDriver) => {
    const { world } = scene;
    const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
    const owner = (await scene.user('ada', other)).account as string;
    const signUp = async (username: string, source: EmailAddressSource) => {
      const form = { email: `${username}@example.org`, username, password: 'long enough' };
      return (await world.until(home.ask(({ accounts }) => accounts.signUp(form, undefined, source)))).account;
    };
    const recipients = [await signUp('bea', 'invitation'), await signUp('eve', 'participant')];
    const findObstacle = (account: string) =>
      other.ask(() => other.services.domain.shareGrants.findObstacle(owner, account, true));
    const listObstacles = () => world.until(Promise.all(recipients.map(findObstacle)));
    const onlyBea = [undefined, expect.stringContaining('not proved')];
    await world.pass(10_000);
    expect(await listObstacles()).toEqual(onlyBea);

    home.cutPower();
    expect((await listObstacles())[1]).toMatch(/not proved|cannot be checked/);
    await scene.restart(home);
    await world.pass(30_000);
    expect(await listObstacles()).toEqual(onlyBea);

    await scene.drain(home);
    await world.pass(30_000);
    expect(await listObstacles()).toEqual(onlyBea);
    // An open invitation of that node must not tell its bearer to wait.
    const link = buildInstitutionUrl('', home.key.peerId, '/user/invitation');
    expect((await world.until((scene.web as SimHttpServers).call('GET', link, { key: '' }))).status).toBe(404);
  };
  return runSimScenario({ nodes: 3, hasWeb: true, play });
});
