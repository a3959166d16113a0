/** Makes every background task of a simulated network fail, and checks that each is reported and resumes. */

import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BUSY_LAG_MS } from '../../../node/peers/dial-pace.js';
import { ROOT, readProjectFile } from '../../fixtures/docs/markdown.js';
import { FaultInjector } from '../../sim/faults.js';
import { RandomInstitutions } from '../../sim/institutions.js';
import type { SimMachine } from '../../sim/machine.js';
import type { NodeMachine, NodeSetup } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import type { SimResearcher } from '../../sim/researcher.js';
import { COMMON_OPTIONS, settleAndCheck } from '../../sim/simulation.js';
import { CoordinatorPair } from '../../sim/standby/pair.js';
import {
  HISTORY_USE_TASK,
  INTERMEDIATE_PURGE_TASK,
  KEY_SHARING_TASK,
  RARE_JOB_TASKS,
  RARE_LOG_TASKS,
  RECOMPUTE_TASK,
  REUSE_TASK,
} from '../../sim/task-faults.js';
import { SimUserPopulation } from '../../sim/user-population.js';
import { SimCluster } from '../../sim/world.js';
import { LOCAL_AUTHENTICATOR, writeAuthConf } from '../../support/ldap-server.js';
import { scratchFolder } from '../../support/processes.js';

/** The tasks that no scripted scenario runs. This list may only shrink: extend the scenario for a new task. */
const NOT_SIMULATED = [
  // These need a program, a service or a tool that the simulated network lacks.
  'fetch the location database',
  'fetch visualisations',
  'measure the store',
  'merge usage records',
  'reconcile with the bucket',
  'running a collection operation',
  'sending e-mail',
  'sending job notification e-mails',
  'starting a conversion',
  'update the dashboard',
  'watch a game day',
  // These start only after events that the scenario does not reliably cause.
  'fetch a restricted log',
  'merge received entries',
  'record entries pending for a new home',
  'report an account to the restored directory',
  'sign the placement rule again',
];

const LEFT_OUT = [
  ...NOT_SIMULATED,
  KEY_SHARING_TASK,
  REUSE_TASK,
  RECOMPUTE_TASK,
  HISTORY_USE_TASK,
  INTERMEDIATE_PURGE_TASK,
  ...RARE_LOG_TASKS,
  ...Object.values(RARE_JOB_TASKS).flat(),
];

const SEED = 'failing tasks';
const TOOLS: NodeSetup = { tools: [{ id: 'caller', version: '1.0' }] };
const SIBLING = { ...TOOLS, institution: 'Uppsala' };
/** One institution has three nodes, so that it can have a local-only account. */
const SETUPS = { Uppsala: SIBLING, Freiburg: SIBLING, Lyon: SIBLING, Delft: TOOLS, Porto: TOOLS };

/** A directory that applies to no user, so the simulated node never connects to it. */
const UNUSED_DIRECTORY = `<authenticator><type>ldap</type><filter>False</filter><options><server>ldaps://127.0.0.1:1</server>
  <bind-user>uid={username}</bind-user><bind-password>{password}</bind-password></options></authenticator>`;

