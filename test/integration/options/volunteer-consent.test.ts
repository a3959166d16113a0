/** Which jobs a volunteer may see, in a simulated network. */
import { expect, it } from 'vitest';
import { createVolunteerRules } from '../../../node/app/volunteer-rules.js';
import type { NodeOptions } from '../../../node/options.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';
import { createSimApiClient, runLocalOnlyCommand } from '../../support/placement-scene.js';

/** Long enough for a change to reach other nodes, and for their cached answers to expire. */
const PROPAGATION_MS = 16_000;
const NOT_OPTED_IN = /has not opted in to the volunteers of/;
const RESTRICTED = 'datasets with access restrictions never go to volunteers';
const UNKNOWN = "the rules of an input's owner are not known on this node";

function createControls(scene: SimScenarioDriver) {
  const { world } = scene;
  const rules = new WeakMap<object, ReturnType<typeof createVolunteerRules>>();
  return {
    set: (name: keyof NodeOptions, value: unknown, node: NodeMachine) =>
      world.until(node.command('option', { name, value })),
    /** Asks the user's home about a job of cat1 that reads `input`, or has the given fields. */
    async whyNot(user: SimUser, input: string | Partial<JobRecord>, sponsor: NodeMachine) {
      await world.pass(PROPAGATION_MS);
      const { core } = (scene.homeOf(user) as NodeMachine).services;
      const ofNode = rules.get(core) ?? createVolunteerRules(core);
      rules.set(core, ofNode);
      const fields = typeof input === 'string' ? { inputs: { input1: [{ kind: 'dataset', id: input }] } } : input;
      const job = { tool: 'cat1', history: getFirstHistoryId(user), inputs: {}, outputs: {}, ...fields } as JobRecord;
      const view = await world.until(core.log.view(user.account ?? ''));
      return world.until(ofNode.whyNot(view, job, sponsor.key.peerId));
    },
    async connect(user: SimUser) {
      const send = await createSimApiClient(scene, user);
      return async <T = { id: string }>(method: string, path: string, body?: object) => {
        const response = await send(method, path, undefined, body);
        expect(response.status, JSON.stringify(response.body)).toBe(200);
        return response.body as T;
      };
    },
  };
}

it("an institution's consent and a user's choice follow the account to another home", () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const { set, whyNot } = createControls(scene);
      const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
      const anna = await scene.user('anna', uppsala);
      const reads = await scene.dataset(anna, 'reads\n');
      expect(await whyNot(anna, reads, uppsala)).toBeUndefined();
      expect(await whyNot(anna, reads, lyon)).toMatch(NOT_OPTED_IN);

      await scene.rehome(anna, freiburg);
      await set('replication.mayUseVolunteersOf', ['Lyon'], freiburg);
      expect(await whyNot(anna, reads, uppsala)).toBeUndefined();
      expect(await whyNot(anna, reads, freiburg)).toMatch(NOT_OPTED_IN);
      expect(await whyNot(anna, reads, lyon)).toMatch(NOT_OPTED_IN);
      await set('replication.mayUseVolunteersOf', ['Lyon'], uppsala);
      expect(await whyNot(anna, reads, lyon)).toBeUndefined();
      await set('replication.maySendTo', ['Freiburg'], uppsala);
      expect(await whyNot(anna, reads, lyon)).toBe("the placement rules of the job's owner exclude Lyon");
      await set('replication.maySendTo', null, uppsala);
      await set('replication.mayUseVolunteersOf', null, uppsala);
      expect(await whyNot(anna, reads, lyon)).toMatch(NOT_OPTED_IN);

      await set('jobs.keepFromVolunteers', ['shed.example/repos/iuc/x/x'], freiburg);
      expect(await whyNot(anna, { tool: 'shed.example/repos/iuc/x/x/1.0' }, uppsala)).toMatch(/keeps this tool/);

      const choose = (node: NodeMachine, allowed?: boolean) =>
        scene.world.until(node.command('user-volunteers', { login: 'anna', allowed }));
      await choose(uppsala, false);
      await expect(choose(freiburg, true)).rejects.toMatchObject({ code: 'accounts/other-institution' });
      await scene.rehome(anna, uppsala);
      expect(await choose(uppsala)).toMatchObject({ volunteers: false });
      expect(await whyNot(anna, reads, uppsala)).toBe("the job's owner has opted out of volunteers");
      await choose(uppsala, true);
      expect(await whyNot(anna, reads, uppsala)).toBeUndefined();
      await runLocalOnlyCommand(scene, uppsala, anna, true);
      expect(await whyNot(anna, reads, uppsala)).toBe("the job's owner has a local-only account");
      await runLocalOnlyCommand(scene, uppsala, anna, false);
    },
  }));

