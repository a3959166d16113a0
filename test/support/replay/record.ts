/**
 * `node dist/test/support/replay/record.js [PACKAGE]`: sends the request scenario to a built release (this checkout by
 * default), and records the outcomes in test/data/releases. The release's route table must be recorded already.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../processes.js';
import { RequestReplayer } from './player.js';
import { type RecordedHttpExchange, writeRecordedExchanges } from './records.js';
import { computeRouteCoverage, findRouteForStep, readReleaseRoutes } from './routes.js';
import { parseScenario, type ReplayStep } from './steps.js';

const packageFolder = resolve(process.argv[2] ?? packageRoot());
const { version: release } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')) as {
  version: string;
};
const scenario = parseScenario(readFileSync(join(packageRoot(), 'test/data/request-scenario.txt'), 'utf8'));
const routes = readReleaseRoutes(release);
const scratch = scratchFolder();
const exchanges: RecordedHttpExchange[] = [];

function isServed(step: ReplayStep): boolean {
  if (step.since === undefined) return findRouteForStep(routes, step) !== undefined;
  return release.localeCompare(step.since, 'en', { numeric: true }) >= 0;
}

try {
  const player = new RequestReplayer({ folder: scratch.path, release, packageFolder });
  await player.start();
  for (const step of scenario.filter(isServed)) {
    const missing = player.missingVariables(step);
    if (missing.length > 0) {
      console.log(`skipped, because nothing set ${missing.join(', ')}: ${step.method} ${step.path}`);
      continue;
    }
    const outcomes = await player.play(step);
    for (const { status, shape } of outcomes.values()) {
      const isOmitted = (path: string) => status < 400 && path !== '' && step.only?.test(path) === false;
      for (const path of [...shape.keys()].filter(isOmitted)) shape.delete(path);
    }
    exchanges.push({ step, outcomes });
  }
} finally {
  await killAllPrograms();
  scratch.remove();
}

writeRecordedExchanges(release, exchanges);
const { served, onlyRefused, notRequested } = computeRouteCoverage(release, exchanges);
for (const route of onlyRefused) console.log(`always rejected: ${route}`);
for (const route of notRequested) console.log(`not requested: ${route}`);
const requested = routes.length - notRequested.length;
console.log(
  `Version ${release} has ${routes.length} routes: ${requested} were requested, ${served.length} with success.`,
);