/** Lists the names that the source passes to `BackgroundTasks.repeat` and `retry`, their wrappers, and supervised timers. */
function listTaskNames(): string[] {
  const files = ['coordinator', 'node', 'protocol'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .map((file) => readProjectFile(join(folder, file))),
  );
  const calls = files.flatMap((text) => [
    ...text.matchAll(/(?:(?:\.repeat|\.retry\w*|startSupervisedTimer)\(\s*|TASK_NAME = )(['"])(.+?)\1[,;]/g),
  ]);
  return [...new Set(calls.map(([, , name]) => name as string))].sort();
}

it('every background task is reported when it keeps failing, and then resumes and does its work', async () => {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const authConf = writeAuthConf(join(scratch.path, 'auth_conf.xml'), UNUSED_DIRECTORY, LOCAL_AUTHENTICATOR);
  const options = { 'accounts.authConf': authConf, 'accounts.recheckSeconds': 30 };
  const world = await SimCluster.create({
    seed: SEED,
    nodes: 5,
    setups: { ...SETUPS, Delft: { ...TOOLS, options } },
    successorOf: () => TOOLS,
    nodeOptions: {
      ...COMMON_OPTIONS.nodeOptions,
      'replication.compareHours': 0.05,
      'jobs.slots': 2,
      'jobs.lend': true,
      'jobs.offload': true,
    },
    coordinatorOptions: { ...COMMON_OPTIONS.coordinatorOptions, 'dashboard.enabled': true },
  });
  onTestFinished(() => world.end());
  const machines: SimMachine[] = [];
  const failEveryTask = (machine: SimMachine) => {
    machine.tasks.failsEveryTask = true;
    machines.push(machine);
  };
  failEveryTask(world.coordinator);
  world.forEveryNode(failEveryTask);
  const community = new SimUserPopulation(world, new RandomInstitutions(0, new SimRandom(SEED)), 5);
  const faults = new FaultInjector(world, community, new SimRandom(SEED));
  const pair = new CoordinatorPair(world, true);
  const work = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      await world.until(Promise.all(community.users.map((user) => community.act(user))));
      await world.pass(5000);
    }
  };
  await world.found();
  await world.pass(60_000);
  await community.found();
  const [first, fourth, fifth] = [0, 3, 4].map((index) => world.nodes[index]) as [
    NodeMachine,
    NodeMachine,
    NodeMachine,
  ];
  const [mover, local] = [community.users[0], community.users[4]] as [SimResearcher, SimResearcher];
  const volunteer = await world.until(world.volunteers.invite(first));
  failEveryTask(volunteer);
  await world.until(volunteer.start());
  await world.until(volunteer.running.connected);
  mkdirSync(`${fourth.folder}-disk`);
  await world.until(fourth.command('storage-add', { folder: `${fourth.folder}-disk` }));
  await world.until(local.getReady(first));
  await world.until(first.command('user-local-only', { login: local.name, localOnly: true }));
  local.isLocalOnly = true;
  await world.until(local.uploadAnywhere());
  const standby = pair.machineFor((await world.until(world.coordinator.running.addStandby('Basel'))).roster);
  failEveryTask(standby);
  world.coordinators.push(standby);
  await world.until(standby.start());
  await pair.untilFollowing();
  await world.until(community.analyses.invoke(mover));
  await work(6);

  // A home is cut off while jobs run, so that its user moves, and its entries are merged later.
  await world.until(world.coordinator.running.rehome({ login: mover.name }, fourth.key.peerId));
  await world.pass(30_000);
  fourth.runMs = 20_000;
  await world.until(community.analyses.runChain(mover));
  faults.isolate(fourth);
  await world.until(mover.tolerating(mover.comeBack()));
  await work(6);
  await world.until(faults.mendAll());
  await work(6);

  // A node is away for long enough to be declared dead, and restarts with unfinished jobs.
  await world.until(local.tolerating(community.analyses.runChain(local)));
  first.kill();
  await work(6);
  await world.until(first.start());
  await work(6);

  faults.losses.drain(fifth);
  await world.until(faults.mendAll());
  expect(world.nodes).not.toContain(fifth);

  const former = world.coordinator;
  await world.until(pair.promote());
  await world.pass(60_000, () => world.coordinator !== former);
  await pair.untilFollowing();
  await work(2);

  // A node starts on a busy machine that cannot reach the coordinator, so that it waits before it dials.
  fourth.kill();
  fourth.lagMs = BUSY_LAG_MS;
  faults.isolate(fourth);
  await world.until(fourth.start());
  await world.pass(10_000);
  fourth.lagMs = undefined;
  await world.until(faults.mendAll());
  await work(2);

  const names = listTaskNames();
  const listNotResumed = () =>
    names.filter((name) => !LEFT_OUT.includes(name) && !machines.some(({ tasks }) => tasks.resumed.has(name)));
  // Some tasks wait minutes between attempts.
  for (let minutes = 0; minutes < 10 && listNotResumed().length > 0; minutes++) await world.pass(60_000);
  expect.soft(listNotResumed()).toEqual([]);
  // A name that is not constant text would escape this test, and would be an unbounded metric label.
  const known = [...LEFT_OUT, ...machines.flatMap(({ tasks }) => [...tasks.seen])];
  expect.soft(known.filter((name) => !names.includes(name))).toEqual([]);

  for (const { tasks } of machines) tasks.failsEveryTask = false;
  await settleAndCheck(world, community, faults);
});
