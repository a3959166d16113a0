/** Workflows written by hand, and a scheduler around the job side of a node that runs them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Toolbox } from '../../../node/toolbox/tool.js';
import { openEngine } from '../../../node/toolbox/user-tool/quickjs.js';
import type { Connection, WorkflowDefinition, WorkflowStep } from '../../../node/workflows/definition.js';
import { Invocations, type NewInvocation } from '../../../node/workflows/invocations/invocations.js';
import { Scheduler } from '../../../node/workflows/invocations/scheduler.js';
import { StepRun } from '../../../node/workflows/invocations/step-run.js';
import type { InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { ANNA, HISTORY, nextId, type World } from '../jobs/world.js';

export function step(type: WorkflowStep['type'], more: Partial<WorkflowStep> = {}): WorkflowStep {
  const plain = { label: undefined, annotation: '', state: {}, connections: [], outputs: [], actions: [] };
  return { type, uuid: '', ...plain, when: undefined, position: null, rest: {}, ...more };
}

/** `from`: `{one: [0, 'output']}` connects the first step's output. */
export function toolStep(
  id: string,
  from: Record<string, [step: number, output: string]>,
  more: Partial<WorkflowStep> = {},
): WorkflowStep {
  return step('tool', { tool: { id, version: '1' }, connections: connections(from), ...more });
}

export function connections(from: Record<string, [step: number, output: string]>): Connection[] {
  return Object.entries(from).map(([input, [source, output]]) => ({ input, from: { step: source, output } }));
}

export function workflow(...steps: WorkflowStep[]): WorkflowDefinition {
  return { name: 'test', annotation: '', tags: [], uuid: '', steps, comments: [], rest: {} };
}

export function dataset(id: string): InvocationInput {
  return { kind: 'dataset', id };
}

export interface Engine {
  scheduler: Scheduler;
  invocations: Invocations;
  run(definition: WorkflowDefinition, given?: Partial<NewInvocation>): Promise<string>;
  /** Resolves when no more steps will be scheduled. */
  ended(id: string): Promise<NonNullable<InvocationRecord['ended']>>;
}

export const definitions = new Map<string, WorkflowDefinition>();

export interface EngineOptions {
  bringBlob?: (account: string, blob: string) => Promise<void>;
  /** The scheduler's time. */
  clock?: Clock;
}

export async function engineOf(
  world: World,
  toolbox: Toolbox,
  { bringBlob = () => Promise.reject(new Error('there is no other node')), clock = systemClock }: EngineOptions = {},
): Promise<Engine> {
  const definition = (_view: unknown, version: string) => definitions.get(version) as WorkflowDefinition;
  const { log, jobs, blobs, leases } = world;
  const steps = new StepRun({
    ...{ log, jobs, blobs, toolbox, clock: systemClock },
    bringBlob,
    tables: { table: () => undefined },
    notices: {
      drafts: async (_, jobs) => [{ type: 'notice.asked', payload: { id: nextId(), jobs: [...jobs], createdAt: 1 } }],
    },
    isolate: { evaluate: async (request) => (await openEngine()).evaluate(request) },
  });
  const scheduler = new Scheduler({ log, leases, jobs, steps, definition, clock, logger: silentLogger });
  await scheduler.start();
  scheduler.open();
  const invocations = new Invocations({ log, definition, ids: { next: nextId }, clock: systemClock });
  return {
    scheduler,
    invocations,
    async run(given, more = {}) {
      const version = nextId();
      definitions.set(version, given);
      const plain = { workflow: nextId(), version, history: HISTORY, inputs: {}, parameters: {}, replacements: {} };
      const [record] = await invocations.create(ANNA, [{ ...plain, useCached: false, ...more }]);
      return record?.id ?? '';
    },
    ended: (id) => world.until(async () => (await world.view()).get('invocation', id)?.ended),
  };
}

export async function uploaded(world: World, text: string): Promise<string> {
  const path = join(world.folder, `upload-${Math.abs(text.length)}-${text.charCodeAt(0)}`);
  writeFileSync(path, text);
  const item = { name: 'some lines', extension: 'txt', genomeBuild: '?', toPosixLines: true, spaceToTab: false };
  const { job, outputs } = await world.jobs.submitFetch(ANNA, {
    ...{ history: HISTORY, tool: '__DATA_FETCH__' as const },
    items: [{ ...item, autoDecompress: false, tags: [], source: { kind: 'file', path } }],
  });
  expect(await world.ended(job)).toMatchObject({ state: 'ok' });
  return outputs.output0 ?? '';
}
