/** Tests what users, administrators and the operator are told about data that is at risk or lost. Times are simulated. */
import { describe, expect, it } from 'vitest';
import { formatPeerTable } from '../../../bin/coordinator-commands/peer-table.js';
import type { SafeToStopReport } from '../../../node/network/away/command.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { addAmounts } from '../../../protocol/risk/amount.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { checkRiskReports } from '../../sim/risk-check.js';
import { runLocalOnlyCommand } from '../../support/placement-scene.js';
import { createTimedSimApiClient } from '../../support/scene-api.js';
import { withStandbyFixture } from '../../support/standby-fixture.js';

/** At the lowest bandwidth limit, its first copy takes about ten seconds. */
const LARGE = 'ACGT\n'.repeat(190_000);

function watch(scene: SimScenarioDriver) {
  const { world } = scene;
  const listing = () => world.coordinator.running.peers();
  return {
    listing,
    set: (node: NodeMachine, name: string, value: unknown) => world.until(node.command('option', { name, value })),
    total: (figure: 'atRisk' | 'lost') => addAmounts(...listing().peers.map(({ risk }) => risk[figure])),
    critical: () => listing().conditions.filter(({ severity }) => severity === 'critical'),
    canStop: async (node: NodeMachine) => (await world.until(node.command('can-stop'))) as SafeToStopReport,
    revoke: (node: NodeMachine) => world.until(world.coordinator.running.revoke(node.key.peerId, 'a test')),
  };
}

const play = (script: (scene: SimScenarioDriver, at: Awaited<ReturnType<typeof prepare>>) => Promise<void>) =>
  runSimScenario({ nodes: 4, hasWeb: true, play: async (scene) => script(scene, await prepare(scene)) });

async function prepare(scene: SimScenarioDriver) {
  const { world } = scene;
  const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
  const anna = await scene.user('anna', former);
  const api = await createTimedSimApiClient(scene, anna);
  const get = async (path: string) => (await api(home, 'GET', path)).body;
  const tools = watch(scene);
  return {
    ...tools,
    ...{ world, former, home, anna, get },
    status: async () => (await get('/api/node/status')) as unknown as NodeStatusReport,
    async renameUncopied() {
      await tools.set(former, 'replication.paused', true);
      await api(former, 'PUT', `/api/histories/${getFirstHistoryId(anna)}`, { name: 'renamed' });
      anna.memory.histories.set(getFirstHistoryId(anna), { name: 'renamed' });
      await world.pass(5000);
    },
    /** Leaves a dataset's record safe, and its file on the first home only. */
    async uploadUncopied() {
      await tools.set(former, 'replication.maxBytesPerSecond', 100_000);
      const dataset = await scene.dataset(anna, LARGE);
      await world.pass(2000);
      return dataset;
    },
  };
}

describe('a node whose replication is paused', () => {
  it('is shown with the changes that only it has, and is revoked only with a confirmation', () =>
    play(async (scene, { world, former, home, renameUncopied, listing, canStop, revoke, set }) => {
      await renameUncopied();
      const { text, onlyHere } = await canStop(former);
      const [, changes] = /^Not yet\. Only this node has (\d+ changes?)\./.exec(text[0] ?? '') ?? [];
      const finding = `Only Uppsala has ${changes}.`;
      expect(world.coordinator.running.previewRevocation('Uppsala')).toMatchObject({
        losses: expect.arrayContaining([finding]),
        onlyCopy: onlyHere,
        needsConfirmation: true,
      });
      expect(listing().conditions).toContainEqual(
        expect.objectContaining({ code: 'replication-paused', cause: expect.stringContaining(finding) }),
      );
      expect(formatPeerTable(listing()).find((line) => line.startsWith('Uppsala'))).toContain(changes);
      await expect(revoke(former)).rejects.toMatchObject({
        code: 'coordinator/loss-not-accepted',
        message: expect.stringContaining(finding),
      });
      expect(listing().peers.map(({ state }) => state)).not.toContain('revoked');
      await checkRiskReports(world);

      await set(former, 'replication.paused', false);
      await world.pass(5000);
      expect(await revoke(scene.node('Lyon'))).toMatchObject({ needsConfirmation: false });
      home.kill();
      await world.pass(60_000);
      await expect(revoke(home)).rejects.toThrow(/Freiburg has not reported since .* ago\), so it is unknown/);
      await scene.restart(home);
    }));

  it('loses them by a revocation, which is known after restarts and until the operator dismisses it', () =>
    play(async (scene, { world, former, home, anna, renameUncopied, critical, status, get, canStop }) => {
      await scene.dataset(anna, 'safe\n');
      await world.pass(15_000);
      await renameUncopied();
      // The coordinator hears of each change only once.
      await scene.restart(world.coordinator);
      await world.pass(10_000);
      await scene.revoke(former);
      await scene.rehome(anna, home);
      const expectLost = async () => {
        await status();
        await world.pass(15_000);
        const lost = 'Lost, because Uppsala had the only copy and was removed from the network';
        expect(critical()).toMatchObject([{ code: 'data-lost', cause: expect.stringMatching(`${lost}: \\d+ change`) }]);
        expect(await status()).toMatchObject({
          accountRisk: { findings: [{ state: 'lost', text: `${lost}: 1 history.` }] },
          waitingElsewhere: [],
        });
        expect(await get('/welcome')).toMatch(/Lost, because Uppsala.*ask the administrator of Uppsala/);
        await checkRiskReports(world);
      };
      await expectLost();
      expect(await get('/welcome')).toContain('was safe, except for what is named above.');
      for (const machine of [world.coordinator, home, former]) await scene.restart(machine);
      await world.pass(10_000);
      await expectLost();
      expect((await canStop(former)).text.join(' ')).toMatch(/^This node was revoked.*Keep the data.*node export/);
      const { text } = (await world.until(former.command('status'))) as { text: string[] };
      expect(text.join(' ')).toMatch(/Keep the data folder.*init --data NEW_FOLDER/);
      expect(text.join(' ')).not.toContain('Connect to the peer');

      await world.until(world.coordinator.running.dismissLoss('Uppsala'));
      await scene.restart(world.coordinator);
      await world.pass(15_000);
      await status();
      await world.pass(1000);
      expect([critical(), (await status()).accountRisk?.findings]).toEqual([[], []]);
      scene.forget(anna);
    }));
});

