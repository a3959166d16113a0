/** Tests that shared data is withheld from a reader whose request passes through a proxy that the owner forbids. */
import { afterEach, expect, it } from 'vitest';
import type { ApiRouteModuleInstaller } from '../../../../node/api/http/route-file.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

it('withholds a published history and its export', async () => {
  let forbiddingOwner: string | undefined;
  const markProxy: ApiRouteModuleInstaller = (app) =>
    app.addHook('onRequest', async ({ caller }) => {
      caller.hasForbiddenProxy = (owner) => owner === forbiddingOwner;
    });
  const api = await openTestApi({}, undefined, undefined, [], { routes: [markProxy] });
  const [anna, bert] = [await api.user('anna'), await api.user('bert')];
  const history = `/api/histories/${(await anna.post('/api/histories', { name: 'shared' })).body.id}`;
  await anna.put(`${history}/publish`);
  const readBoth = async () => [(await bert.get(history)).status, (await bert.get(`${history}/exports/latest`)).status];
  expect(await readBoth()).toEqual([200, 200]);

  forbiddingOwner = anna.account;
  expect(await readBoth()).toEqual([403, 404]);
});
