/**
 * Tests workflow versions in the account log: large ones are stored intact, in order, and hidden until all their
 * entries arrive.
 */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import {
  buildWorkflowVersionDrafts,
  listWorkflowVersions,
  loadWorkflowDefinition,
} from '../../../../node/workflows/versions.js';
import { Workflows, type WorkflowsDeps } from '../../../../node/workflows/workflows.js';
import { logEntrySchemas } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import { formatHybridTime } from '../../../../protocol/log/hybrid-clock.js';
import { reduceLogEntriesToRecords } from '../../../../protocol/log/reduce.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';

const ACCOUNT = '0'.repeat(16);
const WORKFLOW = '1'.repeat(16);

function buildView(drafts: readonly DraftLogEntry[]): MaterialisedAccountView {
  const entries = drafts.map(({ type, payload }, index) => {
    expect(logEntrySchemas[type as keyof typeof logEntrySchemas].safeParse(payload).error).toBeUndefined();
    const place = {
      account: ACCOUNT,
      epoch: 0,
      writer: 'a'.repeat(16),
      seq: index + 1,
      time: formatHybridTime(index, 0),
    };
    return { ...place, type, version: 1, payload };
  });
  return new MaterialisedAccountView(ACCOUNT, reduceLogEntriesToRecords(entries).values());
}

/** Generates text that compresses poorly. */
function noise(lines: number): string {
  return Array.from({ length: lines }, (_, line) => createHash('sha256').update(String(line)).digest('hex')).join('\n');
}

it('stores a large version intact, and lists only complete versions in order', () => {
  const long = parseGaWorkflow({ name: 'Long', annotation: noise(3000), steps: {} });
  const short = parseGaWorkflow({ name: 'Short', steps: [{ type: 'data_input', label: 'reads' }] });
  const version = (id: string) => ({ id: id.repeat(16), workflow: WORKFLOW, createdAt: 1 });
  const first = buildWorkflowVersionDrafts(version('2'), long);
  expect(first.length).toBeGreaterThan(3);
  const view = buildView([...first, ...buildWorkflowVersionDrafts(version('3'), short)]);
  expect(listWorkflowVersions(view, WORKFLOW).map(({ steps }) => steps)).toEqual([0, 1]);
  expect(serializeGaWorkflow(loadWorkflowDefinition(view, '2'.repeat(16)))).toEqual(serializeGaWorkflow(long));
  expect(loadWorkflowDefinition(view, '3'.repeat(16))).toEqual(parseGaWorkflow(serializeGaWorkflow(short)));
  expect(loadWorkflowDefinition(view, '3'.repeat(16))).toBe(loadWorkflowDefinition(view, '3'.repeat(16)));

  const partly = buildView(first.slice(1));
  expect(listWorkflowVersions(partly, WORKFLOW)).toEqual([]);
  expect(() => loadWorkflowDefinition(partly, '2'.repeat(16))).toThrow(/no workflow version/);
});

it("finds a workflow by its own or a subworkflow's UUID, decompressing only versions without a UUID list", () => {
  const [own, inner] = ['5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b002', '5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b003'];
  const within = { type: 'subworkflow', subworkflow: { name: 'Inner', uuid: inner, steps: {} } };
  const definition = parseGaWorkflow({ name: 'Outer', uuid: own, steps: [within] });
  const drafts: DraftLogEntry[] = [
    { type: 'workflow.created', payload: { id: WORKFLOW, createdAt: 1, name: 'Outer' } },
    ...buildWorkflowVersionDrafts({ id: '2'.repeat(16), workflow: WORKFLOW, createdAt: 1 }, definition),
  ];
  const change = (type: string, fields: JsonObject) =>
    buildView(drafts.map((one) => (one.type === type ? { type, payload: { ...one.payload, ...fields } } : one)));
  const workflows = new Workflows({} as WorkflowsDeps);
  const unreadable = change('workflow.definition', { definition: 'AAAA' });
  const withoutUuids = change('workflow.revised', { uuids: undefined as unknown as null });
  for (const view of [unreadable, withoutUuids]) {
    for (const uuid of [own, inner, inner.toUpperCase()]) expect(workflows.idOf(view, uuid)).toBe(WORKFLOW);
    expect(() => workflows.idOf(view, own.replace('5', '6'))).toThrow(/no workflow/);
  }
  expect(workflows.inner(withoutUuids, WORKFLOW, inner)?.name).toBe('Inner');
  expect(workflows.inner(withoutUuids, WORKFLOW, own)).toBeUndefined();
});
