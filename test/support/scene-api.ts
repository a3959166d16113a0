/** An HTTP client for simulator scenarios that set `hasWeb`. */
import type { SimScenarioDriver } from '../sim/mutations/scenario.js';
import type { NodeMachine } from '../sim/node-machine.js';
import type { SimUser } from '../sim/user.js';

/** Returns a function that sends a request with the user's API key. `tookMs` is in simulated time. */
export async function createTimedSimApiClient({ world, web }: SimScenarioDriver, user: SimUser) {
  if (web === undefined) throw new Error('this script needs hasWeb');
  const key = await world.until(
    user.ask('creates an API key', ({ accounts }, account) => accounts.keys.create(account)),
  );
  await world.pass(1000);
  return async (at: NodeMachine | undefined, method: string, path: string, body?: object) => {
    const since = world.time.now;
    const response = await world.until(web.call(method, path, { key, body, at }));
    return { ...response, body: response.body as Record<string, unknown>, tookMs: world.time.now - since };
  };
}
