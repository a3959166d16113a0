/** Finds the samples that came with a failed dataset, such as an upload that was cut off. No I/O. */
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import { iterateNestedCollections } from '../../data/collections/traversal.js';
import type { RunSample } from './run-samples.js';

export class FailedSampleFiles {
  /** The datasets that have not succeeded, by sample. A poll reads only these again. */
  private readonly unsettled = new Map<string, string[]>();

  constructor(private readonly view: AccountView) {}

  addSample({ name, elements }: RunSample): void {
    const inner = elements.flatMap(({ kind, id }) => {
      const collection = kind === 'collection' ? this.view.get(kind, id) : undefined;
      return collection ? [...iterateNestedCollections(this.view, collection)].flatMap((one) => one.elements) : [];
    });
    const files = [...elements, ...inner].flatMap(({ kind, id }) => (kind === 'dataset' ? id : []));
    this.unsettled.set(name, files);
  }

  /** Returns the id of the first failed dataset of each sample that has one. */
  *find(): Generator<void, Map<string, string>> {
    const failed = new Map<string, string>();
    for (const [name, files] of this.unsettled) {
      const open = files.filter((id) => {
        const dataset = this.view.get('dataset', id);
        const state = dataset && getDatasetContent(this.view, dataset)?.state;
        if (state === 'error') failed.getOrInsert(name, id);
        return state === undefined || state === 'error';
      });
      if (open.length > 0) this.unsettled.set(name, open);
      else this.unsettled.delete(name);
      yield;
    }
    return failed;
  }
}
