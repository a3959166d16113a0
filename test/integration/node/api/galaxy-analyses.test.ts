/** Replays short analyses in which a node once differed from Galaxy. The expected items are those of Galaxy 26.1. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../../../bin/demo/loopback.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { AnalysisPlayer, type StepResult } from '../../../conformance/analyses/analysis-player.js';
import { BrowserSession } from '../../../conformance/analyses/browser-session.js';
import { listDifferences } from '../../../conformance/analyses/differences.js';
import { findListedDifference, LISTED_DIFFERENCES } from '../../../conformance/analyses/listed-differences.js';
import type { AnalysisStep } from '../../../conformance/analyses/steps.js';
import { scratchFolder } from '../../../support/processes.js';
import { type StandaloneTestNode, startStandaloneTestNode } from '../../../support/stand-alone.js';

const FOLDER = join(packageRoot(), 'test/conformance/analyses');
const scratch = scratchFolder();
let node: StandaloneTestNode;
let session: BrowserSession;

beforeAll(async () => {
  node = await startStandaloneTestNode({
    folder: scratch.path,
    listen: getLoopbackAddress(1, 98),
    more: ['--set', `tools.folders=${JSON.stringify([join(FOLDER, 'tools')])}`],
  });
  session = await BrowserSession.open(node.url);
});

afterAll(async () => {
  await node.program.stop();
  scratch.remove();
});

it.each(readdirSync(join(FOLDER, 'cases')))('shows what Galaxy shows after %s', async (file) => {
  const { steps, expected }: { steps: AnalysisStep[]; expected: StepResult['items'] } = JSON.parse(
    readFileSync(join(FOLDER, 'cases', file), 'utf8'),
  );
  const player = await AnalysisPlayer.begin(session);
  const results: StepResult[] = [];
  for (const step of steps) results.push(await player.play(step));
  const [before, shown] = results.slice(-2) as [StepResult, StepResult];
  const galaxy = { ...shown, rejection: '', items: { ...shown.items, ...expected } };
  const context = { step: steps.at(-1) as AnalysisStep, steps, before, shown };
  const found = listDifferences(galaxy, shown, new Set());
  expect(found.filter((one) => !findListedDifference({ ...one, ...context }))).toEqual([]);
});

it("gives an element that is structured like a sample that sample's tags and build, and no other's", async () => {
  const player = await AnalysisPlayer.begin(session);
  const elements = [
    { name: 'liver', text: 'a\n', ext: 'txt', tags: ['name:control'] },
    { name: 'heart', text: 'b\n', ext: 'txt', tags: ['name:treated'], dbkey: 'hg19' },
  ];
  await player.play({ id: 1, action: 'upload', type: 'list', file: { name: 'samples', elements } });
  const { items } = await player.play({ id: 2, action: 'tool', tool: 'mirror', inputs: { input: { item: '1.out' } } });
  expect(items['2.out']).toMatchObject({
    tags: [],
    elements: [
      { content: { tags: ['name:control'], build: '?' } },
      { content: { tags: ['name:treated'], build: 'hg19' } },
    ],
  });
});

it.each(Object.keys(LISTED_DIFFERENCES))('has the difference %s in the manual', (id) => {
  expect(readFileSync(join(packageRoot(), 'docs/reference/collections.md'), 'utf8')).toContain(`| \`${id}\` |`);
});
