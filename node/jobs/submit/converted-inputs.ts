/** Names the converted datasets that a job reads in place of its inputs. The job's record has only the originals. */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { DATATYPE_CONVERTER_OUTPUT_NAME } from '../../toolbox/conversions.js';
import { type DatatypeConversionDeps, getRequiredConversions, isDeferredDatasetDownload } from './conversions.js';

/** Returns the job with those inputs replaced. An original stays if its conversion is gone, or came after the job. */
export function withConvertedInputs(deps: DatatypeConversionDeps, view: AccountView, job: JobRecord): JobRecord {
  // A collection keeps its id, so its elements need not be read.
  const datasets = Object.entries(job.inputs).filter(([, items]) => items.every(({ kind }) => kind === 'dataset'));
  if (datasets.length === 0) return job;
  const converted = new Map<string, string>();
  try {
    for (const one of getRequiredConversions(deps, view, { ...job, inputs: Object.fromEntries(datasets) })) {
      const conversion = isDeferredDatasetDownload(one) ? undefined : view.get('job', one.job);
      const id = conversion?.outputs[DATATYPE_CONVERTER_OUTPUT_NAME];
      if (id === undefined || (job.outcome && (conversion?.outcome?.endedAt ?? Infinity) > job.outcome.endedAt))
        continue;
      converted.set(`${one.path} ${one.source.record.id}`, id);
    }
  } catch (error) {
    // The job must still be shown if its tool or an input cannot be read any more.
    if (!isDomainError(error)) throw error;
  }
  if (converted.size === 0) return job;
  const inputs = Object.entries(job.inputs).map(([path, items]) => [
    path,
    items.map(({ kind, id }) => ({ kind, id: converted.get(`${path} ${id}`) ?? id })),
  ]);
  return { ...job, inputs: Object.fromEntries(inputs) };
}
