/**
 * The lender's view of another node's job: a few records, stored in the job's queue record and presented as a whole
 * account. The lender never reads the account log, of which it has at most a stale copy.
 */
import type { AccountRecordKind, AccountRecordsByKind, AccountView } from '../../../protocol/account/records.js';
import type { JobResources, LentJobAccountData } from '../../../protocol/calls/lending.js';
import { DATATYPE_CONVERTER_OUTPUT_NAME } from '../../toolbox/conversions.js';

export interface AcceptedLentJob {
  /** PeerId of the node that offered the job. */
  home: string;
  /** PeerId of the node that runs the job. */
  lender: string;
  /** The attempt number. Together with the queue record's epoch, it is the fencing token of the lender's outcome. */
  attempt: number;
  /** When the lender accepted the job, in Unix milliseconds. */
  acceptedAt: number;
  records: LentJobAccountData;
  resources?: JobResources | undefined;
  /** Whether the job was accepted for one of this node's volunteers, with the consent of its home node. */
  isForVolunteer?: boolean | undefined;
  /** The cores for which the job was accepted, if it runs on the lender's cluster. */
  clusterCores?: number | undefined;
  /** Whether the job never runs at its home node, which therefore needs every failure as an outcome. */
  isRemoteOnly?: boolean | undefined;
}

/** Stub outcome for conversion jobs. conversions.ts reads only a conversion's id, output and state. */
const CONVERTED: NonNullable<AccountRecordsByKind['job']['outcome']> = {
  state: 'ok',
  epoch: 0,
  attempt: 1,
  executor: '',
  exitCode: 0,
  startedAt: null,
  endedAt: 0,
  commandLine: '',
  stdout: '',
  stderr: '',
  outputs: {},
};

const views = new WeakMap<AcceptedLentJob, AccountView>();

/** Returns the account view for a job in a lent slot, or undefined for one of this node's own jobs. */
export function getLentJobAccountView({
  account,
  loan,
}: {
  account: string;
  loan?: AcceptedLentJob;
}): AccountView | undefined {
  if (loan === undefined) return undefined;
  const attempts = { [loan.attempt]: { executor: loan.lender, startedAt: loan.acceptedAt } };
  const view = views.get(loan) ?? createLentJobAccountView(account, loan.records, attempts);
  views.set(loan, view);
  return view;
}

export function createLentJobAccountView(
  account: string,
  { job, user, datasets, collections }: LentJobAccountData,
  attempts: AccountRecordsByKind['job']['attempts'] = {},
): AccountView {
  const recordFields = { applied: 0, writtenAt: job.createdAt };
  const owner = { id: account, passwordHash: '', createdAt: 0, preferences: {}, purged: false };
  const own = { ...job, ...recordFields, attempts, cancelled: false };
  const conversions = datasets.flatMap(({ id, conversion }) =>
    conversion === undefined
      ? []
      : [{ ...own, id: conversion, outputs: { [DATATYPE_CONVERTER_OUTPUT_NAME]: id }, outcome: CONVERTED }],
  );
  const kinds: { [K in AccountRecordKind]?: Map<string, AccountRecordsByKind[K]> } = {
    job: byId([...conversions, own]),
    account: byId(user === undefined ? [] : [{ ...owner, ...user, ...recordFields }]),
    dataset: byId(datasets.map((dataset) => ({ ...dataset, ...recordFields, purged: false }))),
    collection: byId(collections.map((collection) => ({ ...collection, ...recordFields }))),
  };
  const list = <K extends AccountRecordKind>(kind: K): AccountRecordsByKind[K][] => [...(kinds[kind]?.values() ?? [])];
  return {
    account,
    get: (kind, id) => kinds[kind]?.get(id),
    list,
    items: (history) => ({
      datasets: list('dataset').filter((one) => one.history === history),
      collections: list('collection').filter((one) => one.history === history && one.parent === undefined),
    }),
    itemIds: (history, kind) =>
      list(kind).flatMap((one) => (one.history === history && !('parent' in one && one.parent) ? [one.id] : [])),
    openJobs: () => [own],
    madeBy: (id) => (id === job.id ? Object.values(job.outputs) : []),
    // The remaining methods are stubs, because a lender never changes or displays the histories of the job's owner.
    changedAt: () => 0,
    nextHid: () => 1,
    usage: () => ({ bytes: 0, tags: [] }),
    historiesWithCollisions: () => [],
  };
}

/** Returns the distinct blobs of the job's inputs. */
export function listLentJobInputFiles({ datasets }: LentJobAccountData): { blob: string; size: number }[] {
  const files = datasets.flatMap(({ content }) => content?.files ?? []);
  return [...new Map(files.map(({ blob, size }) => [blob, { blob, size }])).values()];
}

export function sumFileSizes(files: readonly { size: number }[]): number {
  return files.reduce((sum, { size }) => sum + size, 0);
}

function byId<T extends { id: string }>(records: T[]): Map<string, T> {
  return new Map(records.map((record) => [record.id, record]));
}
