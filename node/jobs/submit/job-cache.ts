/** Galaxy's job cache: reuses the outcome of an earlier job with the same tool and inputs. */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { jobsOfTools } from '../../data/datasets/job-queries.js';
import { hasItsOutputs, ranAs } from '../../data/datasets/same-inputs.js';
import type { Submission } from '../job.js';

/** The same, with the end of an earlier job that ran with the same inputs, if there is one. */
export async function doneBefore(view: AccountView, submissions: readonly Submission[]): Promise<Submission[]> {
  const tools = [...new Set(submissions.map(({ tool }) => tool))];
  const isReusable = (job: JobRecord) => job.outcome?.state === 'ok' && !job.outcome.found && hasItsOutputs(view, job);
  const jobs = await jobsOfTools(view, tools, isReusable);
  const slices = new Slices('looking for jobs that were done before');
  const reusing = async (submission: Submission): Promise<Submission> => {
    for (const job of submission.known ? [] : jobs) {
      if (job.outcome && isSame(view, job, submission))
        return { ...submission, known: job.outcome, copiedFrom: job.id };
      if (slices.isDue()) await slices.pause();
    }
    return submission;
  };
  const all: Submission[] = [];
  for (const submission of submissions) all.push(await reusing(submission));
  return all;
}

function isSame(view: AccountView, job: JobRecord, { tool, toolVersion, state, outputs }: Submission): boolean {
  return (
    job.tool === tool &&
    job.toolVersion === toolVersion &&
    outputs.every(({ name }) => job.outcome?.outputs[name]?.state === 'ok') &&
    ranAs(view, job, state)
  );
}
