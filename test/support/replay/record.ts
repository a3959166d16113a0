/**
 * `node dist/test/support/replay/record.js [PACKAGE]`: sends the request scenario and the cases of tools, jobs and
 * volunteers to a built release (this checkout by default), and writes the records that it lacks in test/data/releases.
 * The release's route table must be recorded already.
 */
import { readFileSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../processes.js';
import { parseJobCases } from './job-cases.js';
import { playJobCases } from './job-player.js';
import { ResponseNormaliser } from './normaliser.js';
import { RequestReplayer } from './player.js';
import {
  hasRecord,
  type RecordedHttpExchange,
  type RecordedToolRun,
  type RecordedVolunteer,
  readRecordedExchanges,
  writeRecordedExchanges,
  writeRecordedJobs,
  writeRecordedToolRuns,
  writeRecordedVolunteer,
} from './records.js';
import { computeRouteCoverage, findRouteForStep, readReleaseRoutes } from './routes.js';
import { describeRequest, parseScenario, type ReplayStep } from './steps.js';
import { listBundledTools, parseToolCases } from './tool-cases.js';
import { playToolCases, type ToolRun } from './tool-player.js';
import { VOLUNTEER_CASES } from './volunteer-cases.js';
import { VolunteerCasePlayer } from './volunteer-player.js';

const packageFolder = resolve(process.argv[2] ?? packageRoot());
const { version: release } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')) as {
  version: string;
};
const routes = readReleaseRoutes(release);
const scratch = scratchFolder('galaxy-replay-');

const readTestData = (name: string) => readFileSync(join(packageRoot(), 'test/data', name), 'utf8');
const isAtLeast = (version: string) => release.localeCompare(version, 'en', { numeric: true }) >= 0;

function isServed(step: ReplayStep): boolean {
  return step.since === undefined ? findRouteForStep(routes, step) !== undefined : isAtLeast(step.since);
}

async function recordRequests(): Promise<RecordedHttpExchange[]> {
  const player = new RequestReplayer({ folder: scratch.path, release, packageFolder });
  const normaliser = new ResponseNormaliser();
  const exchanges: RecordedHttpExchange[] = [];
  try {
    await player.start();
    for (const step of parseScenario(readTestData('request-scenario.txt')).filter(isServed)) {
      const missing = player.missingVariables(step);
      if (missing.length > 0) {
        console.log(`skipped, because nothing set ${missing.join(', ')}: ${describeRequest(step)}`);
        continue;
      }
      const responses = [...(await player.play(step))];
      const outcomes = new Map(responses.map(([caller, response]) => [caller, normaliser.summarise(response, step)]));
      exchanges.push({ step, outcomes });
    }
  } finally {
    await player.stop();
  }
  return exchanges;
}

async function recordTools(): Promise<RecordedToolRun[]> {
  const tools = listBundledTools(packageFolder);
  const cases = parseToolCases(readTestData('tool-cases.txt')).filter(
    ({ toolId, since = release }) => tools.includes(toolId) && isAtLeast(since),
  );
  const uncovered = tools.filter((id) => !cases.some(({ toolId }) => toolId === id));
  if (uncovered.length > 0) throw new Error(`test/data/tool-cases.txt has no case for ${uncovered.join(', ')}.`);
  const runs = await playToolCases(cases, { folder: join(scratch.path, 'tools'), release, packageFolder });
  return cases.map((toolCase) => {
    const { result, details } = runs.get(toolCase.text) as ToolRun;
    if (/"status":[^2]|"error"/.test(JSON.stringify(result))) console.log(`failed: ${toolCase.text}\n${details}`);
    return { toolCase, result };
  });
}

function recordJobs() {
  const cases = parseJobCases(readTestData('job-cases.txt')).filter(({ step }) => isServed(step));
  return playJobCases(cases, { folder: join(scratch.path, 'jobs'), release, packageFolder });
}

async function recordVolunteer(): Promise<RecordedVolunteer> {
  const module = join(packageFolder, 'dist/node/jobs/volunteers/compatibility.js');
  const { VOLUNTEER_FEATURES } = await import(pathToFileURL(module).href);
  const folder = join(realpathSync(scratch.path), 'volunteer');
  const player = await VolunteerCasePlayer.start(packageFolder, folder);
  const recorded: RecordedVolunteer = { features: VOLUNTEER_FEATURES, results: new Map() };
  try {
    for (const [name, volunteerCase] of VOLUNTEER_CASES) recorded.results.set(name, await player.play(volunteerCase));
  } finally {
    await player.stop();
  }
  return recorded;
}

function printCoverage(exchanges: readonly RecordedHttpExchange[]): void {
  const { served, onlyRefused, notRequested } = computeRouteCoverage(release, exchanges);
  for (const route of onlyRefused) console.log(`always rejected: ${route}`);
  for (const route of notRequested) console.log(`not requested: ${route}`);
  const requested = routes.length - notRequested.length;
  console.log(
    `Version ${release} has ${routes.length} routes: ${requested} were requested, ${served.length} with success.`,
  );
}

try {
  if (!hasRecord(release, 'tools.tsv')) writeRecordedToolRuns(release, await recordTools());
  if (!hasRecord(release, 'jobs.tsv')) writeRecordedJobs(release, await recordJobs());
  if (!hasRecord(release, 'volunteer.tsv')) writeRecordedVolunteer(release, await recordVolunteer());
  if (!hasRecord(release, 'requests.tsv')) writeRecordedExchanges(release, await recordRequests());
  printCoverage(readRecordedExchanges(release));
} finally {
  await killAllPrograms();
  scratch.remove();
}
