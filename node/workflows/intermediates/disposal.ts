/** Tells the job cache which outputs of a step a run does not keep. No I/O. */
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { OutputDisposal } from '../../jobs/submit/job-cache.js';
import type { ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { findRunWithIntermediates } from './kept-outputs.js';

/** Whether the workflow of the outermost run has an action that deletes its unmarked outputs. */
export function deletesIntermediates(view: AccountView, record: InvocationRecord | undefined): boolean {
  if (record?.parent === undefined) return record?.tidy === true;
  return deletesIntermediates(view, view.get('invocation', record.parent.invocation));
}

/** Returns undefined if the run keeps all outputs. */
export function getOutputDisposal(
  { view, record, definition: { steps } }: ResolvedWorkflowInvocation,
  step: number,
  blobs: Pick<BlobStore, 'has'>,
): OutputDisposal | undefined {
  const isTidy = deletesIntermediates(view, record);
  if (!isTidy && findRunWithIntermediates(view, record) === undefined) return undefined;
  const read = steps.flatMap(({ connections }) =>
    connections.flatMap(({ from }) => (from.step === step ? from.output : [])),
  );
  const deleted = new Set(isTidy ? read : []).difference(new Set(steps[step]?.outputs.map(({ output }) => output)));
  return { isDeletedByWorkflow: (name) => deleted.has(name), hasBlob: (blob) => blobs.has(blob) };
}
