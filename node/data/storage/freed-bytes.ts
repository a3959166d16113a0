/**
 * This folder works out what an account's data takes, and what a purge frees. This file computes the fall in usage. A file
 * counts once in each quota source, so it is freed only with the last dataset that has it. No I/O.
 */
import type { CountedFile } from '../../../protocol/account/item-summary.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLogBulkChangePlan } from '../bulk/plan.js';
import { findUnusedConversions } from '../histories/conversion-purge.js';

/** Something that a user can choose to purge, such as a history, with the unpurged datasets that would go. */
export interface PurgeChoice {
  id: string;
  datasets: readonly string[];
}

export interface ChoiceSize {
  /** What purging only this choice frees. */
  bytes: number;
  /** The size of its files that are freed only if other choices are purged too. */
  sharedBytes: number;
}

/** Counts the files of datasets that are to be purged. */
class FileRelease {
  bytes = 0;
  private readonly counts = new Map<string, number>();

  /** Adds each dataset's files only once. */
  add(files: readonly CountedFile[]): void {
    for (const { key, size, datasetCount } of files) {
      const count = (this.counts.get(key) ?? 0) + 1;
      this.counts.set(key, count);
      if (count === datasetCount) this.bytes += size;
    }
  }

  isFreed({ key, datasetCount }: CountedFile): boolean {
    return (this.counts.get(key) ?? 0) >= datasetCount;
  }
}

function getCountedFiles(view: AccountView, dataset: string): CountedFile[] {
  return view.countedFilesOf?.(dataset) ?? [];
}

/** Returns what purging all the choices frees, and what each does, including the conversions that go with them. */
export function* measureChoices(
  view: AccountView,
  choices: readonly PurgeChoice[],
): Generator<void, { bytes: number; sizes: Map<string, ChoiceSize> }> {
  const going = new Set<string>();
  const all = new FileRelease();
  for (const { datasets } of choices) {
    for (const id of datasets) {
      if (!going.has(id)) all.add(getCountedFiles(view, id));
      going.add(id);
      yield;
    }
  }
  const conversions = new Map<string, string[]>();
  for (const [id, source] of yield* findUnusedConversions(view, going)) {
    all.add(getCountedFiles(view, id));
    conversions.getOrInsert(source, []).push(id);
    yield;
  }
  const sizes = new Map<string, ChoiceSize>();
  for (const choice of choices) {
    const own = new FileRelease();
    const freedWithAll = new Map<string, number>();
    const note = (files: readonly CountedFile[]) => {
      for (const file of files) if (all.isFreed(file)) freedWithAll.set(file.key, file.size);
      return files;
    };
    for (const id of choice.datasets) {
      own.add(note(getCountedFiles(view, id)));
      yield;
    }
    for (const source of conversions.size > 0 ? choice.datasets : []) {
      for (const id of conversions.get(source) ?? []) {
        const files = note(getCountedFiles(view, id));
        // A conversion stays while another dataset has the content of its source.
        if (getCountedFiles(view, source).every((file) => own.isFreed(file))) own.add(files);
      }
      yield;
    }
    const total = freedWithAll.values().reduce((sum, size) => sum + size, 0);
    sizes.set(choice.id, { bytes: own.bytes, sharedBytes: total - own.bytes });
  }
  return { bytes: all.bytes, sizes };
}

/**
 * Extends a change, so that it reports what its purges free once it is planned. The difference in usage would also
 * include the outputs of jobs that end meanwhile.
 */
export function withFreedBytes(
  plan: AccountLogBulkChangePlan,
  report: (bytes: number) => void,
): AccountLogBulkChangePlan {
  return {
    ...plan,
    *steps(view) {
      const release = new FileRelease();
      for (const step of plan.steps(view)) {
        if (step?.type === 'dataset.purged') release.add(getCountedFiles(view, String(step.payload.id)));
        yield step;
      }
      report(release.bytes);
    },
  };
}
