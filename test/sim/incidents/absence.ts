/** A node returns after weeks or months, with old leases and an old member list. */
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import { InvariantViolation } from '../checks.js';
import type { NodeMachine } from '../node-machine.js';
import { createFileOwner, type Incident } from './incident.js';

/** The others renew their credentials in between. After both periods, all that the absent node knows have expired. */
const MONTHS_DAYS = [80, 70];
const WEEKS_DAYS = [20];
const SETTLE_MS = 15_000;

export function returnLate({ hasExpired }: { hasExpired: boolean }): Incident {
  return async (scene) => {
    const { world, chance, web } = scene;
    const home = chance.pick(world.nodes) as NodeMachine;
    const local = await createFileOwner(scene, home, true);
    const file = await createFileOwner(scene, home, false);
    if (file === undefined) return;
    const { user } = file;
    const history = `/api/histories/${file.history}`;
    await scene.attempt(user.call('PUT', `${history}/publish`, {}));
    await world.pass(3000);
    home.kill();
    await world.pass(SETTLE_MS);
    await scene.attempt(user.comeBack());
    const sibling = world.nodes.find((one) => one !== home && one.institution === home.institution);
    if (sibling !== undefined && chance.is(0.7)) await scene.erase(user, sibling);
    else await scene.attempt(user.call('PUT', `${history}/unpublish`, {}));
    for (const days of hasExpired ? MONTHS_DAYS : WEEKS_DAYS) {
      await scene.passOff(days * DAY_MS, home);
      await world.pass(SETTLE_MS);
    }

    const reconnect = !hasExpired || chance.is(0.5) ? world.cutOff(home) : undefined;
    await world.until(home.start());
    await world.pass(SETTLE_MS);
    const broken = (what: string) =>
      new InvariantViolation('old knowledge proves nothing', `${home.name} ${what}`, [home.name]);
    if ((await world.until(web.browser(home)('GET', history))).status === 200)
      throw broken('shows a visitor a history that may have been withdrawn');
    if (hasExpired && (await world.until(user.callAt(home, 'GET', '/api/histories'))).status === 200)
      throw broken(`honours the key of ${user.name}`);
    if (local?.user.isLocalOnly && (await world.until(local.user.callAt(home, 'GET', '/api/histories'))).status !== 200)
      throw new InvariantViolation('everybody is served', `${home.name} rejects a local-only user`, [home.name]);

    reconnect?.();
    if (hasExpired) await world.until(world.joinAgain(home));
    await world.pass(2 * SETTLE_MS);
  };
}
