/** The job with which a machine is probed. It copies a text, so the right result is known without a run at the node. */

import type { BlobRef } from '../../../protocol/blobs/blob.js';
import { type LentJobAccountData, lentJobAccountDataSchema } from '../../../protocol/calls/lending.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';

export const PROBE_TOOL = 'cat1';

const PRINTABLE = String.fromCharCode(...Array.from({ length: 95 }, (_, index) => 32 + index));
/** Has every printable character, and no two equal lines. */
export const PROBE_TEXT = Array.from({ length: 512 }, (_, line) => `${line}\tACGT\t${PRINTABLE}\n`).join('');

export function buildProbeRecords(id: string, toolVersion: string, file: BlobRef): LentJobAccountData {
  const [history, input, output] = ['history', 'input', 'output'].map((name) => deriveEntityId(id, name));
  const dataset = { history, createdAt: 1, name: 'probe', extension: 'txt', metadata: {} };
  const { blob, size } = file;
  const files = [{ role: 'primary', path: '', blob, size }];
  const content = { state: 'ok', extension: 'txt', size, files, peek: '', blurb: '', info: '', metadata: {} };
  return lentJobAccountDataSchema.parse({
    job: {
      id,
      tool: PROBE_TOOL,
      toolVersion,
      history,
      params: { input1: { src: 'hda', id: input }, queries: [] },
      inputs: { input1: [{ kind: 'dataset', id: input }] },
      outputs: { out_file1: output },
      createdAt: 1,
    },
    datasets: [
      { ...dataset, id: input, uuid: input, hid: 1, content },
      { ...dataset, id: output, uuid: output, hid: 2 },
    ],
    collections: [],
  });
}