it("an owner's rules cover a colleague's import, in collections, as a value and in results computed from it", () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { set, whyNot, connect } = createControls(scene);
      const [uppsala, freiburg] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const [anna, bob] = [await scene.user('anna', uppsala), await scene.user('bob', freiburg)];
      const [asAnna, asBob] = [await connect(anna), await connect(bob)];
      const [original, own] = [await scene.dataset(anna, 'of anna\n'), await scene.dataset(bob, 'of bob\n')];
      await asAnna('PUT', `/api/histories/${getFirstHistoryId(anna)}/publish`, {});
      await scene.world.pass(5000);
      const contents = `/api/histories/${getFirstHistoryId(bob)}/contents`;
      const { id: copy } = await asBob('POST', contents, { source: 'hda', content: original });
      const list = await asBob('POST', contents, {
        type: 'dataset_collection',
        collection_type: 'list',
        element_identifiers: [own, copy].map((id) => ({ name: id, src: 'hda', id })),
      });
      let result = copy;
      for (const _step of [1, 2]) {
        result = (await scene.run(bob, 'cat1', result)).output;
        expect((await scene.result(bob, result)).state).toBe('ok');
      }
      const inList = { inputs: { input1: [{ kind: 'collection' as const, id: list.id }] } };
      const listReasons = async () => {
        const reasons = new Set<string | undefined>();
        for (const use of [copy, inList, { valuesFrom: [copy] }, result]) reasons.add(await whyNot(bob, use, freiburg));
        return [...reasons];
      };
      expect(await listReasons()).toEqual([expect.stringMatching(/of an input's owner has not opted in/)]);
      await set('replication.mayUseVolunteersOf', ['Freiburg'], uppsala);
      expect(await listReasons()).toEqual([undefined]);
      await asAnna('PUT', '/api/users/current/placement', { volunteers: false });
      expect(await listReasons()).toEqual(["an input's owner has opted out of volunteers"]);
      expect(await whyNot(bob, own, freiburg)).toBeUndefined();
      await asAnna('PUT', '/api/users/current/placement', { volunteers: true });

      const others = scene.cutOff(freiburg);
      expect(await whyNot(bob, result, freiburg)).toBe(UNKNOWN);
      others();
      expect(await whyNot(bob, '0123456789abcdef', freiburg)).toBe(UNKNOWN);
      await scene.world.pass(60_000);
      expect(await whyNot(bob, copy, freiburg)).toBeUndefined();

      await asAnna('PUT', `/api/datasets/${original}/permissions`, { action: 'make_private' });
      expect(await whyNot(bob, copy, freiburg)).toBe(RESTRICTED);
      await asBob('PUT', `/api/datasets/${own}/permissions`, { action: 'make_private' });
      expect(await whyNot(bob, own, freiburg)).toBe(RESTRICTED);
      expect(await whyNot(bob, { outputs: { out: own } }, freiburg)).toBe(RESTRICTED);
    },
  }));

