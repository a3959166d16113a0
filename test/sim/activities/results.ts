/** The invariants of a job's output once the network has settled. */
import { getLatestLentAttempt } from '../../../node/jobs/rules/fence.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import { InvariantViolation, readDatasetTextAt, requireSingleHomeNode } from '../checks.js';
import { BROKEN_PROGRAM_EXIT_CODE, computeTextBlobId } from '../executor.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimResearcher } from '../researcher.js';
import { hashToolInputs, parseSimToolOutput } from '../tools.js';
import { requireSuccessBody } from '../web.js';
import type { SimCluster } from '../world.js';

export const JOB_RESULT_INVARIANTS = {
  kept: 'nothing acknowledged is lost',
  stays: 'a good result stays',
  input: 'a job shows the input that it read',
  accepted: 'work runs with what it was accepted with',
  lack: 'missing tools or data fail no work',
  lender: 'a failure at a lender is not final',
  runs: 'work runs or says what it waits for',
};

/** The tool and the genome with which a node accepted a job or a step of a workflow. */
export interface AcceptedToolStep {
  tool: string;
  version: string;
  /** Key of the reference genome in the data table `all_fasta`. */
  ref?: string;
  /** The genome's content on the node that accepted the job. */
  genome?: string;
}

export interface ExpectedJobResult {
  history: string;
  step: AcceptedToolStep;
  /** The epoch of the home that accepted the job. The user has not moved while it is unchanged. */
  epoch?: number;
  /** The blobs that the user has seen as this output while it was ok. */
  seen: Set<string>;
}

export function canNodeRunStep({ setup }: NodeMachine, { tool, version, ref, genome }: AcceptedToolStep): boolean {
  const hasTool = setup.tools?.some((one) => one.id === tool && one.version === version) ?? false;
  return hasTool && (ref === undefined || setup.genomes?.[ref] === genome);
}

export function getHomeLeaseEpoch(home: NodeMachine, account: string): number | undefined {
  const lease = home.services.core.guests.current(account);
  return lease?.standIn === undefined ? lease?.epoch : undefined;
}

/** Returns the id of a dataset's blob, or undefined unless the dataset is ok. */
export function getResultBlobId(view: AccountView, dataset: string): string | undefined {
  const record = view.get('dataset', dataset);
  const content = record && getDatasetContent(view, record);
  return content?.state === 'ok' ? content.files[0]?.blob : undefined;
}

export async function checkJobResult(
  world: SimCluster,
  user: SimResearcher,
  dataset: string,
  { history, step, epoch, seen }: ExpectedJobResult,
): Promise<void> {
  const home = await requireSingleHomeNode(world, user);
  const view = await home.ask(({ log }) => log.view(user.account as string));
  const job = view.get('job', view.get('dataset', dataset)?.job ?? '');
  const broken = (promise: keyof typeof JOB_RESULT_INVARIANTS, what: string) =>
    new InvariantViolation(
      JOB_RESULT_INVARIANTS[promise],
      `output ${dataset} of ${user.name} (job ${job?.id}, ${JSON.stringify(step)}) ${what}`,
      [home.name],
    );
  if (job === undefined) throw broken('kept', 'is missing');
  const read = async (id: string) => {
    const blob = getResultBlobId(view, id);
    if (blob === undefined) return '';
    // A download may have a flipped bit until the next scrub, which has its own check.
    if (world.watch.isWrongAt(home, blob)) return String(world.watch.damaged.get(blob)?.whole);
    return (await readDatasetTextAt(home, view, id)) ?? '';
  };

  const { outcome } = job;
  if (seen.size > 0 && outcome?.state !== 'ok')
    throw broken('stays', `was ok and is ${outcome?.state}: ${outcome?.message}`);
  for (const blob of seen) {
    const kept = [...view.items(history).datasets].find(
      ({ id, deleted }) => !deleted && getResultBlobId(view, id) === blob,
    );
    if (kept === undefined || computeTextBlobId(await read(kept.id)) !== blob)
      throw broken('stays', `had the blob ${blob}, which no dataset has now`);
  }

  const shown = requireSuccessBody<{ state: string; inputs: { input1: { id: string } } }>(
    await user.callAt(home, 'GET', `/api/jobs/${job.id}`),
  );
  const input = shown.inputs.input1.id;
  if (outcome === undefined) {
    if (getResultBlobId(view, input) === undefined) return;
    const { misc_info: reason } = requireSuccessBody<{ misc_info: string | null }>(
      await user.callAt(home, 'GET', `/api/datasets/${dataset}`),
    );
    const namesNeed = [step.tool, step.ref].some((need) => need !== undefined && reason?.includes(need));
    if (canNodeRunStep(home, step) || !namesNeed) throw broken('runs', `is ${shown.state} at ${home.name}: ${reason}`);
  } else if (outcome.state !== 'ok') {
    if (outcome.exitCode !== BROKEN_PROGRAM_EXIT_CODE) throw broken('lack', `is ${outcome.state}: ${outcome.message}`);
    const worksAtHome = canNodeRunStep(home, step) && !home.failingTools.has(step.tool);
    if (getLatestLentAttempt(job) && worksAtHome && epoch === getHomeLeaseEpoch(home, view.account)) {
      throw broken('lender', `did not run again at ${home.name}`);
    }
  } else {
    const output = parseSimToolOutput(world.volunteers.withoutAdmittedLie(job, await read(dataset)));
    if (output.tool !== step.tool || output.version !== step.version || output.genome !== step.genome) {
      throw broken('accepted', `was produced with ${JSON.stringify(output)}`);
    }
    if (output.input !== hashToolInputs([await read(input)]))
      throw broken('input', `was not produced from the content of ${input}`);
  }
}
