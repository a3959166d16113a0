/**
 * The notice on results that a faulty volunteer may have spoilt (jobs/volunteers/suspects/). It is a tag, which Galaxy's
 * history panel shows, copies inherit and older releases understand.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';

export const SUSPECT_TAG = 'result-may-be-wrong';
export const SUSPECT_RESULTS_PATH = '/user/suspect_results';
export const SUSPECT_NOTICE = `This result may be wrong. It, or data that it was made from, came from a volunteer's computer that turned out to be faulty. The job's owner can run it again at ${SUSPECT_RESULTS_PATH}.`;

export function isSuspect(item: { tags?: readonly string[] | undefined } | undefined): boolean {
  return item?.tags?.includes(SUSPECT_TAG) ?? false;
}

export function isSuspectJob(view: Pick<AccountView, 'get'>, { outputs, outputCollections = {} }: JobRecord): boolean {
  return (
    Object.values(outputs).some((id) => isSuspect(view.get('dataset', id))) ||
    Object.values(outputCollections).some((id) => isSuspect(view.get('collection', id)))
  );
}

/** Returns a dataset's info text for display. A script may have saved the text with the notice in it. */
export function addSuspectNotice(dataset: { info: string; tags: readonly string[] }): string {
  const { info } = dataset;
  return isSuspect(dataset) && !info.includes(SUSPECT_NOTICE) ? `${SUSPECT_NOTICE}\n${info}`.trimEnd() : info;
}
