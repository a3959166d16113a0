/**
 * Builds the JSON that a data manager reads from its first output at startup: its parameters as strings, and its output
 * paths.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { str } from '../cheetah/template.js';
import { PyDict, type PyValue } from '../cheetah/values.js';
import type { LoadedTool } from '../loaded.js';
import type { JobOutputPlan } from '../tool.js';

export function dataManagerJson(
  tool: Pick<LoadedTool, 'inputs' | 'providedMetadataFile'>,
  names: ReadonlyMap<string, PyValue>,
  { outputs }: JobOutputPlan,
  files: { outputPath(output: string): string; workFolder: string },
): { path: string; text: string }[] {
  const [first] = outputs;
  if (first === undefined) return [];
  const own = new Set([...tool.inputs, ...outputs].map(({ name }) => name));
  const parameters = [...names].filter(([name, value]) => own.has(name) || typeof value === 'string');
  const text = JSON.stringify({
    param_dict: Object.fromEntries(parameters.map(([name, value]) => [name, stringifyLeaves(value)])),
    output_data: outputs.map(({ name, extension }) => {
      const file = files.outputPath(name);
      const id = /dataset_(\w+)\.dat$/.exec(file)?.[1] ?? name;
      return {
        out_data_name: name,
        ext: extension,
        dataset_id: id,
        hda_id: id,
        file_name: file,
        extra_files_path: `${file}_files`,
      };
    }),
    job_config: {
      GALAXY_ROOT_DIR: files.workFolder,
      GALAXY_DATATYPES_CONF_FILE: `${files.workFolder}/datatypes_conf.xml`,
      TOOL_PROVIDED_JOB_METADATA_FILE: tool.providedMetadataFile ?? 'galaxy.json',
    },
  });
  // Escape non-ASCII characters, because scripts may read the file in an ASCII locale.
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return [{ path: files.outputPath(first.name), text: text.replace(/[\u007f-\uffff]/g, escaped) }];
}

function stringifyLeaves(value: PyValue): JsonValue {
  if (Array.isArray(value)) return value.map(stringifyLeaves);
  if (!(value instanceof PyDict)) return str(value);
  return Object.fromEntries(value.keys().map((name) => [str(name), stringifyLeaves(value.get(name) ?? null)]));
}
