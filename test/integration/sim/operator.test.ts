/** Tests what the coordinator tells its operator about nodes and accounts. All times are simulated. */
import { expect, it } from 'vitest';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';

const findConditions = ({ world }: SimScenarioDriver, name: string) =>
  world.coordinator.running.status().conditions?.filter(({ node }) => node?.name === name);

it("keeps a dead node's last report over a restart, and says what revoking it would lose", () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      const pause = (value: boolean) => world.until(home.command('option', { name: 'replication.paused', value }));
      await pause(true);
      await scene.dataset(anna, 'ACGT\n'.repeat(200));
      await world.pass(5000);
      expect(findConditions(scene, 'Uppsala')).toMatchObject([{ code: 'replication-paused', severity: 'warning' }]);
      home.kill();
      await world.pass(10_000);
      const diedAt = findConditions(scene, 'Uppsala')?.[0]?.sinceMs;

      await scene.restart(world.coordinator);
      await world.pass(35_000);
      const { running } = world.coordinator;
      const row = running.peers().peers.find(({ name }) => name === 'Uppsala');
      expect(row).toMatchObject({ presence: 'dead', atRiskBytes: 1000, isAtRiskKnown: false, isLoadKnown: false });
      expect(findConditions(scene, 'Uppsala')).toMatchObject([
        { code: 'data-stranded', severity: 'critical', sinceMs: expect.closeTo(diedAt ?? 0, -2) },
        { code: 'node-down' },
      ]);
      expect(running.previewRevocation('Uppsala').losses[0]).toMatch(
        /^Only Uppsala has .* 1 file, 1.0 kB, by its last report/,
      );
      expect(running.previewRevocation('Lyon').losses).toEqual([]);

      await scene.restart(home);
      await pause(false);
      await world.pass(10_000);
      expect(findConditions(scene, 'Uppsala')).toEqual([]);
    },
  }));

it('reports a full disk until there is space again', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const reserve = async (value: number) => {
        await world.until(scene.node('Lyon').command('option', { name: 'storage.minFreeBytes', value }));
        await world.pass(20_000);
        return findConditions(scene, 'Lyon')?.map(({ code }) => code);
      };
      expect(await reserve(10 ** 15)).toEqual(['node-full']);
      expect(await reserve(0)).toEqual([]);
    },
  }));

it('moves the accounts of a domain, except where a rule forbids it, and none in a dry run', () =>
  runSimScenario({
    nodes: 4,
    setups: { Uppsala: { options: { 'replication.maySendTo': ['Freiburg', 'Delft'] } } },
    async play(scene) {
      const { world } = scene;
      const { running } = world.coordinator;
      const anna = await scene.user('anna', scene.node('Uppsala'));
      const bert = await scene.user('bert', scene.node('Freiburg'));
      const selector = { domain: anna.email.split('@')[1] ?? '' };
      const listHomes = () => [anna, bert].map((user) => scene.homeOf(user)?.name);
      const skipped = [{ email: anna.email }];

      const preview = await world.until(running.previewRehome(selector, 'Lyon'));
      expect(preview).toMatchObject({
        accounts: [{ email: bert.email, home: 'Freiburg', isHomeDown: false }],
        skipped,
      });
      const unmatched = await world.until(running.rehome({ domain: `*.${selector.domain}` }, 'Lyon'));
      expect(unmatched).toMatchObject({ moved: 0, selected: 0 });
      expect(listHomes()).toEqual(['Uppsala', 'Freiburg']);

      expect(await world.until(running.rehome(selector, 'Lyon'))).toMatchObject({ moved: 1, skipped });
      await scene.untilAt(bert, scene.node('Lyon'));
      expect(listHomes()).toEqual(['Uppsala', 'Lyon']);

      scene.node('Uppsala').kill();
      await world.pass(2000);
      const { accounts } = await world.until(running.previewRehome({ login: anna.email }, 'Delft'));
      expect(accounts).toEqual([{ email: anna.email, home: 'Uppsala', isHomeDown: true }]);
    },
  }));

it("lists accounts whose domain another institution names, and keeps that and a node's new location over a restart", () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const lyon = scene.node('Lyon');
      const anna = await scene.user('anna', scene.node('Uppsala'));
      await scene.user('bert', lyon);
      await world.until(lyon.command('option', { name: 'accounts.emailDomains', value: [anna.email.split('@')[1]] }));
      await world.until(world.coordinator.running.locate('Lyon', '0.5,2.5'));
      // One degree of latitude is 111 km.
      const located = await world.until(world.coordinator.running.locate('Lyon', '1.5,2.5'));
      expect(located).toMatchObject({ previous: { lat: 0.5, lon: 2.5 }, movedKm: 111 });
      await world.pass(5000);

      lyon.kill();
      await scene.restart(world.coordinator);
      const { running } = world.coordinator;
      expect((await world.until(running.affiliations())).accounts).toEqual([
        { email: anna.email, username: 'anna', institution: 'Uppsala', suggested: ['Lyon'] },
      ]);
      await scene.restart(lyon);
      await world.pass(5000);
      expect(running.peers().peers.find(({ name }) => name === 'Lyon')?.location).toEqual({ lat: 1.5, lon: 2.5 });
    },
  }));
