/** Plays an analysis on two servers, and shrinks it to the steps that a difference needs. */
import { SimRandom } from '../../sim/random.js';
import { AnalysisPlayer, MissingItemError, type StepResult } from './analysis-player.js';
import type { BrowserSession } from './browser-session.js';
import { type Difference, getDifferenceKind, listDifferences } from './differences.js';
import { findListedDifference } from './listed-differences.js';
import { StepChooser } from './step-chooser.js';
import { type AnalysisStep, listSourceSteps } from './steps.js';

export interface ServerPair {
  galaxy: BrowserSession;
  node: BrowserSession;
}

export interface Finding {
  kind: string;
  /** The id of the row in docs/reference/collections.md, if it has one. */
  listed: string | undefined;
  difference: Difference;
  /** The analysis up to the step that has caused it. */
  steps: AnalysisStep[];
  /** What Galaxy showed after that step. */
  expected: StepResult;
}

const EDITED_KEYS: Record<string, string> = { name: 'name', tags: 'tags', visible: 'visible', build: 'genome_build' };

class Comparison {
  readonly steps: AnalysisStep[] = [];
  readonly findings: Finding[] = [];
  /** An item that differs is left alone from then on, so that each difference is reported at its cause. */
  private readonly ignored = new Set<string>();
  private last: StepResult = { items: {}, panel: [] };

  private constructor(private readonly players: [galaxy: AnalysisPlayer, node: AnalysisPlayer]) {}

  static async begin({ galaxy, node }: ServerPair): Promise<Comparison> {
    return new Comparison([await AnalysisPlayer.begin(galaxy), await AnalysisPlayer.begin(node)]);
  }

  get equalItems(): StepResult['items'] {
    return Object.fromEntries(Object.entries(this.last.items).filter(([name]) => !this.ignored.has(name)));
  }

  async play(step: AnalysisStep): Promise<void> {
    const [expected, actual] = await Promise.all([this.players[0].play(step), this.players[1].play(step)]);
    this.steps.push(step);
    const before = this.last;
    this.last = expected;
    for (const difference of listDifferences(expected, actual, this.ignored)) {
      const kind = getDifferenceKind(step, difference);
      const listed = findListedDifference({ ...difference, step, steps: this.steps, before, shown: actual });
      if (!this.findings.some((one) => one.kind === kind && one.listed === listed))
        this.findings.push({ kind, listed, difference, steps: [...this.steps], expected });
      if (!(await this.align(difference))) this.ignored.add(difference.item);
    }
    // What a step has changed at only one server is a consequence of the other's rejection.
    if (Boolean(expected.rejection) !== Boolean(actual.rejection))
      for (const { item } of listDifferences(
        { ...expected, rejection: '' },
        { ...actual, rejection: '' },
        this.ignored,
      ))
        this.ignored.add(item);
    for (const name of [expected, actual].flatMap(({ items, panel }) => [...Object.keys(items), ...panel]))
      if (![expected, actual].every(({ items }) => name in items)) this.ignored.add(name);
  }

  /** Edits the node's item to what Galaxy shows, if a user could, so that later steps can still use it. */
  private async align({ item, path, field, galaxy }: Difference): Promise<boolean> {
    const key = EDITED_KEYS[field.replace('element ', '')];
    if (key === undefined) return false;
    await this.players[1].change({ item, path }, 'PUT', { [key]: galaxy });
    return true;
  }
}

export async function compareRandomAnalysis(servers: ServerPair, seed: number, length: number): Promise<Finding[]> {
  const comparison = await Comparison.begin(servers);
  const chooser = new StepChooser(new SimRandom(`analysis ${seed}`));
  const { steps } = comparison;
  while (steps.length < length) {
    for (const action of chooser.choose(steps, comparison.equalItems)) {
      await comparison.play({ id: steps.length + 1, ...action });
    }
  }
  return comparison.findings;
}

export async function compareAnalysis(servers: ServerPair, steps: readonly AnalysisStep[]): Promise<Finding[]> {
  const comparison = await Comparison.begin(servers);
  for (const step of steps) await comparison.play(step);
  return comparison.findings;
}

/** Removes each step, with those that need it, if the same kind of difference remains. */
export async function shrinkFinding(servers: ServerPair, finding: Finding): Promise<Finding> {
  let shortest = finding;
  const attempt = async (steps: AnalysisStep[]) => {
    if (steps.at(-1) !== finding.steps.at(-1) || steps.length >= shortest.steps.length) return;
    const found = await compareAnalysis(servers, steps).catch((error: unknown) => {
      if (error instanceof MissingItemError) return [];
      throw error;
    });
    shortest = found.find(({ kind, listed }) => kind === finding.kind && listed === finding.listed) ?? shortest;
  };
  await attempt(listAncestors(finding));
  for (const { id } of shortest.steps.toReversed()) await attempt(withoutStep(shortest.steps, id));
  return shortest;
}

/** Lists the last step and the one that made the differing item, with the steps whose items they need. */
function listAncestors({ steps, difference }: Finding): AnalysisStep[] {
  const needed = new Set([steps.at(-1)?.id, Number.parseInt(difference.item, 10)]);
  for (const step of steps.toReversed())
    if (needed.has(step.id)) for (const id of listSourceSteps(step)) needed.add(id);
  return steps.filter(({ id }) => needed.has(id));
}

function withoutStep(steps: readonly AnalysisStep[], id: number): AnalysisStep[] {
  const removed = new Set([id]);
  for (const step of steps) if (listSourceSteps(step).some((source) => removed.has(source))) removed.add(step.id);
  return steps.filter((step) => !removed.has(step.id));
}
