/** A standalone sponsor with one user and new volunteers, as processes. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PoolInvitation } from '../../../node/commands/pool.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { type SpawnedProgram, scratchFolder, spawnProgram } from '../../support/processes.js';
import { signUpTestUser, startStandaloneTestNode } from '../../support/stand-alone.js';

const ADDRESS = '127.0.1.94';

export type Visitor = Awaited<ReturnType<typeof signUpTestUser>>['visitor'];

export interface BenchSponsor {
  visitor: Visitor;
  history: string;
  /** Starts the volunteers, each with as many cores as the sponsor has slots, and waits until all are connected. */
  startVolunteers(count: number): Promise<{ folder: string; program: SpawnedProgram }[]>;
}

/**
 * Runs `work`, and then removes all processes and files. `tools` has wrappers' texts. The runs of killed volunteers end
 * by themselves and write to the folder until then, for which `lingerMs` allows.
 */
export async function runWithSponsor<T>(
  { slots, tools, lingerMs = 0 }: { slots: number; tools: string[]; lingerMs?: number },
  work: (sponsor: BenchSponsor) => Promise<T>,
): Promise<T> {
  const scratch = scratchFolder('galaxy-bench-pool-');
  const [home, toolFolder] = [join(scratch.path, 'home'), join(scratch.path, 'tools')];
  const programs: SpawnedProgram[] = [];
  const startVolunteers = async (machines: number) => {
    const volunteers = [];
    for (let at = 0; at < machines; at++) {
      const terms = { machines: 1, validMs: 600_000 };
      const { invitation } = (await sendControlCommand(home, 'pool-invite', terms)) as PoolInvitation;
      const folder = join(scratch.path, `volunteer-${at}`);
      const flags = ['--data', folder, '--name', `pc-${at}`, '--cores', String(slots), '--no-only-on-mains'];
      const program = spawnProgram('galaxy-node', ['volunteer', ...flags, '--yes', '--json'], {
        input: `${invitation}\n`,
      });
      programs.push(program);
      volunteers.push({ folder, program });
    }
    await Promise.all(programs.map(({ ready }) => ready));
    return volunteers;
  };
  try {
    mkdirSync(toolFolder);
    for (const [at, text] of tools.entries()) writeFileSync(join(toolFolder, `tool${at}.xml`), text);
    const options = [
      `jobs.slots=${slots}`,
      `tools.folders=${JSON.stringify([toolFolder])}`,
      'tools.condaChannels=["conda-forge"]',
    ];
    const more = options.flatMap((option) => ['--set', option]);
    const { program, url } = await startStandaloneTestNode({ folder: home, listen: ADDRESS, more });
    programs.push(program);
    return await work({ ...(await signUpTestUser(url, 'anna')), startVolunteers });
  } finally {
    await Promise.all(programs.map((program) => program.killGroup()));
    await sleep(systemClock, lingerMs);
    scratch.remove();
  }
}
