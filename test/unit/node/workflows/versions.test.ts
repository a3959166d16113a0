/** Versions in the account's log: whole when they are long, in order, and not there until all of one has come. */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { readGa, writeGa } from '../../../../node/workflows/ga.js';
import { definitionOf, draftsOfVersion, versionsOf } from '../../../../node/workflows/versions.js';
import { Workflows, type WorkflowsDeps } from '../../../../node/workflows/workflows.js';
import { entrySchemas } from '../../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../../protocol/account/entry.js';
import { fold } from '../../../../protocol/log/fold.js';
import { hybridTime } from '../../../../protocol/log/hybrid-clock.js';
import { FoldedView } from '../../../../protocol/log/view.js';

const ACCOUNT = '0'.repeat(16);
const WORKFLOW = '1'.repeat(16);

function viewOf(drafts: readonly Draft[]): FoldedView {
  const entries = drafts.map(({ type, payload }, index) => {
    expect(entrySchemas[type as keyof typeof entrySchemas].safeParse(payload).error).toBeUndefined();
    const place = { account: ACCOUNT, epoch: 0, writer: 'a'.repeat(16), seq: index + 1, time: hybridTime(index, 0) };
    return { ...place, type, version: 1, payload };
  });
  return new FoldedView(ACCOUNT, fold(entries).values());
}

/** Nothing that packs well. */
function noise(lines: number): string {
  return Array.from({ length: lines }, (_, line) => createHash('sha256').update(String(line)).digest('hex')).join('\n');
}

it('keeps a long version whole, and each under its number', () => {
  const long = readGa({ name: 'Long', annotation: noise(3000), steps: {} });
  const short = readGa({ name: 'Short', steps: [{ type: 'data_input', label: 'reads' }] });
  const version = (id: string) => ({ id: id.repeat(16), workflow: WORKFLOW, createdAt: 1 });
  const first = draftsOfVersion(version('2'), long);
  expect(first.length).toBeGreaterThan(3);
  const view = viewOf([...first, ...draftsOfVersion(version('3'), short)]);
  expect(versionsOf(view, WORKFLOW).map(({ steps }) => steps)).toEqual([0, 1]);
  expect(writeGa(definitionOf(view, '2'.repeat(16)))).toEqual(writeGa(long));
  expect(definitionOf(view, '3'.repeat(16))).toEqual(readGa(writeGa(short)));
  expect(definitionOf(view, '3'.repeat(16))).toBe(definitionOf(view, '3'.repeat(16)));

  const partly = viewOf(first.slice(1));
  expect(versionsOf(partly, WORKFLOW)).toEqual([]);
  expect(() => definitionOf(partly, '2'.repeat(16))).toThrow(/no version of a workflow/);
});

it('finds a workflow by its UUID, or one within it, without unpacking any, and those that do not say theirs', () => {
  const [own, inner] = ['5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b002', '5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b003'];
  const within = { type: 'subworkflow', subworkflow: { name: 'Inner', uuid: inner, steps: {} } };
  const definition = readGa({ name: 'Outer', uuid: own, steps: [within] });
  const drafts: Draft[] = [
    { type: 'workflow.created', payload: { id: WORKFLOW, createdAt: 1, name: 'Outer' } },
    ...draftsOfVersion({ id: '2'.repeat(16), workflow: WORKFLOW, createdAt: 1 }, definition),
  ];
  const change = (type: string, fields: JsonObject) =>
    viewOf(drafts.map((one) => (one.type === type ? { type, payload: { ...one.payload, ...fields } } : one)));
  const workflows = new Workflows({} as WorkflowsDeps);
  const unreadable = change('workflow.definition', { definition: 'AAAA' });
  const unsaid = change('workflow.revised', { uuids: undefined as unknown as null });
  for (const view of [unreadable, unsaid]) {
    for (const uuid of [own, inner, inner.toUpperCase()]) expect(workflows.idOf(view, uuid)).toBe(WORKFLOW);
    expect(() => workflows.idOf(view, own.replace('5', '6'))).toThrow(/no workflow/);
  }
  expect(workflows.inner(unsaid, WORKFLOW, inner)?.name).toBe('Inner');
  expect(workflows.inner(unsaid, WORKFLOW, own)).toBeUndefined();
});
