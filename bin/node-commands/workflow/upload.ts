/** Uploads a workflow's planned inputs to a history, and builds their collections. */
import { basename } from 'node:path';
import type { GalaxyApiClient } from '../api-client.js';
import { chooseEmptyFileDatatype, classifyEmptyFile } from './empty-files.js';
import { workflowCommandErrors } from './errors.js';
import type { PlannedWorkflowInput, PlannedWorkflowInputElement, UploadAttributes } from './inputs.js';
import type { CliWorkflowProgressReporter } from './reporter.js';

const UPLOAD_WAIT_MS = 24 * 3_600_000;

export class WorkflowInputUploader {
  private readonly aborted: Promise<never>;

  constructor(
    private readonly client: GalaxyApiClient,
    private readonly reporter: CliWorkflowProgressReporter,
    private readonly signal: AbortSignal,
  ) {
    this.aborted = new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    });
    this.aborted.catch(() => {});
  }

  /** Returns the inputs by step index, as the API takes them. */
  async uploadAll(history: string, planned: readonly PlannedWorkflowInput[]): Promise<Record<string, unknown>> {
    const inputs: Record<string, unknown> = {};
    for (const input of planned) {
      if (input.kind === 'value') inputs[input.step] = input.value;
      else if (input.kind === 'file')
        inputs[input.step] = { src: 'hda', id: (await this.upload(history, input.path, input)).id };
      else {
        const created = await this.client.api<{ id: string }>('/api/dataset_collections', {
          method: 'POST',
          json: {
            history_id: history,
            name: input.name,
            collection_type: input.type,
            hide_source_items: true,
            // The datasets are already in this history, so copying them would create duplicates.
            copy_elements: false,
            element_identifiers: await this.elements(history, input.elements, input),
          },
        });
        inputs[input.step] = { src: 'hdca', id: created.id };
      }
    }
    return inputs;
  }

  /** Uploads a collection's files. Empty ones come last, because they take the datatype of the others. */
  private async elements(
    history: string,
    planned: readonly PlannedWorkflowInputElement[],
    attributes: UploadAttributes,
  ): Promise<object[]> {
    const files: { path: string; element: { id?: string } }[] = [];
    const describe = ({ name, of }: PlannedWorkflowInputElement): object => {
      if (typeof of !== 'string')
        return { name, src: 'new_collection', collection_type: 'paired', element_identifiers: of.map(describe) };
      const element: { name: string; src: string; id?: string } = { name, src: 'hda' };
      files.push({ path: of, element });
      return element;
    };
    const created = planned.map(describe);
    const found = files.map((one) => ({
      ...one,
      empty: attributes.datatype ? undefined : classifyEmptyFile(one.path),
    }));
    const detected: string[] = [];
    for (const { path, element, empty } of found.sort((a, b) => Number(!!a.empty) - Number(!!b.empty))) {
      const datatype = empty && chooseEmptyFileDatatype(empty, detected);
      if (datatype) this.reporter.say(`${path} is empty, and gets the datatype ${datatype} from the other files.`);
      const { id, extension } = await this.upload(history, path, { ...attributes, ...(datatype && { datatype }) });
      element.id = id;
      if (!empty) detected.push(extension);
    }
    return created;
  }

  /** Uploads a file and waits for the dataset, because scheduling the steps depends on its datatype. */
  private async upload(
    history: string,
    path: string,
    { datatype = 'auto', dbkey }: UploadAttributes,
  ): Promise<{ id: string; extension: string }> {
    const name = basename(path);
    const bar = this.reporter.bar(name, 'bytes');
    try {
      const progress = (sent: number, total: number) => {
        this.signal.throwIfAborted();
        bar.update(sent, total);
      };
      const { id } = await this.client.uploadFile(history, path, name, { ext: datatype, dbkey, progress });
      const {
        state,
        extension,
        misc_info: reason,
      } = await Promise.race([this.client.waitForDataset(id, UPLOAD_WAIT_MS), this.aborted]);
      if (state !== 'ok' && state !== 'empty') {
        throw workflowCommandErrors('not-uploaded', { file: path, reason: reason || state });
      }
      return { id, extension };
    } finally {
      bar.end();
    }
  }
}
