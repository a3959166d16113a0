/**
 * Opens datasets in random ways and withdraws them at random. Ten seconds after each withdrawal, no route at any node may
 * give the content to another user or a visitor. `GALAXY_TEST_SEED` selects other choices.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { FastifyInstance } from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import type { SimHttpServers } from '../../sim/web.js';
import { buildRouteSteps, selectRelevantRoutes } from '../../support/privacy/route-walk.js';

const PROMISED_MS = 10_000;

type Client = Awaited<ReturnType<typeof signUp>>;
type Ids = Record<'history' | 'dataset' | 'job', string>;

interface Case {
  owner: Client;
  admin: Client;
  readers: Client[];
  ids: Ids;
  secret: string;
  role?: string;
}

const OPENINGS = {
  publish: ({ owner, ids }: Case) => owner.ok('PUT', `histories/${ids.history}/publish`),
  share: ({ owner, ids, readers }: Case) =>
    owner.ok('PUT', `histories/${ids.history}/share_with_users`, { user_ids: readers.map(({ user }) => user.email) }),
  async role(one: Case) {
    const { owner, admin, ids, readers, secret } = one;
    const user_ids = [owner, ...readers].map(({ account }) => account);
    one.role = (await admin.ok('POST', 'roles', { name: `role ${ids.dataset}`, description: '', user_ids })).id;
    await owner.ok('PUT', `histories/${ids.history}/publish`);
    await owner.ok('PUT', `datasets/${ids.dataset}/permissions`, { access: [one.role], manage: [owner.account] });
    expect(await owner.read(`/api/datasets/${ids.dataset}/display`)).toContain(secret);
  },
};
type Opening = keyof typeof OPENINGS;

const ANY = Object.keys(OPENINGS) as Opening[];
const WITHDRAWALS: Record<string, { after: Opening[]; run(one: Case): Promise<unknown> }> = {
  'deletes the dataset': {
    after: ANY,
    run: ({ owner, ids }) => owner.ok('PUT', `histories/${ids.history}/contents/${ids.dataset}`, { deleted: true }),
  },
  'deletes the history': { after: ANY, run: ({ owner, ids }) => owner.ok('DELETE', `histories/${ids.history}`) },
  'deletes her account': { after: ANY, run: ({ owner }) => owner.ok('DELETE', `users/${owner.account}`) },
  unshares: {
    after: ['share'],
    run: ({ owner, ids }) => owner.ok('PUT', `histories/${ids.history}/share_with_users`, { user_ids: [] }),
  },
  unpublishes: { after: ['publish'], run: ({ owner, ids }) => owner.ok('PUT', `histories/${ids.history}/unpublish`) },
  'loses her readers their role': { after: ['role'], run: ({ admin, role }) => admin.ok('DELETE', `roles/${role}`) },
};

async function signUp(scene: SimScenarioDriver, at: NodeMachine, name: string) {
  const { world } = scene;
  const user = await scene.user(name, at);
  const key = await world.until(user.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
  const call = (method: string, path: string, body?: object) =>
    world.until((scene.web as SimHttpServers).call(method, path, { key, at, ...(body && { body }) }));
  const ok = async (method: string, path: string, body?: object) => {
    const response = await call(method, `/api/${path}`, body);
    expect(response.status, `${method} ${path}: ${JSON.stringify(response.body)}`).toBe(200);
    return response.body as { id: string; creating_job: string };
  };
  const read = async (path: string) => JSON.stringify((await call('GET', path)).body);
  return { name, at, user, account: user.account as string, call, ok, read };
}

/** Collects the GET routes of the servers that start during the test. */
function watchRoutes(): Set<string> {
  const routes = new Set<string>();
  const watch = (message: unknown) =>
    void (message as { fastify: FastifyInstance }).fastify.addHook('onRoute', ({ method, url }) => {
      if ([method].flat().includes('GET')) routes.add(`GET ${url}`);
    });
  subscribe('fastify.initialization', watch);
  onTestFinished(() => void unsubscribe('fastify.initialization', watch));
  return routes;
}

