/** The secrets of users' own file sources stay within their institution, unless the user lets them follow the account. */
import { afterAll, expect, it } from 'vitest';
import type { UserSourceRecord, UserSourceSettings } from '../../../protocol/account/kinds/file-source.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { KEY_SHARING_TASK } from '../../sim/task-faults.js';
import type { SimHttpServers } from '../../sim/web.js';
import { scratchFolder } from '../../support/processes.js';
import { WEBDAV_TEMPLATE, writeTemplates } from '../../support/source-templates.js';

const PATH = '/api/file_source_instances';
const scratch = scratchFolder();
afterAll(() => scratch.remove());

const FIXED_HOST = { ...WEBDAV_TEMPLATE.configuration, url: 'https://cloud.example.org' };
const UPPSALA = {
  institution: 'Uppsala',
  options: {
    'uploads.fileSourceTemplates': writeTemplates(
      scratch.path,
      { ...WEBDAV_TEMPLATE, configuration: FIXED_HOST },
      {
        ...WEBDAV_TEMPLATE,
        id: 'service',
        variables: { ...WEBDAV_TEMPLATE.variables, root: { type: 'path_component', default: 'own' } },
        secrets: { password: { optional: true } },
        configuration: { ...FIXED_HOST, password: 'of the administrator' },
      },
    ),
  },
};

async function connect({ world, web }: SimScenarioDriver, account: string, first: NodeMachine) {
  const key = await world.until(first.ask(({ accounts }) => accounts.keys.create(account)));
  let at = first;
  const send = async (method: string, path: string, body?: object) =>
    (await world.until((web as SimHttpServers).call(method, path, { key, body, at }))).body as Record<string, string>;
  return {
    send,
    add: (variables: object, template_id = 'webdav') =>
      send('POST', PATH, {
        name: 'Cloud',
        template_id,
        template_version: 0,
        variables,
        secrets: { password: 'first' },
      }),
    async moveTo(node: NodeMachine) {
      await world.until(world.coordinator.running.rehome({ login: 'ada' }, node.key.peerId));
      await world.pass(60_000, () => node.parts.homes.status(account).at === 'here');
      at = node;
    },
    async source(uuid: string | undefined) {
      const sources = await world.until(at.ask(() => at.services.core.fileSourceCatalog.sourcesFor(account)));
      return sources.find(({ id }) => id === uuid);
    },
    record: async (uuid: string | undefined) =>
      [...(await world.until(at.ask(({ log }) => log.view(account)))).list('fileSource')].find(
        (one) => one.uuid === uuid,
      ),
  };
}

const withPassword = (password: string, hasUserHost = false) => ({ hasUserHost, connection: { password } });
const unavailable = (reason: string) => ({ problem: expect.stringContaining(reason) });

