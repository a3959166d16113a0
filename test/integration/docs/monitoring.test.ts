/**
 * Checks that the manual, the alert rules and the Grafana dashboard match the declared metrics, and that promtool
 * accepts them.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { createNode } from '../../../node/node.js';
import type { MetricDefinition } from '../../../protocol/ops/monitor/metrics.js';
import { SERVER_NOT_READY_MESSAGES } from '../../../protocol/ops/monitor/readiness.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { startCoordinator } from '../../fixtures/coordinator/support.js';
import {
  escapeTableCell,
  expectSection,
  formatMarkdownTable,
  ROOT,
  readProjectFile,
} from '../../fixtures/docs/markdown.js';
import { JOBLESS_NODE_RUNTIME, newNodeOptions, promtool, TOKEN } from '../../fixtures/protocol/ops/monitor/support.js';
import { scratchFolder } from '../../support/processes.js';
import { itWithPrograms } from '../../support/programs.js';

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
const METRICS = 'docs/reference/metrics.md';
const ALERTS = 'docs/monitoring/alerts.yml';
const rules = (parse(readProjectFile(ALERTS)) as { groups: { rules: Rule[] }[] }).groups.flatMap(
  (group) => group.rules,
);
const { panels } = JSON.parse(readProjectFile('docs/monitoring/grafana-dashboard.json')) as { panels: Panel[] };
const queries = panels.flatMap(({ title, targets = [] }) =>
  targets.map(({ expr, legendFormat = '' }) => ({
    title,
    legendFormat,
    expr: expr.replaceAll('$__rate_interval', '1m').replaceAll('$instance', '.*'),
  })),
);

const scratch = scratchFolder();
let nodeMetrics: readonly MetricDefinition[] = [];
let coordinatorMetrics: readonly MetricDefinition[] = [];

beforeAll(async () => {
  const on = { 'metrics.token': TOKEN };
  const options = await newNodeOptions(join(scratch.path, 'node'), on);
  const node = await createNode(options, DataFolder.open(options.dataFolder, 'node'), JOBLESS_NODE_RUNTIME);
  nodeMetrics = node.parts.monitor.metrics?.declared() ?? [];
  await node.stop();
  const coordinator = await startCoordinator(join(scratch.path, 'coordinator'), on);
  coordinatorMetrics = coordinator.parts.monitor.metrics?.declared() ?? [];
  await coordinator.stop();
});
afterAll(() => scratch.remove());

/** Labels that Prometheus adds to every series. */
const TARGET_LABELS = ['job', 'instance'];
const KEYWORDS = ['and', 'or', 'unless', 'bool', 'offset'];
const GROUPING = /\b(?:by|without|on|ignoring) *\(([^)]*)\)/g;

/** Returns the labels of every declared series, by series name. */
function knownSeries(): Map<string, readonly string[]> {
  const known = new Map<string, readonly string[]>([['up', []]]);
  for (const { name, type, labels } of [...nodeMetrics, ...coordinatorMetrics]) {
    if (type !== 'histogram') known.set(name, labels);
    else
      known
        .set(`${name}_bucket`, [...labels, 'le'])
        .set(`${name}_sum`, labels)
        .set(`${name}_count`, labels);
  }
  return known;
}

/** Returns the undeclared metrics and labels that a PromQL expression or its display text refers to. */
function findUnknownNames(expr: string, shown: string): string[] {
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

describe('the monitoring documentation', () => {
  it('lists every metric of both programs', () => {
    const isIn = (list: readonly MetricDefinition[], { name }: MetricDefinition) =>
      list.some((other) => other.name === name);
    const render = (list: readonly MetricDefinition[]) =>
      formatMarkdownTable(
        ['metric', 'type', 'labels', 'description'],
        list.map(({ name, type, labels, help }) => [`\`${name}\``, type, labels.join(', '), escapeTableCell(help)]),
      );
    expect(Math.min(nodeMetrics.length, coordinatorMetrics.length)).toBeGreaterThan(40);
    expectSection(METRICS, 'metrics of both', render(nodeMetrics.filter((one) => isIn(coordinatorMetrics, one))));
    expectSection(METRICS, 'metrics of a node', render(nodeMetrics.filter((one) => !isIn(coordinatorMetrics, one))));
    expectSection(
      METRICS,
      'metrics of the coordinator',
      render(coordinatorMetrics.filter((one) => !isIn(nodeMetrics, one))),
    );
  });

  it('lists every reason for not being ready', () => {
    const rows = Object.entries(SERVER_NOT_READY_MESSAGES).map(([code, message]) => [`\`${code}\``, message]);
    expectSection(FILE, 'reasons', formatMarkdownTable(['reason', 'description'], rows));
  });

  it('documents the meaning of every alert and what to do', () => {
    const rows = rules.map(({ alert, labels, for: after = 'immediately', annotations: { description, action } }) => {
      expect(`${labels.severity}: ${description} | ${action}`, alert).toMatch(
        /^(warning|critical): .{20,}\. \| .{20,}\.$/,
      );
      return [`\`${alert}\``, labels.severity, after, escapeTableCell(description), escapeTableCell(action)];
    });
    expectSection(
      FILE,
      'alerts',
      formatMarkdownTable(['alert', 'severity', 'fires after', 'what it means', 'what to do'], rows),
    );
  });
});

describe('the alerts and the dashboard', () => {
  it('refer only to existing metrics and labels', () => {
    const wrong = 'sum by (colour) (rate(galaxy_jobs{kind="tool"}[5m])) / galaxy_gone';
    expect(findUnknownNames(wrong, '{{size}} {{ $labels.state }}')).toEqual([
      'galaxy_jobs{kind}',
      'galaxy_gone',
      'colour',
      'size',
    ]);
    expect(Math.min(rules.length, queries.length)).toBeGreaterThan(20);
    expect([
      ...rules.flatMap(({ alert, expr, annotations }) =>
        findUnknownNames(expr, annotations.summary).map((one) => `${alert}: ${one}`),
      ),
      ...queries.flatMap(({ title, expr, legendFormat }) =>
        findUnknownNames(expr, legendFormat).map((one) => `${title}: ${one}`),
      ),
    ]).toEqual([]);
  });

  it('cover every reason for not being ready except a drain', () => {
    const watched = rules.flatMap(({ expr }) => /reason=~"([^"]+)"/.exec(expr)?.[1]?.split('|') ?? []);
    // `disk-full` is covered by a separate alert on free space.
    expect([...watched, 'disk-full', 'draining', 'drained'].sort()).toEqual(
      Object.keys(SERVER_NOT_READY_MESSAGES).sort(),
    );
  });

  itWithPrograms('promtool')('pass promtool, with the example configuration', () => {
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

  itWithPrograms('promtool')('fire when they should, and stay quiet on a healthy network', () => {
    const { status, said } = promtool(['test', 'rules', join(ROOT, 'test/data/alerts-test.yml')]);
    expect(status, said).toBe(0);
  });
});
