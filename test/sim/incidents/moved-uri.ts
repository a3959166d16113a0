/** A user stores the URI of a file source, and uses it after her home has crashed or was drained. */
import type { NodeMachine } from '../node-machine.js';
import { STORED_URI_USES } from '../same-id-sources.js';
import type { Incident } from './incident.js';

const TRANSFER_MS = 8000;
const FAILOVER_MS = 15_000;

export const useUriElsewhere: Incident = async (scene) => {
  const { world, chance, sources } = scene;
  const home = chance.pick(world.nodes) as NodeMachine;
  const user = await scene.signUp(home);
  if (user === undefined) return;
  await scene.setLocalOnly(user, chance.is(0.25));
  const stored = await scene.attempt(sources.store(user));
  if (stored === undefined) return;
  await world.pass(TRANSFER_MS);
  const isDrained = chance.is(0.5);
  if (isDrained) await scene.drain(home);
  else home.kill();
  await world.pass(FAILOVER_MS);
  await scene.attempt(user.comeBack());
  for (const how of scene.homeOf(user) ? STORED_URI_USES : []) await scene.attempt(sources.use(user, stored, how));
  await world.pass(TRANSFER_MS);
  if (!isDrained) await world.until(home.start());
  await world.pass(TRANSFER_MS);
  await scene.attempt(sources.act(user));
};
