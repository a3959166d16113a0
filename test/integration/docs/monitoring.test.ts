/** docs/operate/monitoring.md, the alerts and the dashboard name the metrics that the programs declare, and Prometheus takes them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { createNode } from '../../../node/node.js';
import type { MetricDefinition } from '../../../protocol/ops/monitor/metrics.js';
import { NOT_READY_MESSAGES } from '../../../protocol/ops/monitor/readiness.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { startCoordinator } from '../../fixtures/coordinator/support.js';
import { cell, expectSection, ROOT, table, textOf } from '../../fixtures/docs/markdown.js';
import { newNodeOptions, promtool, QUIET, TOKEN } from '../../fixtures/protocol/ops/monitor/support.js';
import { scratchFolder } from '../../support/processes.js';
import { itWith } from '../../support/programs.js';

interface Rule {
  alert: string;
  expr: string;
  for?: string;
  labels: { severity: string };
  annotations: { summary: string; description: string; action: string };
}

interface Panel {
  title: string;
  targets?: { expr: string; legendFormat?: string }[];
}

const FILE = 'docs/operate/monitoring.md';
const ALERTS = 'docs/monitoring/alerts.yml';
const rules = (parse(textOf(ALERTS)) as { groups: { rules: Rule[] }[] }).groups.flatMap((group) => group.rules);
const { panels } = JSON.parse(textOf('docs/monitoring/grafana-dashboard.json')) as { panels: Panel[] };
const queries = panels.flatMap(({ title, targets = [] }) =>
  targets.map(({ expr, legendFormat = '' }) => ({
    title,
    legendFormat,
    expr: expr.replaceAll('$__rate_interval', '1m').replaceAll('$instance', '.*'),
  })),
);

const scratch = scratchFolder();
let ofNode: readonly MetricDefinition[] = [];
let ofCoordinator: readonly MetricDefinition[] = [];

beforeAll(async () => {
  const on = { 'metrics.token': TOKEN };
  const options = await newNodeOptions(join(scratch.path, 'node'), on);
  const node = await createNode(options, DataFolder.open(options.dataFolder, 'node'), QUIET);
  ofNode = node.parts.monitor.metrics?.declared() ?? [];
  await node.stop();
  const coordinator = await startCoordinator(join(scratch.path, 'coordinator'), on);
  ofCoordinator = coordinator.parts.monitor.metrics?.declared() ?? [];
  await coordinator.stop();
});
afterAll(() => scratch.remove());

/** Prometheus adds them to every series. */
const TARGET_LABELS = ['job', 'instance'];
const KEYWORDS = ['and', 'or', 'unless', 'bool', 'offset'];
const GROUPING = /\b(?:by|without|on|ignoring) *\(([^)]*)\)/g;

/** Series name → its labels. */
function knownSeries(): Map<string, readonly string[]> {
  const known = new Map<string, readonly string[]>([['up', []]]);
  for (const { name, type, labels } of [...ofNode, ...ofCoordinator]) {
    if (type !== 'histogram') known.set(name, labels);
    else
      known
        .set(`${name}_bucket`, [...labels, 'le'])
        .set(`${name}_sum`, labels)
        .set(`${name}_count`, labels);
  }
  return known;
}

/** The metrics and labels that an expression, or the text that is shown with it, names in vain. */
function unknownIn(expr: string, shown: string): string[] {
  const known = knownSeries();
  const bare = expr.replace(/"[^"]*"/g, '""').replace(/\[\w+\]/g, '');
  const selectors = [...bare.replace(GROUPING, '()').matchAll(/\b([a-z_]\w*)\b(?! *\()(?:\{([^}]*)\})?/g)];
  const unknown: string[] = [];
  const offered = new Set(TARGET_LABELS);
  for (const [, name = '', matchers = ''] of selectors) {
    if (KEYWORDS.includes(name)) continue;
    const labels = known.get(name);
    if (labels === undefined) unknown.push(name);
    for (const label of labels ?? []) offered.add(label);
    for (const label of matchers.match(/\w+/g) ?? []) {
      if (!TARGET_LABELS.includes(label) && !labels?.includes(label)) unknown.push(`${name}{${label}}`);
    }
  }
  const grouped = [...bare.matchAll(GROUPING)].flatMap(([, names = '']) => names.match(/\w+/g) ?? []);
  const named = [...shown.matchAll(/\$labels\.(\w+)|\{\{(\w+)\}\}/g)].map(([, rule, legend]) => rule ?? legend ?? '');
  return [...unknown, ...[...grouped, ...named].filter((label) => !offered.has(label))];
}

