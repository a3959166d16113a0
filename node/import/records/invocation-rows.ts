/** Reads the rows of workflow invocations, with those of their subworkflows. */
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { listNumbers } from './row-values.js';

export const SUBINVOCATION_TABLE = 'workflow_invocation_to_subworkflow_invocation_association';

export type InvocationRows = Awaited<ReturnType<typeof readInvocationRows>>;

export async function readInvocationRows(database: GalaxyDatabase, roots: readonly number[]) {
  const ids = new Set(roots);
  let children: GalaxyRow[] = [];
  for (let next = [...ids]; next.length > 0;) {
    const found = await database.select(SUBINVOCATION_TABLE, { workflow_invocation_id: next });
    children = children.concat(found);
    next = listNumbers(found, 'subworkflow_invocation_id').filter((id) => !ids.has(id));
    for (const id of next) ids.add(id);
  }
  const read = (table: string) => database.select(table, { workflow_invocation_id: [...ids] });
  const invocations = await database.select('workflow_invocation', { id: [...ids] });
  const workflows = listNumbers(invocations, 'workflow_id');
  const versions = await database.select('workflow', { id: workflows }, ['id', 'stored_workflow_id']);
  const stored = { id: listNumbers(versions, 'stored_workflow_id') };
  const steps = await read('workflow_invocation_step');
  const ofSteps = { workflow_invocation_step_id: listNumbers(steps, 'id') };
  const groups = { implicit_collection_jobs_id: listNumbers(steps, 'implicit_collection_jobs_id') };
  const stepColumns = ['id', 'workflow_id', 'order_index', 'uuid'];
  return {
    invocations,
    children,
    versions,
    storedWorkflows: await database.select('stored_workflow', stored, ['id', 'user_id']),
    workflowSteps: await database.select('workflow_step', { workflow_id: workflows }, stepColumns),
    steps,
    groupJobs: await database.select('implicit_collection_jobs_job_association', groups),
    stepDatasets: await database.select('workflow_invocation_step_output_dataset_association', ofSteps),
    stepCollections: await database.select('workflow_invocation_step_output_dataset_collection_association', ofSteps),
    parameters: await read('workflow_request_input_parameters'),
    inputDatasets: await read('workflow_request_to_input_dataset'),
    inputCollections: await read('workflow_request_to_input_collection_dataset'),
    inputValues: await read('workflow_request_input_step_parameter'),
    outputValues: await read('workflow_invocation_output_value'),
    messages: await read('workflow_invocation_message'),
  };
}