it("a library's dataset follows the choices of the library's owner and of the user who uploaded it", () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { whyNot, connect } = createControls(scene);
      const uppsala = scene.node('Uppsala');
      const [grace, ada] = [await scene.user('grace', uppsala), await scene.user('ada', uppsala)];
      const ben = await scene.user('ben', uppsala);
      for (const { account = '' } of [grace, ada])
        await scene.world.until(uppsala.ask(({ accounts }) => accounts.grantAdmin(account)));
      const [asGrace, asAda, asBen] = [await connect(grace), await connect(ada), await connect(ben)];
      const library = await asGrace<{ root_folder_id: string }>('POST', '/api/libraries', { name: 'Cohort' });
      const destination = { type: 'library_folder', library_folder_id: library.root_folder_id };
      await asAda('POST', '/api/tools/fetch', {
        history_id: getFirstHistoryId(ada),
        targets: [{ destination, elements: [{ src: 'pasted', paste_content: 'a\n', ext: 'txt' }] }],
      });
      await scene.world.pass(PROPAGATION_MS);
      const { folder_contents: listed } = await asBen<{ folder_contents: { id: string }[] }>(
        'GET',
        `/api/folders/${library.root_folder_id}/contents`,
      );
      const contents = `/api/histories/${getFirstHistoryId(ben)}/contents`;
      const { id } = await asBen('POST', contents, { source: 'library', content: listed[0]?.id });
      for (const asOwner of [asGrace, asAda]) {
        expect(await whyNot(ben, id, uppsala)).toBeUndefined();
        await asOwner('PUT', '/api/users/current/placement', { volunteers: false });
        expect(await whyNot(ben, id, uppsala)).toBe("an input's owner has opted out of volunteers");
        await asOwner('PUT', '/api/users/current/placement', { volunteers: true });
      }
    },
  }));

it('users change only their own choice about volunteers, and nothing else of their placement', () =>
  runSimScenario({
    nodes: 1,
    hasWeb: true,
    async play(scene) {
      const uppsala = scene.node('Uppsala');
      const [anna, bob] = [await scene.user('anna', uppsala), await scene.user('bob', uppsala)];
      const [asAnna, asBob] = [await createSimApiClient(scene, anna), await createSimApiClient(scene, bob)];
      const path = `/api/users/${anna.account}/placement`;
      expect((await asBob('GET', path)).status).toBe(403);
      expect((await asBob('PUT', path, uppsala, { volunteers: false })).status).toBe(403);
      expect((await asAnna('PUT', path, uppsala, { volunteers: false, localOnly: false })).status).toBe(403);
      expect((await asAnna('PUT', path, uppsala, { volunteers: 'no' })).status).toBe(400);
      expect((await asAnna('GET', path)).body).toMatchObject({ volunteers: true });
      expect((await asAnna('PUT', path, uppsala, { volunteers: false })).body).toMatchObject({ volunteers: false });

      // A script's form has no such field, and saving it keeps the choice.
      const form = '/api/users/current/information/inputs';
      expect(JSON.stringify((await asAnna('GET', form)).body)).not.toContain('volunteers');
      expect((await asAnna('PUT', form, uppsala, { username: 'anna' })).status).toBe(200);
      expect((await asAnna('GET', path)).body).toMatchObject({ volunteers: false });
    },
  }));

it('volunteers.checkEvery applies to the next results', () =>
  runSimScenario({
    nodes: 2,
    setups: {
      Uppsala: { tools: [{ id: 'caller' }], options: { 'jobs.slots': 1, 'volunteers.checkEvery': 1_000_000 } },
    },
    async play(scene) {
      const uppsala = scene.node('Uppsala');
      const anna = await scene.user('anna', uppsala);
      const reads = await scene.dataset(anna, 'reads\n');
      uppsala.runMs = 5000;
      (await scene.volunteer(uppsala)).runMs = 4000;
      /** Runs eight jobs, and returns the verdicts on those that the volunteer ran. */
      const listVerdicts = async () => {
        const jobs = [];
        for (let left = 8; left > 0; left--) jobs.push(await scene.run(anna, 'caller', reads, {}));
        for (const { output } of jobs) await scene.result(anna, output);
        const view = await scene.world.until(uppsala.parts.log.view(anna.account ?? ''));
        return new Set(jobs.flatMap(({ job }) => view.get('job', job)?.outcome?.metrics?.volunteer_check ?? []));
      };
      expect(await listVerdicts()).toEqual(new Set(['passed', 'unchecked']));
      await createControls(scene).set('volunteers.checkEvery', 1, uppsala);
      expect(await listVerdicts()).toEqual(new Set(['passed']));
    },
  }));
