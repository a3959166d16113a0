/** Uploads a workflow's planned inputs to a history, and builds their collections. */
import { basename } from 'node:path';
import { createDatatypes } from '../../../node/formats/datatypes/datatype-registry.js';
import type { GalaxyApiClient } from '../api-client.js';
import { chooseEmptyFileDatatype, classifyEmptyFile } from './empty-files.js';
import { workflowCommandErrors } from './errors.js';
import {
  findNamesakes,
  type PlannedWorkflowInput,
  type PlannedWorkflowInputElement,
  type UploadAttributes,
} from './inputs.js';
import type { CliWorkflowProgressReporter } from './reporter.js';
import { type DetectedFile, findMisfitFiles } from './stray-files.js';

const UPLOAD_WAIT_MS = 24 * 3_600_000;
const FILES_SHOWN_MAX = 10;

type PlannedCollection = Extract<PlannedWorkflowInput, { kind: 'collection' }>;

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
            element_identifiers: await this.elements(history, input),
          },
        });
        inputs[input.step] = { src: 'hdca', id: created.id };
      }
    }
    return inputs;
  }

  /** Uploads a collection's files. Empty ones come last, because they take the datatype of the others. */
  private async elements(history: string, input: PlannedCollection): Promise<object[]> {
    const namesakes = input.type === 'list' && findNamesakes(input.elements.map(({ of }) => basename(String(of))));
    if (namesakes)
      this.reporter.say(
        `All names in "${input.name}" keep their endings, because ${namesakes.slice(0, 2).join(' and ')} differ only in those.`,
      );
    const files: { path: string; element: { id?: string } }[] = [];
    const describe = ({ name, of }: PlannedWorkflowInputElement): object => {
      if (typeof of !== 'string')
        return { name, src: 'new_collection', collection_type: 'paired', element_identifiers: of.map(describe) };
      const element: { name: string; src: string; id?: string } = { name, src: 'hda' };
      files.push({ path: of, element });
      return element;
    };
    const created = input.elements.map(describe);
    const found = files.map((one) => ({
      ...one,
      empty: input.datatype ? undefined : classifyEmptyFile(one.path),
    }));
    const detected: DetectedFile[] = [];
    for (const { path, element, empty } of found.sort((a, b) => Number(!!a.empty) - Number(!!b.empty))) {
      const datatype =
        empty &&
        chooseEmptyFileDatatype(
          empty,
          detected.map(({ extension }) => extension),
        );
      if (datatype) this.reporter.say(`${path} is empty, and gets the datatype ${datatype} from the other files.`);
      const { id, extension } = await this.upload(history, path, { ...input, ...(datatype && { datatype }) });
      element.id = id;
      if (!empty) detected.push({ path, extension });
    }
    this.checkDatatypes(input, detected);
    return created;
  }

  /** @throws `workflow-command/stray-files` */
  private checkDatatypes({ name, expects, datatype }: PlannedCollection, files: readonly DetectedFile[]): void {
    if (expects === undefined || datatype !== undefined) return;
    const { stray, doubtful } = findMisfitFiles(createDatatypes(), files, expects);
    const formats = expects.formats.join(' or ');
    if (stray.length > 0) {
      const shown = stray.slice(0, FILES_SHOWN_MAX).map(({ path, extension }) => `${path} (${extension})`);
      const more = stray.length > shown.length ? ` and ${stray.length - shown.length} more` : '';
      throw workflowCommandErrors('stray-files', { name, formats, files: shown.join(', ') + more });
    }
    for (const { path, extension } of doubtful)
      this.reporter.say(`${path} has the datatype ${extension}, but the input "${name}" takes ${formats}.`);
  }

  /** Uploads a file and waits for the dataset, because scheduling the steps depends on its datatype. */
  private async upload(
    history: string,
    path: string,
    { datatype = 'auto', dbkey }: UploadAttributes,
  ): Promise<{ id: string; extension: string }> {
    const name = basename(path);
    const bar = this.reporter.bar(name, 'bytes');
    let warnings: string[] = [];
    try {
      const progress = (sent: number, total: number) => {
        this.signal.throwIfAborted();
        bar.update(sent, total);
      };
      const { id } = await this.client.uploadFile(history, path, name, { ext: datatype, dbkey, progress });
      const {
        state,
        extension,
        misc_info: info,
      } = await Promise.race([this.client.waitForDataset(id, UPLOAD_WAIT_MS), this.aborted]);
      if (state !== 'ok' && state !== 'empty') {
        throw workflowCommandErrors('not-uploaded', { file: path, reason: info || state });
      }
      // The Info of a successful upload has only its warnings.
      warnings = info ? info.split('\n') : [];
      return { id, extension };
    } finally {
      bar.end();
      for (const warning of warnings) this.reporter.say(`${path}: ${warning}`);
    }
  }
}
