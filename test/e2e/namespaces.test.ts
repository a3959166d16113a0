/**
 * Network partitions and NAT, with each process in its own network namespace. Acknowledged writes survive, users stay
 * served, and writes from both sides of a partition are merged.
 */
import type { Agent } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DemoNetwork, type RunningDemoNode } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { NamespaceNetwork } from '../support/machines/machines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const skipReason = NamespaceNetwork.whyNot();

describe.skipIf(skipReason !== undefined)(
  `nodes in separate network namespaces${skipReason === undefined ? '' : ` (${skipReason})`}`,
  () => {
    const scratch = scratchFolder('galaxy-machines-');
    let machines: NamespaceNetwork;
    let network: DemoNetwork;
    /** HTTP agents that connect from the client's namespace and from each node's, by name. */
    const agents = new Map<string, Agent>();
    let ada: User;

    /** An API user of the network's address, with a record of the writes that were acknowledged. */
    class User {
      readonly histories = new Map<string, string>();
      readonly texts = new Map<string, string>();

      constructor(readonly api: SimulatedUser) {}

      /** Returns the same user, connected directly to the given node. */
      at(id: string): User {
        const there = new User(new SimulatedUser(network.node(id).ready.url, { agent: agents.get(id) as Agent }));
        there.api.apiKey = this.api.apiKey;
        return Object.assign(there, { histories: this.histories, texts: this.texts });
      }

      async makeHistory(name: string): Promise<string> {
        const { id } = await this.api.api<{ id: string }>('/api/histories', { method: 'POST', json: { name } });
        this.histories.set(id, name);
        return id;
      }

      async makeDataset(history: string, text: string): Promise<void> {
        const { id } = await this.api.paste(history, text, { ext: 'txt' });
        expect((await this.api.waitForDataset(id)).state).toBe('ok');
        this.texts.set(id, text);
      }

      async home(): Promise<[id: string, node: RunningDemoNode]> {
        const { status, headers } = await this.api.fetch('/api/users/current');
        expect(status).toBe(200);
        const found = [...network.nodes].find(([, { ready }]) =>
          String(headers['x-galaxy-node']).includes(ready.peerId),
        );
        if (found === undefined) throw new Error(`served by ${headers['x-galaxy-node']}`);
        return found;
      }

      /** Expects every write that any node acknowledged to be readable through the network's address. */
      async expectAll(): Promise<void> {
        await eventually('every history is there', async () => {
          const found = await this.api.api<{ id: string; name: string }[]>('/api/histories?limit=1000');
          const names = new Map(found.map(({ id, name }) => [id, name]));
          const missing = [...this.histories].filter(([id, name]) => names.get(id) !== name);
          if (missing.length > 0) throw new Error(`missing: ${missing.map(([, name]) => name).join(', ')}`);
          return true;
        });
        for (const [id, text] of this.texts) {
          const { status, body } = await this.api.fetch(`/api/datasets/${id}/display?to_ext=txt`);
          expect([status, body.toString()]).toEqual([200, text]);
        }
      }
    }

    /** Signs up a user through the network's address, with a cookie that routes to the given node. */
    async function newUser(name: string, node: RunningDemoNode): Promise<User> {
      const agent = agents.get('visitor') as Agent;
      const browser = new SimulatedUser(network.networkUrl, { agent });
      browser.useCookie('galaxy_network_node', node.ready.peerId);
      await browser.signUp(`${name}@example.org`, name, getTestPassword(name));
      const { id } = await browser.whoAmI();
      const user = new User(new SimulatedUser(network.networkUrl, { agent }));
      user.api.apiKey = await browser.api<string>(`/api/users/${id}/api_key`, { method: 'POST', json: {} });
      return user;
    }

    const isSafe = async (node: RunningDemoNode) => {
      const { copies } = await node.status();
      return copies.atRisk.objects === 0 && copies.logEntriesAtRisk === 0;
    };

    const serving = (count: number) =>
      eventually(`${count} nodes serve`, async () => {
        const alive = (await network.peers()).filter(
          ({ state, presence }) => state === 'serving' && presence === 'alive',
        );
        return alive.length === count;
      });

    beforeAll(async () => {
      machines = new NamespaceNetwork(scratch.path);
      network = new DemoNetwork({
        folder: scratch.path,
        logLevel: 'warn',
        port: 0,
        nodeArguments: ['--set', CHEAP_HASHING_SETTING],
        machines: { address: machines.add('coordinator'), launcher: (id) => machines.launcher(id) },
      });
      const places = {
        uppsala: { name: 'Uppsala', at: '59.86,17.64', address: machines.add('uppsala') },
        freiburg: { name: 'Freiburg', at: '47.99,7.85', address: machines.add('freiburg') },
        melbourne: { name: 'Melbourne', at: '-37.81,144.96', address: machines.addBehindRouter('melbourne') },
      };
      machines.add('visitor');
      for (const name of ['visitor', ...Object.keys(places)]) agents.set(name, await machines.agent(name));
      // Shorten the one minute for which a node counts as alive when only the coordinator cannot reach it.
      // Without a relay, nodes that cannot dial each other depend on the third.
      const options = ['allowPlainHttp=true', 'liveness.massHoldMs=7000', 'network.relay=false'];
      await network.startCoordinator(options.flatMap((option) => ['--set', option]));
      await Promise.all(Object.entries(places).map(([id, place]) => network.startNode(id, place)));
      const joined = [];
      for (const id of Object.keys(places)) joined.push(await network.join(id));
      const byCoordinator = { peer: expect.stringMatching(/^through the coordinator only/) };
      expect(joined.map(({ reachable }) => reachable)).toMatchObject([
        { peer: 'directly' },
        { peer: 'directly' },
        byCoordinator,
      ]);
      await serving(3);
      ada = await newUser('ada', network.node('uppsala'));
    });

    afterAll(async () => {
      await killAllPrograms();
      machines?.remove();
      scratch.remove();
    });

    /** Partition scenarios. Each isolates the home node and returns the machine on which to heal the partition. */
    const PARTITIONS: Record<string, (home: string) => string> = {
      'a node without any connection': (home) => {
        for (const other of ['coordinator', ...network.nodes.keys()]) if (other !== home) machines.cut(home, other);
        return home;
      },
      'a node whose packets do not reach the coordinator': (home) => {
        machines.cut(home, 'coordinator', 'one');
        return home;
      },
      'a node that gets no packets from the coordinator': (home) => {
        machines.cut('coordinator', home, 'one');
        return 'coordinator';
      },
    };

    it.each(Object.entries(PARTITIONS))(
      '%s keeps serving, its users fail over, and the writes of both sides are merged',
      async (how, cut) => {
        const [home] = await ada.home();
        const there = ada.at(home);
        const end = cut(home);
        try {
          await there.makeHistory(`at ${home}: ${how}`);
          await eventually('another node serves the user', async () => (await ada.home())[0] !== home);
          await ada.makeDataset(await ada.makeHistory(`elsewhere: ${how}`), `elsewhere: ${how}\n`);
        } finally {
          machines.mend(end);
        }
        await serving(3);
        await ada.expectAll();
      },
    );

    describe('a node that can only dial out', () => {
      let ben: User;

      it('serves its users through the coordinator, and replicates their data', async () => {
        ben = await newUser('ben', network.node('melbourne'));
        expect((await ben.home())[0]).toBe('melbourne');
        await ben.makeDataset(await ben.makeHistory('behind the router'), 'written behind the router\n');
        await eventually('it is safe', () => isSafe(network.node('melbourne')));
      });

      it('holds copies while the two other nodes cannot reach each other', async () => {
        const cleo = await newUser('cleo', network.node('uppsala'));
        machines.cut('uppsala', 'freiburg');
        try {
          await cleo.makeDataset(await cleo.makeHistory('while two were apart'), 'written while two were apart\n');
          await eventually('it is safe', () => isSafe(network.node('uppsala')));
        } finally {
          machines.mend('uppsala');
        }
        await cleo.expectAll();
      });

      it('drains with a receipt and loses no user data', async () => {
        const melbourne = network.node('melbourne');
        expect(await melbourne.command('drain')).toMatchObject({ safe: true });
        expect(await melbourne.program.exited).toMatchObject({ code: 0 });
        await ben.expectAll();
        expect((await ben.home())[0]).not.toBe('melbourne');
      });
    });
  },
);