it('another institution can use only the sources that follow, until the consent is withdrawn', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    setups: { Uppsala: UPPSALA },
    async play(scene) {
      const [uppsala, freiburg] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const user = await scene.user('ada', uppsala);
      const account = user.account as string;
      const ada = await connect(scene, account, uppsala);
      const consent = { follow_account: true };
      const [staying, following, edited] = [await ada.add({}), await ada.add(consent), await ada.add(consent)];
      const [forged, redirected] = [await ada.add({}), await ada.add({})];
      expect((await ada.add(consent, 'service')).err_msg).toContain('cannot follow');
      const service = await ada.add({}, 'service');
      const put = ({ uuid }: Record<string, string>, body: object) => ada.send('PUT', `${PATH}/${uuid}`, body);
      // An API key is not enough to give the consent for a stored secret.
      const late = await ada.add({});
      await put(late, { variables: consent });
      expect(await ada.source(late.uuid)).toMatchObject(unavailable('has to be entered'));
      const dryRun = await scene.world.until(uppsala.command('drain', { dryRun: true }));
      expect(dryRun).toMatchObject({ safe: false, plan: { leftovers: [{ name: 'source-secrets', count: 4 }] } });

      await ada.moveTo(freiburg);
      expect(await ada.source(staying.uuid)).toMatchObject(unavailable('stay within your institution'));
      expect(await ada.record(staying.uuid)).toMatchObject({ carried: null });
      expect((await put(staying, { variables: consent })).err_msg).toContain('stay within your institution');
      expect(await ada.source(following.uuid)).toMatchObject(withPassword('first', true));
      expect(await ada.send('GET', '/api/configuration')).toMatchObject({ file_sources_configured: true });
      await put(edited, { secret_name: 'password', secret_value: 'second' });
      expect(await put(following, { variables: { login: '', follow_account: false } })).toMatchObject({
        variables: { follow_account: false },
      });
      expect(await ada.source(following.uuid)).toMatchObject(unavailable('stay within your institution'));
      // A node that hosts the account can write any entry into its log.
      const tamper = async ({ uuid }: Record<string, string>, change: Partial<UserSourceSettings>) => {
        const { id, type, templateId, templateVersion, variables, secretNames, sealed, carried } = (await ada.record(
          uuid,
        )) as UserSourceRecord;
        const payload = { id, type, templateId, templateVersion, variables, secretNames, sealed, carried, ...change };
        await scene.world.until(
          freiburg.ask(({ log }) => log.append(account, () => [{ type: 'file_source.configured', payload }])),
        );
      };
      await tamper(forged, { carried: 'anything' });
      await tamper(redirected, { variables: { url: '', root: 'elsewhere', login: '', writable: false } });
      await tamper(service, { sealed: null, variables: { url: '', root: 'a/b', login: '', writable: false } });

      await ada.moveTo(uppsala);
      expect(await ada.source(service.uuid)).toMatchObject(unavailable('single name'));
      for (const { uuid } of [staying, following]) expect(await ada.source(uuid)).toMatchObject(withPassword('first'));
      expect(await ada.source(edited.uuid)).toMatchObject(withPassword('second'));
      expect(await ada.source(redirected.uuid)).toHaveProperty('problem');
      await put(forged, { secret_name: 'password', secret_value: 'second' });
      expect(await ada.record(forged.uuid)).toMatchObject({ carried: null });

      for (const purge of [false, true]) {
        await scene.world.until(
          uppsala.ask(({ accounts }) => (purge ? accounts.purge(account) : accounts.setDeleted(account, true))),
        );
      }
      expect(await ada.record(edited.uuid)).toMatchObject({ purged: true, sealed: null, carried: null });
      await scene.erase(user, uppsala);
      expect(await ada.record(edited.uuid).catch(() => undefined)).toBeUndefined();
    },
  }));

it('the secrets of a standalone node reach each later node of its institution, through a drain and a loss', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const institution = { ...UPPSALA, institution: 'Basel' };
      const first = world.addNode(institution);
      await world.until(first.start());
      const person = { email: 'ada@example.org', username: 'ada', password: 'a long password' };
      const { account } = await world.until(first.ask(({ accounts }) => accounts.signUp(person)));
      const ada = await connect(scene, account, first);
      const { uuid } = await ada.add({});
      await world.until(world.join(first));
      await world.pass(10_000);
      await scene.restart(first);

      const second = world.addNode(institution);
      first.tasks.failsUntilReported.add(KEY_SHARING_TASK);
      await world.until(world.join(second));
      await scene.until('the keys are shared after repeated failures', () => first.tasks.resumed.has(KEY_SHARING_TASK));
      await world.pass(10_000);
      expect(await world.until(first.command('drain', { dryRun: true }))).toMatchObject({ plan: { leftovers: [] } });
      await scene.drain(first);
      await ada.moveTo(second);
      expect(await ada.source(uuid)).toMatchObject(withPassword('first'));

      // This node never meets the first one, and lacks the template.
      const third = world.addNode({ institution: 'Basel' });
      await world.until(world.join(third));
      await world.pass(10_000);
      await scene.until('everything is safe', () => second.isAllSafe);
      scene.lose(second);
      await world.pass(2 * 60_000);
      await ada.moveTo(third);
      expect(await ada.source(uuid)).toMatchObject(withPassword('first', true));

      // A revoked node was given the key that was in use until then.
      const saveUnderKey = async () => {
        await ada.send('PUT', `${PATH}/${uuid}`, { secret_name: 'password', secret_value: 'second' });
        return (await ada.record(uuid))?.sealed?.split(':')[0];
      };
      const before = await saveUnderKey();
      await scene.revoke(second);
      await world.pass(10_000);
      expect(await saveUnderKey()).not.toBe(before);
      await scene.restart(third);
      await world.pass(10_000);
      expect(await ada.source(uuid)).toMatchObject(withPassword('second', true));
    },
  }));
