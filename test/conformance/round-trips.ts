/**
 * Starts a real Galaxy, a real Tool Shed and a node, and takes random workflows, runs and histories from each server to
 * the other and back. See docs/develop/testing.md. `--count=FILE` writes the counts to a file for test/run.ts.
 */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { takeOwnPort } from '../support/own-port.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import type { TestStageCounts } from '../support/stages/stage-count.js';
import { checkPlanemoRun } from './round-trips/planemo-run.js';
import { PythonServers } from './round-trips/python-servers.js';
import { installTools, publishTools, startNode } from './round-trips/set-up.js';
import { playTrips, type TripResult } from './round-trips/trips.js';

const USAGE = 'Usage: GALAXY_TEST_GALAXY=ENVIRONMENT npm run conformance:round-trips -- [--seeds 1-10]';
const PROBLEMS_SHOWN_MAX = 12;

const print = (line: string) => process.stdout.write(`${line}\n`);
const counts: TestStageCounts = { passed: 0, failed: 0, skipped: [] };

process.exitCode = await main();

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: { seeds: { type: 'string', default: process.env.GALAXY_TEST_TRIPS ?? '1-10' }, count: { type: 'string' } },
  });
  const [first = Number.NaN, last = first] = values.seeds.split('-').map(Number);
  const environment = process.env.GALAXY_TEST_GALAXY && resolve(process.env.GALAXY_TEST_GALAXY);
  if (!(first <= last) || (!environment && values.count === undefined)) {
    print(USAGE);
    return 2;
  }
  if (environment) await playAll(environment, first, last);
  else counts.skipped.push('round trips (needs GALAXY_TEST_GALAXY)');
  if (values.count !== undefined) writeFileSync(values.count, JSON.stringify(counts));
  print(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped.length} skipped`);
  return counts.failed === 0 ? 0 : 1;
}

async function playAll(environment: string, first: number, last: number): Promise<void> {
  const scratch = scratchFolder('galaxy-round-trips-');
  const python = new PythonServers(environment, scratch.path);
  const stop = async () => {
    await python.stop();
    await killAllPrograms();
    scratch.remove();
  };
  // The servers have their own process groups, which a signal for this one does not reach.
  for (const signal of ['SIGINT', 'SIGTERM'])
    process.once(signal, () => void stop().then(() => process.kill(process.pid, signal)));
  try {
    const [shedAddress, galaxyAddress] = [1, 2].map((host) => `${getLoopbackAddress(21, host)}:${takeOwnPort()}`) as [
      string,
      string,
    ];
    const shedUrl = `http://${shedAddress}`;
    const startShed = async () => {
      const started = await python.startToolShed(shedAddress);
      await publishTools(python, started, join(scratch.path, 'tools'));
      return started;
    };
    const [shed, galaxy, node] = await Promise.all([
      startShed(),
      python.startGalaxy(galaxyAddress, shedUrl),
      startNode(join(scratch.path, 'node'), getLoopbackAddress(21, 3), shedUrl),
    ]);
    const servers = { galaxy, node, shedUrl };
    for (const server of [galaxy, node]) await installTools(server, shed);
    for (const [index, server] of [galaxy, node].entries()) {
      const problems = await checkPlanemoRun(python, servers, server, join(scratch.path, `planemo-${index}`)).catch(
        toProblems,
      );
      report({ name: `Planemo runs a node's workflow at ${server.name}`, problems });
    }
    // Galaxy often waits for one of its queues, so both directions run side by side.
    const playSeeds = async (start: 'node' | 'galaxy') => {
      for (let seed = first; seed <= last; seed++) {
        const failure = (error: Error) => [
          { name: `Seed ${seed} from ${servers[start].name}`, problems: toProblems(error) },
        ];
        for (const result of await playTrips(servers, seed, start).catch(failure)) report(result);
      }
    };
    await Promise.all([playSeeds('node'), playSeeds('galaxy')]);
  } finally {
    await stop();
  }
}

function toProblems({ message }: Error): string[] {
  return [message];
}

function report({ name, problems }: TripResult): void {
  counts[problems.length === 0 ? 'passed' : 'failed'] += 1;
  print(`${problems.length === 0 ? '✓' : ' ×'} ${name}`);
  for (const problem of problems.slice(0, PROBLEMS_SHOWN_MAX)) print(`    ${problem}`);
}
