/**
 * Plays the same random analyses on a Galaxy server and a node, and compares what a user sees after each step. See
 * docs/develop/testing.md.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { BrowserSession } from './analyses/browser-session.js';
import { compareRandomAnalysis, type Finding, shrinkFinding } from './analyses/comparison.js';

const USAGE =
  'Usage: npm run conformance:analyses -- GALAXY_URL NODE_URL [--seeds 1-200] [--steps 12] [--cases FOLDER] [--shrink]';

const print = (line: string) => process.stdout.write(`${line}\n`);

process.exitCode = await main();

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      seeds: { type: 'string', default: '1-200' },
      steps: { type: 'string', default: '12' },
      cases: { type: 'string' },
      shrink: { type: 'boolean', default: false },
    },
    allowPositionals: true,
  });
  const [galaxyUrl, nodeUrl] = positionals;
  const [first = Number.NaN, last = first] = values.seeds.split('-').map(Number);
  if (galaxyUrl === undefined || nodeUrl === undefined || !(first <= last && Number(values.steps) > 0)) {
    print(USAGE);
    return 2;
  }
  const servers = { galaxy: await BrowserSession.open(galaxyUrl), node: await BrowserSession.open(nodeUrl) };
  const counts = new Map<string, number>();
  let failures = 0;
  for (let seed = first; seed <= last; seed++) {
    let findings: Finding[];
    try {
      findings = await compareRandomAnalysis(servers, seed, Number(values.steps));
    } catch (error) {
      failures++;
      print(`Seed ${seed} did not finish: ${(error as Error).message}`);
      continue;
    }
    const unlisted = findings.filter(({ listed }) => listed === undefined);
    if (unlisted.length > 0) failures++;
    print(`Seed ${seed}: ${unlisted.length} unlisted and ${findings.length - unlisted.length} listed differences`);
    for (const finding of unlisted) {
      const shown = values.shrink && !counts.has(finding.kind) ? await shrinkFinding(servers, finding) : finding;
      report(shown, seed, values.cases);
    }
    for (const name of new Set(findings.map(({ kind, listed }) => listed ?? kind)))
      counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  for (const [name, count] of [...counts].sort()) print(`${String(count).padStart(5)}  ${name}`);
  print(`${last - first + 1 - failures} of ${last - first + 1} analyses have no unlisted difference.`);
  return failures === 0 ? 0 : 1;
}

function report({ kind, difference, steps, expected }: Finding, seed: number, folder: string | undefined): void {
  const { item, path, galaxy, node } = difference;
  print(`  ${kind}, at ${[item, ...path].join('/')} after ${JSON.stringify(steps.at(-1))}`);
  print(`    Galaxy: ${JSON.stringify(galaxy)}\n    node:   ${JSON.stringify(node)}`);
  if (folder === undefined) return;
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `${seed}-${kind.toLowerCase().replace(/[\W_]+/g, '-')}.json`);
  writeFileSync(
    file,
    `${JSON.stringify({ steps, expected: item === '' ? expected.items : { [item]: expected.items[item] } })}\n`,
  );
}