describe(FILE, () => {
  it('lists every metric of both programs', () => {
    const isIn = (list: readonly MetricDefinition[], { name }: MetricDefinition) =>
      list.some((other) => other.name === name);
    const render = (list: readonly MetricDefinition[]) =>
      table(
        ['metric', 'type', 'labels', 'what it says'],
        list.map(({ name, type, labels, help }) => [`\`${name}\``, type, labels.join(', '), cell(help)]),
      );
    expect(Math.min(ofNode.length, ofCoordinator.length)).toBeGreaterThan(40);
    expectSection(FILE, 'metrics of both', render(ofNode.filter((one) => isIn(ofCoordinator, one))));
    expectSection(FILE, 'metrics of a node', render(ofNode.filter((one) => !isIn(ofCoordinator, one))));
    expectSection(FILE, 'metrics of the coordinator', render(ofCoordinator.filter((one) => !isIn(ofNode, one))));
  });

  it('lists every reason for not being ready', () => {
    const rows = Object.entries(NOT_READY_MESSAGES).map(([code, message]) => [`\`${code}\``, message]);
    expectSection(FILE, 'reasons', table(['reason', 'what it says'], rows));
  });

  it('says of every alert what it means and what to do', () => {
    const rows = rules.map(({ alert, labels, for: after = 'at once', annotations: { description, action } }) => {
      expect(`${labels.severity}: ${description} | ${action}`, alert).toMatch(
        /^(warning|critical): .{20,}\. \| .{20,}\.$/,
      );
      return [`\`${alert}\``, labels.severity, after, cell(description), cell(action)];
    });
    expectSection(FILE, 'alerts', table(['alert', 'severity', 'fires after', 'what it means', 'what to do'], rows));
  });
});

describe('the alerts and the dashboard', () => {
  it('name only metrics and labels that there are', () => {
    const wrong = 'sum by (colour) (rate(galaxy_jobs{kind="tool"}[5m])) / galaxy_gone';
    expect(unknownIn(wrong, '{{size}} {{ $labels.state }}')).toEqual([
      'galaxy_jobs{kind}',
      'galaxy_gone',
      'colour',
      'size',
    ]);
    expect(Math.min(rules.length, queries.length)).toBeGreaterThan(20);
    expect([
      ...rules.flatMap(({ alert, expr, annotations }) =>
        unknownIn(expr, annotations.summary).map((one) => `${alert}: ${one}`),
      ),
      ...queries.flatMap(({ title, expr, legendFormat }) =>
        unknownIn(expr, legendFormat).map((one) => `${title}: ${one}`),
      ),
    ]).toEqual([]);
  });

  it('alert on every reason for not being ready but a drain', () => {
    const watched = rules.flatMap(({ expr }) => /reason=~"([^"]+)"/.exec(expr)?.[1]?.split('|') ?? []);
    // A full disk has an alert on the room that is left.
    expect([...watched, 'disk-full', 'draining', 'drained'].sort()).toEqual(Object.keys(NOT_READY_MESSAGES).sort());
  });

  itWith('promtool')('pass promtool, with the example configuration', () => {
    const file = join(scratch.path, 'panels.yml');
    const asRules = queries.map(({ expr }, index) => ({ record: `panel:number${index}`, expr }));
    writeFileSync(file, stringify({ groups: [{ name: 'panels', rules: asRules }] }));
    for (const command of [
      ['check', 'rules', '--lint-fatal', join(ROOT, ALERTS), file],
      ['check', 'config', join(ROOT, 'docs/monitoring/prometheus.yml')],
    ]) {
      const { status, said } = promtool(command);
      expect(status, said).toBe(0);
    }
  });

  itWith('promtool')('fire when they should, and stay quiet when all is well', () => {
    const { status, said } = promtool(['test', 'rules', join(ROOT, 'test/data/alerts-test.yml')]);
    expect(status, said).toBe(0);
  });
});
