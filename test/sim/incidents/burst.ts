/**
 * Users submit jobs for so long that pushes are batched and their positions are no longer saved each time. Then the
 * home, a holder or both crash inside a write.
 */
import { PUSH_BURST } from '../../../protocol/log/push-allowance.js';
import type { NodeMachine } from '../node-machine.js';
import { createFileOwner, type Incident } from './incident.js';

const USERS = 2;
const ROUNDS_AFTER_CRASH = 3;
/** Short, so that results are part of the stream. */
const JOB_MS = 100;
const RECOVERY_MS = 15_000;

export const crashInBurst: Incident = async (scene) => {
  const { world, chance } = scene;
  const home = chance.pick(world.nodes) as NodeMachine;
  const owners: Awaited<ReturnType<typeof createFileOwner>>[] = [];
  while (owners.length < USERS) owners.push(await createFileOwner(scene, home, owners.length > 0 && chance.is(0.3)));
  const submitRounds = async (rounds: number) => {
    for (let round = 0; round < rounds && home.isRunning; round++) {
      await world.until(Promise.all(owners.map((owner) => owner?.user.tolerating(owner.user.runTool(owner.history)))));
      await world.pass(JOB_MS);
    }
  };
  for (const node of world.nodes) node.runMs = JOB_MS;
  await submitRounds(PUSH_BURST + chance.int(0, 5));
  const machines = [world.coordinator, ...world.nodes];
  const first = chance.pick(machines);
  const victims = machines.filter((machine) => machine === first || chance.is(0.4));
  for (const machine of victims) machine.diesAtWrite = true;
  await submitRounds(ROUNDS_AFTER_CRASH);
  await world.pass(chance.int(0, RECOVERY_MS));
  for (const machine of victims) machine.diesAtWrite = false;
  await world.until(Promise.all(victims.map((machine) => machine.isRunning || machine.start())));
  await world.pass(RECOVERY_MS);
  for (const node of world.nodes) node.runMs = undefined;
};
