/** What `doctor` says about pooling. Pooling is a choice, so no setting is a warning. */
import type { NodeOptions } from '../../node/options.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { createDoctorOkResult, type DoctorCheckResult } from './findings.js';

const SENDS = 'jobs that would wait here can run in the free slots of other nodes';
const LENDS = "this node's free slots run their jobs";

export function assessPooling(options: Pick<NodeOptions, 'jobs.offload' | 'jobs.lend'>): DoctorCheckResult {
  const { 'jobs.offload': sends, 'jobs.lend': lends } = options;
  if (sends && lends) return createDoctorOkResult(`Pooling is on: ${SENDS}, and ${LENDS}.`);
  const state = sends || lends ? `Only ${sends ? 'jobs.offload' : 'jobs.lend'} is on` : 'Pooling is off';
  return createDoctorOkResult(`${state}. After \`galaxy-node pool on\`, ${SENDS}, and ${LENDS}.`);
}

export function assessVolunteers(connected: number): DoctorCheckResult {
  const state = connected === 0 ? 'No volunteer is' : pluralise(connected, 'volunteer is', 'volunteers are');
  return createDoctorOkResult(
    `${state} connected. \`galaxy-node pool invite\` lets a workstation or cloud machine run this node's jobs.`,
  );
}
