/** Tests courses in a network: their dates, what their role gives, and participants whose home is another node. */
import { expect, it, vi } from 'vitest';
import type { CourseDescription } from '../../../node/accounts/courses/courses.js';
import type { CourseReport } from '../../../node/accounts/courses/reports.js';
import type { NodeCore } from '../../../node/app/core.js';
import { runSimScenario, type SimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

const MINUTE = 60_000;
const play = (script: SimScenario['play'], setups: SimScenario['setups'] = {}) =>
  runSimScenario({ nodes: 3, hasWeb: true, setups, play: script });
const at = <T>(scene: SimScenarioDriver, node: NodeMachine, work: (core: NodeCore) => Promise<T>) =>
  scene.world.until(node.ask(() => work(node.services.core)));
const inMinutes = (node: NodeMachine, minutes: number) =>
  new Date(node.services.core.runtime.clock.now() + minutes * MINUTE).toISOString();
const command = (scene: SimScenarioDriver, verb: string, args: Record<string, unknown>, node = scene.node('Uppsala')) =>
  scene.world.until(node.command(`course-${verb}`, args)) as Promise<CourseDescription>;

/** Signs a user up, and returns a browser that always goes to the user's home. */
async function person(scene: SimScenarioDriver, name: string, nodeName: string) {
  const user = await scene.user(name, scene.node(nodeName));
  const id = user.account as string;
  const home = () => scene.homeOf(user) as NodeMachine;
  const send = async (method: string, path: string, hasToken = true) => {
    const { token, session } = await at(scene, home(), ({ accounts }) => accounts.openSession(id));
    const browser = (scene.web as SimHttpServers).browser(home(), new Map([['galaxysession', token]]));
    const body = { session_csrf_token: hasToken ? session.csrf : 'wrong' };
    return scene.world.until(browser(method, path.replace(/^http:\/\/[^/]+/, ''), method === 'POST' ? { body } : {}));
  };
  const report = async (course: CourseDescription) => {
    await scene.world.pass(10_000);
    const { status, text } = await send('GET', `/api/courses/${course.id}/jobs`);
    if (status !== 200) throw new Error(text);
    return JSON.parse(text) as CourseReport;
  };
  const roles = (use?: 'routing') => home().parts.accounts.membershipsOf(id, use).roles;
  return { user, id, send, report, roles };
}

const summarise = ({ participants }: CourseReport) =>
  Object.fromEntries(participants.map(({ name, counts, not_shown }) => [name, not_shown ?? counts]));

it('gives its role between its dates, for routing only, and leaves other memberships alone', () =>
  play(async (scene) => {
    const uppsala = scene.node('Uppsala');
    const [ada, ben, cleo] = [
      await person(scene, 'ada', 'Uppsala'),
      await person(scene, 'ben', 'Uppsala'),
      await person(scene, 'cleo', 'Uppsala'),
    ];
    const role = await at(scene, uppsala, ({ accounts }) =>
      accounts.roles.create({ name: 'lab', description: '', type: 'admin', users: [ada.id, cleo.id] }),
    );
    const dataset = await scene.dataset(ada.user);
    const key = await at(scene, uppsala, ({ accounts }) => accounts.keys.create(ada.id));
    const body = { action: 'set_permissions', access: [role.id] };
    await scene.world.until(
      (scene.web as SimHttpServers).call('PUT', `/api/datasets/${dataset}/permissions`, { key, body }),
    );
    const reads = async (who: typeof ben) => (await who.send('GET', `/api/datasets/${dataset}`)).status === 200;
    const dates = { start: inMinutes(uppsala, 1), end: inMinutes(uppsala, 4) };
    const course = await command(scene, 'create', { name: 'Lab', role: 'lab', trainers: ['ada'], places: 2, ...dates });

    expect((await ben.send('GET', course.join_url)).text).toContain('This course starts on');
    expect((await ben.send('POST', course.join_url)).status).toBe(409);
    await scene.world.pass(MINUTE);
    await scene.dataset(ben.user);
    expect((await ben.send('GET', course.join_url)).text).toContain('no data');
    expect((await ben.send('POST', course.join_url, false)).status).toBe(403);
    expect(ben.roles('routing')).toEqual([]);
    for (const one of [ben, ben, cleo]) expect((await one.send('POST', course.join_url)).status).toBe(303);
    expect((await ada.send('POST', course.join_url)).text).toContain('All places in this course are taken');
    await scene.restart(uppsala);
    await scene.untilAt(ben.user, uppsala);

    expect([ben.roles('routing'), ben.roles(), await reads(ben), await reads(cleo)]).toEqual([
      ['lab'],
      [],
      false,
      true,
    ]);
    await command(scene, 'change', { course: 'Lab', grants_access: true, new_link: true });
    expect([ben.roles(), await reads(ben)]).toEqual([['lab'], true]);
    expect((await ben.send('GET', course.join_url)).status).toBe(404);
    await scene.dataset(cleo.user);
    expect(summarise(await ada.report(course))).toEqual({ ben: {}, cleo: { ok: 1 } });
    expect((await ben.send('GET', `/api/courses/${course.id}/jobs`)).status).toBe(404);

    await scene.world.pass(3 * MINUTE);
    expect([ben.roles('routing'), await reads(ben), cleo.roles('routing')]).toEqual([[], false, ['lab']]);
    await expect(ada.report(course)).rejects.toThrow('This course ended on');
    await expect(command(scene, 'change', { course: 'Lab', end: inMinutes(uppsala, 9) })).rejects.toMatchObject({
      code: 'courses/closed',
    });
  }));

it("shows another institution's users, says who is not shown, and outlasts a drain", () =>
  play(async (scene) => {
    const [uppsala, freiburg] = [scene.node('Uppsala'), scene.node('Freiburg')];
    const [ada, ben] = [await person(scene, 'ada', 'Uppsala'), await person(scene, 'ben', 'Uppsala')];
    const [cleo, dora] = [await person(scene, 'cleo', 'Freiburg'), await person(scene, 'dora', 'Freiburg')];
    await scene.world.until(freiburg.command('user-local-only', { login: 'dora', localOnly: true }));
    const course = await command(scene, 'create', { name: 'RNA', trainers: ['ada'], end: inMinutes(uppsala, 600) });
    expect((await cleo.send('GET', course.join_url)).text).toContain('Another institution serves your account');
    const newcomer = (scene.web as SimHttpServers).browser(freiburg);
    expect((await scene.world.until(newcomer('GET', course.join_url.replace(/^http:\/\/[^/]+/, '')))).text).toContain(
      `/network/institution?node=${uppsala.key.peerId}`,
    );
    for (const one of [ben, cleo, dora]) {
      expect((await one.send('POST', course.join_url)).status).toBe(303);
      await scene.dataset(one.user);
    }
    const shown = { ben: { ok: 1 }, cleo: { ok: 1 }, dora: expect.stringContaining('placement rules') };
    expect(summarise(await ada.report(course))).toEqual(shown);

    vi.spyOn(freiburg.services.domain.courseTally, 'tally').mockReturnValueOnce(new Promise(() => {}));
    expect(summarise(await ada.report(course))).toMatchObject({ cleo: expect.stringContaining('does not respond') });
    await scene.erase(dora.user, freiburg);
    expect(await command(scene, 'show', { course: 'RNA' })).toMatchObject({ participant_count: 2 });

    await scene.drain(uppsala);
    await scene.dataset(ben.user);
    expect(summarise(await ada.report(course))).toEqual({ ben: { ok: 2 }, cleo: { ok: 1 } });
    const left = await ben.send('POST', `/courses/${course.id}/leave`);
    expect(left).toMatchObject({ status: 503, text: expect.stringContaining('no longer see your jobs') });
    const report = await ada.report(course);
    expect(summarise(report)).toEqual({ ben: expect.stringContaining('is leaving'), cleo: { ok: 1 } });
    expect(report.recent_jobs.map(({ participant }) => participant)).toEqual(['cleo']);
  }));

it("is known at the institution's other nodes, which carry on after a drain", () =>
  play(
    async (scene) => {
      const [uppsala, lyon] = [scene.node('Uppsala'), scene.node('Lyon')];
      const [ada, cleo] = [await person(scene, 'ada', 'Lyon'), await person(scene, 'cleo', 'Freiburg')];
      const course = await command(scene, 'create', { name: 'RNA', trainers: ['ada'], end: inMinutes(uppsala, 600) });
      await scene.drain(uppsala);
      for (const one of [ada, cleo]) expect((await one.send('POST', course.join_url)).status).toBe(303);
      expect(ada.roles('routing')).toEqual(['training-rna']);
      expect((await cleo.send('GET', '/courses')).text).toContain('Leave the course');
      expect((await cleo.send('POST', `/courses/${course.id}/leave`)).status).toBe(200);
      expect(summarise(await ada.report(course))).toEqual({ ada: {} });
      await command(scene, 'end', { course: course.id }, lyon);
      expect(ada.roles('routing')).toEqual([]);
    },
    { Lyon: { institution: 'Uppsala' } },
  ));

it('tells other nodes of jobs only for a trainer, a current participant and a running course', () =>
  play(async (scene) => {
    const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
    const [ada, ben] = [await person(scene, 'ada', 'Uppsala'), await person(scene, 'ben', 'Freiburg')];
    const course = await command(scene, 'create', { name: 'RNA', trainers: ['ada'], end: inMinutes(uppsala, 600) });
    const ask = async (node: NodeMachine) => {
      await scene.world.pass(10_000);
      const request = { course: course.id, accounts: [ben.id], trainer: ada.id };
      const tally = await at(scene, node, async ({ neighbours }) =>
        neighbours.now.courseCalls?.tally(freiburg.key.peerId, request, new AbortController().signal),
      );
      return tally?.participants.map(({ is }) => is);
    };
    await ben.send('POST', course.join_url);
    expect(await ask(uppsala)).toEqual(['shown']);
    await expect(ask(lyon)).rejects.toMatchObject({ code: 'courses/not-found' });
    await scene.rehome(ada.user, lyon);
    expect(await ask(lyon)).toEqual(['shown']);
    await command(scene, 'change', { course: 'RNA', remove_participants: ['ben'] });
    expect(await ask(uppsala)).toEqual([]);
    await ben.send('POST', course.join_url);
    await command(scene, 'end', { course: 'RNA' });
    await expect(ask(uppsala)).rejects.toMatchObject({ code: 'courses/not-found' });
  }));
