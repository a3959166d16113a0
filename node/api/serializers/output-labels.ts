/** The labels that a user-defined tool gives its outputs, for the page of a job's parameters. */
import {
  type AccountView,
  getDatasetContent,
  getHistoryItemNumber,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { fillOutputLabel, type LabelledItemLookup } from '../../toolbox/user-tool/output-label.js';
import { loadAccountUserTool } from '../../toolbox/user-tool/user-tools.js';

/** Returns the labels by output name. Only the owner gets any, because the tool is private. */
export function listUserToolOutputLabels(
  toolbox: Pick<Toolbox, 'ofUser'>,
  reader: string | undefined,
  view: AccountView,
  job: JobRecord | undefined,
): Map<string, string> {
  const tool = job && reader === view.account ? loadAccountUserTool(toolbox, view, job.tool) : undefined;
  if (!job || !tool) return new Map();
  const items: LabelledItemLookup = {
    collection: (id) => view.get('collection', id),
    dataset(id) {
      const record = view.get('dataset', id);
      return record && { record, content: getDatasetContent(view, record), hid: getHistoryItemNumber(record) };
    },
  };
  const given = { state: job.params, inputs: job.inputs };
  return new Map(
    asLoadedTool(tool).outputs.flatMap(({ name, label }) =>
      label ? [[name, fillOutputLabel(label, given, items)]] : [],
    ),
  );
}
