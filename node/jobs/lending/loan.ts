/**
 * What a lender has of another node's job: a few records in the job's note, read as if they were the whole account. It never
 * reads the account's log, of which it has nothing or an old copy.
 */
import type { AccountView, RecordKind, Records } from '../../../protocol/account/records.js';
import type { LoanRecords } from '../../../protocol/calls/lending.js';
import { CONVERTER_OUTPUT } from '../../toolbox/conversions.js';

export interface Loan {
  /** PeerId of the node that offered it. */
  home: string;
  /** PeerId of the node that runs it. */
  lender: string;
  /** With the epoch of the note it is the fencing token: the one outcome that this node may report has both. */
  attempt: number;
  /** ms since 1970. */
  acceptedAt: number;
  records: LoanRecords;
}

/** This outcome is enough for a conversion: conversions.ts reads only its id, its output and that it ended well. */
const CONVERTED: NonNullable<Records['job']['outcome']> = {
  ...{ state: 'ok', epoch: 0, attempt: 1, executor: '', exitCode: 0, startedAt: null, endedAt: 0 },
  ...{ commandLine: '', stdout: '', stderr: '', outputs: {} },
};

const views = new WeakMap<Loan, AccountView>();

/** Undefined: it is a job of this node's own. */
export function viewOfLoan({ account, loan }: { account: string; loan?: Loan }): AccountView | undefined {
  if (loan === undefined) return undefined;
  const attempts = { [loan.attempt]: { executor: loan.lender, startedAt: loan.acceptedAt } };
  const view = views.get(loan) ?? viewOfRecords(account, loan.records, attempts);
  views.set(loan, view);
  return view;
}

export function viewOfRecords(
  account: string,
  { job, user, datasets, collections }: LoanRecords,
  attempts: Records['job']['attempts'] = {},
): AccountView {
  const folded = { applied: 0, writtenAt: job.createdAt };
  const owner = { id: account, passwordHash: '', createdAt: 0, preferences: {}, purged: false };
  const own = { ...job, ...folded, attempts, cancelled: false };
  const conversions = datasets.flatMap(({ id, conversion }) =>
    conversion === undefined
      ? []
      : [{ ...own, id: conversion, outputs: { [CONVERTER_OUTPUT]: id }, outcome: CONVERTED }],
  );
  const kinds: { [K in RecordKind]?: Map<string, Records[K]> } = {
    job: byId([...conversions, own]),
    account: byId(user === undefined ? [] : [{ ...owner, ...user, ...folded }]),
    dataset: byId(datasets.map((dataset) => ({ ...dataset, ...folded, purged: false }))),
    collection: byId(collections.map((collection) => ({ ...collection, ...folded }))),
  };
  const list = <K extends RecordKind>(kind: K): Records[K][] => [...(kinds[kind]?.values() ?? [])];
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
    // Nothing is added to these histories here, and nobody is shown them.
    changedAt: () => 0,
    nextHid: () => 1,
    usage: () => ({ bytes: 0, tags: [] }),
    historiesWithCollisions: () => [],
  };
}

/** The files of the job's inputs, each once. */
export function filesOfRecords({ datasets }: LoanRecords): { blob: string; size: number }[] {
  const files = datasets.flatMap(({ content }) => content?.files ?? []);
  return [...new Map(files.map(({ blob, size }) => [blob, { blob, size }])).values()];
}

export function bytesOf(files: readonly { size: number }[]): number {
  return files.reduce((sum, { size }) => sum + size, 0);
}

function byId<T extends { id: string }>(records: T[]): Map<string, T> {
  return new Map(records.map((record) => [record.id, record]));
}
