/**
 * Lets the job cache see past the names of inputs. A cached job's output has a new name, such as "Trim on data 12", so the
 * next step would match no earlier job until its input had a file again. No I/O.
 */
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { findFormerOutput } from '../../data/datasets/same-inputs.js';

const CACHED_CHAIN_MAX = 100;

/** Returns a view that reads its records with `get`. */
export function overrideRecords(view: AccountView, get: AccountView['get']): AccountView {
  return new Proxy(view, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name);
      return name === 'get' ? get : typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

export function createRenamedViews(view: AccountView) {
  const formerNames = new Set<string>();
  const rename = (getName: (dataset: DatasetRecord) => string) =>
    overrideRecords(view, (kind, id) => {
      const record = view.get(kind, id);
      return record && kind === 'dataset' ? { ...record, name: getName(record as DatasetRecord) } : record;
    });
  return {
    /** The outputs of cached jobs, and their copies, have the names of those that were computed. */
    asFormerly: rename((dataset) => {
      const { name } = findComputedOutput(view, dataset);
      if (name !== dataset.name) formerNames.add(name);
      return name;
    }),
    /** No dataset has one of those names. If an earlier job's command is the same in it, the names do not matter. */
    withOtherNames: rename(({ name }) => (formerNames.has(name) ? `other ${name} 2` : name)),
  };
}

function findComputedOutput(view: AccountView, dataset: DatasetRecord): DatasetRecord {
  let first = dataset;
  for (let step = 0; step < CACHED_CHAIN_MAX; step++) {
    const former = view.get('dataset', first.copiedFrom ?? findFormerOutput(view, first) ?? '');
    if (former === undefined) break;
    first = former;
  }
  return first;
}
