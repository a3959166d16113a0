/** Tells the two kinds of empty row apart: a gap in a user's spreadsheet, and a record whose values a tool left empty. */
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { LINE_COPYING_TOOLS } from '../../toolbox/table-inputs.js';

/** Whether a tool such as Cut made a table's empty rows. A tool that copies lines only passes on those of its inputs. */
export function hasEmptyRecords(view: AccountView, table: DatasetRecord): boolean {
  const tables = new Set([table]);
  for (const { job = '' } of tables) {
    const producer = view.get('job', job);
    if (producer === undefined || isUploadJob(producer)) continue;
    if (!LINE_COPYING_TOOLS.has(producer.tool)) return true;
    for (const { id } of Object.values(producer.inputs).flat()) {
      const input = view.get('dataset', id);
      const dialect = input && getDatasetContent(view, input)?.metadata.dialect;
      if (input && Array.isArray(dialect) && dialect.includes('empty-rows')) tables.add(input);
    }
  }
  return false;
}
