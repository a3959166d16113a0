/** Says which datasets the user has given to a run as files of samples, and whether they were edited since. No I/O. */
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';

/** The fields of a dataset that a tool can read, besides its edited metadata. */
const READABLE_FIELDS = ['name', 'extension', 'genomeBuild', 'tags', 'inspected'];

export class GivenFiles {
  /** The input lists of the request and of all revisions. */
  private readonly lists: ReadonlySet<string>;

  /** `run` is the outermost invocation. */
  constructor(
    private readonly view: AccountView,
    private readonly run: InvocationRecord,
  ) {
    const present = Object.values(run.inputs).flatMap((input) => (input.kind === 'collection' ? input.id : []));
    const causes = Object.values(run.causes ?? {});
    const changed = causes.flatMap(({ before, after }) => [...Object.values(before), ...Object.values(after)]);
    this.lists = new Set([...present, ...changed]);
  }

  has(dataset: string): boolean {
    return !this.iterateLists(dataset).next().done;
  }

  /** Whether a job of the run may have read the dataset with other attributes than it has now. */
  isEdited(dataset: string): boolean {
    const { view } = this;
    const stampOf = (...of: Parameters<NonNullable<AccountView['stampOf']>>) => view.stampOf?.(...of) ?? '';
    const keys = Object.keys(view.get('dataset', dataset)?.metadata ?? {});
    const started = stampOf('invocation', this.run.id);
    const edits = [
      ...READABLE_FIELDS.map((field) => stampOf('dataset', dataset, field)),
      ...keys.map((key) => stampOf('dataset', dataset, 'metadata', key)),
    ].filter((stamp) => stamp > started);
    if (edits.length === 0) return false;
    return this.iterateLists(dataset).some((list) => edits.some((stamp) => stamp > stampOf('collection', list)));
  }

  private *iterateLists(dataset: string): Generator<string> {
    // The set grows while it is read, with the collections further out.
    const around = new Set(this.view.collectionsWith?.(dataset));
    for (const id of around) {
      if (this.lists.has(id)) yield id;
      else for (const outer of this.view.collectionsWith?.(id, 'collection') ?? []) around.add(outer);
    }
  }
}