function listPaths(routes: ReadonlySet<string>, ids: Ids): string[] {
  const walked = selectRelevantRoutes([...routes]).flatMap(buildRouteSteps);
  const lists = [
    '/api/histories/@history/contents?v=dev&details=all&view=detailed',
    '/api/datasets?history_id=@history',
  ];
  const paths = [
    ...walked.map(({ path }) => path),
    ...lists,
    '/api/datasets/@dataset?data_type=raw_data&provider=line',
  ];
  return paths
    .filter((path) => /@(history|dataset|job)/.test(path))
    .map((path) =>
      path.replace('$historyOpen', ids.history).replace(/@(history|dataset|job)/g, (_, kind: keyof Ids) => ids[kind]),
    )
    .filter((path) => !/[@$]/.test(path));
}

it('whatever is withdrawn is closed at every node ten seconds later', () => {
  const routes = watchRoutes();
  const chance = new SimRandom(`withdrawals ${process.env.GALAXY_TEST_SEED ?? 1}`);
  const play = async (scene: SimScenarioDriver) => {
    const { world } = scene;
    const [readers, admins] = [[], []] as [Client[], Client[]];
    for (const node of world.nodes) {
      readers.push(await signUp(scene, node, `reader-${readers.length}`));
      admins.push(await signUp(scene, node, `admin-${admins.length}`));
      await world.until(node.command('user-promote', { login: admins.at(-1)?.name, admin: true }));
    }
    const visitors = world.nodes.map((at) => ({
      name: `a visitor at ${at.name}`,
      read: async (path: string) => (await world.until((scene.web as SimHttpServers).browser(at)('GET', path))).text,
    }));
    const findReads = async (who: readonly Pick<Client, 'name' | 'read'>[], { ids, secret }: Case) => {
      const found: string[] = [];
      for (const { name, read } of who)
        for (const path of listPaths(routes, ids))
          if ((await read(path)).includes(secret)) found.push(`${name}: ${path}`);
      return found;
    };
    const order = Object.entries(WITHDRAWALS).flatMap((one) =>
      [one, one].map((entry) => ({ entry, rank: chance.float() })),
    );
    for (const [index, { entry }] of order.sort((a, b) => a.rank - b.rank).entries()) {
      const [what, { after, run }] = entry;
      const [admin, opening] = [chance.pick(admins) as Client, chance.pick(after) as Opening];
      const owner = await signUp(scene, admin.at, `owner-${index}`);
      const secret = `patient${index}x`;
      const dataset = await scene.dataset(owner.user, `${secret}\n`);
      const [history = ''] = owner.user.memory.histories.keys();
      const job = (await owner.ok('GET', `datasets/${dataset}`)).creating_job;
      const one: Case = { owner, admin, readers, secret, ids: { history, dataset, job } };
      scene.forget(owner.user);
      owner.user.giveUp();
      await OPENINGS[opening](one);
      await world.pass(PROMISED_MS);
      // Each node has then cached what it needs to serve the content.
      for (const reader of readers) expect((await findReads([reader], one)).length, opening).toBeGreaterThan(2);
      const keeper = chance.pick(readers) as Client;
      const copy = { source: 'hda', content: dataset };
      const [own = ''] = keeper.user.memory.histories.keys();
      const kept = await keeper.ok('POST', `histories/${own}/contents`, copy);

      await run(one);
      await world.pass(PROMISED_MS);
      const story = `the owner ${what} after "${opening}"`;
      expect(await findReads([...readers, ...visitors], one), story).toEqual([]);
      for (const { user, call } of readers) {
        const target = [...user.memory.histories.keys()][0];
        expect((await call('POST', `/api/histories/${target}/contents`, copy)).status, story).not.toBe(200);
      }
      expect(await keeper.read(`/api/datasets/${kept.id}/display`), story).toContain(secret);
    }
  };
  return runSimScenario({ nodes: 3, hasWeb: true, play });
});