describe('a file that only the former home has', () => {
  it('is unavailable while that node is dead, is counted once, and returns with it', () =>
    play(async (scene, { world, former, home, anna, uploadUncopied, total, critical, canStop, status, get }) => {
      const dataset = await uploadUncopied();
      former.kill();
      await scene.rehome(anna, home);
      await world.pass(10_000);
      const unavailable = 'Unavailable until Uppsala is back';
      expect(await status()).toMatchObject({
        risk: { findings: [{ state: 'unavailable', node: 'Uppsala', amount: { objects: 1, bytes: LARGE.length } }] },
        accountRisk: { findings: [{ text: expect.stringMatching(`${unavailable}: "[^"]+" \\(1 file, 950.0 kB\\)`) }] },
        waitingElsewhere: [{ name: 'Uppsala', until: 'Uppsala is back' }],
      });
      const details = expect.stringContaining(unavailable);
      expect(await get(`/api/datasets/${dataset}`)).toMatchObject({ misc_blurb: 'unavailable', misc_info: details });
      expect(await get(`/api/datasets/${dataset}/storage`)).toMatchObject({ description: details });
      expect(await get(`/api/node/datasets/${dataset}`)).toMatchObject({ missing: { node: 'Uppsala' } });
      expect(await get('/node/mine')).toContain('Unavailable: 1 of 1 dataset');
      expect(await canStop(home)).toMatchObject({ may: true, text: expect.arrayContaining([details]) });
      expect(total('atRisk')).toMatchObject({ objects: 1, bytes: LARGE.length });
      expect(critical()).toMatchObject([{ code: 'data-stranded', cause: details }]);
      await checkRiskReports(world);

      await scene.restart(former);
      await world.pass(60_000);
      expect(await status()).toMatchObject({ risk: { findings: [] }, accountRisk: { findings: [] } });
      expect([total('atRisk').objects, critical()]).toEqual([0, []]);
    }));

  it('is lost once that node is revoked, and is repaired by an upload', () =>
    play(async (scene, { world, former, home, anna, uploadUncopied, total, status, get }) => {
      const dataset = await uploadUncopied();
      former.kill();
      await scene.rehome(anna, home);
      await world.pass(10_000);
      await scene.revoke(former);
      await world.pass(5000);
      expect(await get(`/api/datasets/${dataset}`)).toMatchObject({ state: 'error', misc_blurb: 'lost' });
      expect((await status()).accountRisk?.findings).toMatchObject([{ state: 'lost' }]);
      await scene.restart(world.coordinator);
      await world.pass(10_000);
      expect([total('lost').bytes, total('atRisk').bytes]).toEqual([LARGE.length, 0]);
      await checkRiskReports(world);

      await scene.dataset(anna, LARGE);
      expect((await status()).accountRisk?.findings).toEqual([]);
    }));

  it('is never counted twice during an ordinary handover', () =>
    play(async (scene, { world, home, anna, uploadUncopied, total }) => {
      await uploadUncopied();
      const seen = [total('atRisk').bytes];
      const stop = world.time.every(100, () => seen.push(total('atRisk').bytes));
      await scene.rehome(anna, home);
      await world.pass(40_000);
      stop();
      expect([seen[0], Math.max(...seen), seen.at(-1)]).toEqual([LARGE.length, LARGE.length, 0]);
    }));
});

it('local-only data is not at risk while its only node is up, but revoking that node needs confirmation', () =>
  play(async (scene, { world, former, anna, total, listing, revoke }) => {
    await runLocalOnlyCommand(scene, former, anna, true);
    anna.isLocalOnly = true;
    await scene.dataset(anna, 'ACGT\n');
    await world.pass(30_000);
    const getLocalOnlyBytes = () => listing().peers.find(({ name }) => name === 'Uppsala')?.localOnlyBytes;
    expect([total('atRisk').bytes, getLocalOnlyBytes()]).toEqual([0, 5]);
    await expect(revoke(former)).rejects.toThrow('Only Uppsala has 1 change and 1 file, 5 B.');
    await checkRiskReports(world);
    former.kill();
    await world.pass(10_000);
    expect([total('atRisk').bytes, getLocalOnlyBytes()]).toEqual([5, undefined]);
    await scene.restart(former);
  }));

it(
  'a standby that takes over knows what was lost with a revoked node',
  withStandbyFixture(async ({ world, scene, pair, first, nodes: [former, home] }) => {
    const { set, critical } = watch(scene);
    const anna = await scene.user('anna', former);
    await pair.enrol();
    await set(former, 'replication.paused', true);
    await world.until(anna.newHistory());
    await world.pass(5000);
    await scene.revoke(former);
    await pair.untilFollowing();
    await world.until(pair.promote());
    await scene.until('the standby is active', () => world.coordinator !== first);
    await world.pass(30_000);
    await scene.rehome(anna, home);
    await world.pass(5000);
    expect(critical()).toMatchObject([{ code: 'data-lost' }]);
    const { accountRisk } = home.services.status.report({ admin: false, account: anna.account });
    expect(accountRisk?.findings).toMatchObject([{ state: 'lost', node: 'Uppsala' }]);
    scene.forget(anna);
  }),
);
