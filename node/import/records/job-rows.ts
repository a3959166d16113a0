/** Reads jobs with everything that belongs to them, with the same few queries for any number of jobs. */
import { DISCOVERED_OUTPUT_PREFIX } from '../../data/model-store/attributes.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { HDA, selectByIds } from './history-outline.js';
import { getNumber, getText, groupRows, indexRows, listNumbers } from './row-values.js';

/** The other columns are Galaxy's bookkeeping, or describe its cluster. */
const JOB_COLUMNS = [
  ...['id', 'history_id', 'tool_id', 'tool_version', 'state', 'info', 'exit_code', 'create_time', 'update_time'],
  ...['command_line', 'tool_stdout', 'tool_stderr', 'job_stdout', 'job_stderr', 'job_messages', 'copied_from_job_id'],
  'galaxy_version',
];

/** The name of a parameter or output, and the row that it had. */
export type NamedRow = [name: string, row: number];

/** It is JSON, for the `source` of a unit. */
export interface GalaxyJob {
  row: GalaxyRow;
  parameters: GalaxyRow[];
  inputs: Record<'hda' | 'hdca' | 'dce' | 'ldda', NamedRow[]>;
  /** The declared outputs. Discovered datasets only refer to their job. */
  outputs: NamedRow[];
  /** Pairs of an input that Galaxy converted for the job, and the dataset that the user had chosen. */
  conversions: [converted: number, source: number][];
  metrics: GalaxyRow[];
  /** The version that the tool's program reported. */
  programVersion: string | undefined;
}

export async function readJobs(
  database: Pick<GalaxyDatabase, 'select' | 'has'>,
  ids: readonly number[],
): Promise<Map<number, GalaxyJob>> {
  const columns = JOB_COLUMNS.filter((column) => database.has('job', column));
  const rows = await database.select('job', { id: ids }, columns);
  const read = (table: string) => database.select(table, { job_id: ids });
  const byJob = (found: GalaxyRow[]) => groupRows(found, 'job_id');
  const named = (found: GalaxyRow[], column: string) => {
    const of = byJob(found.filter((one) => one[column] != null));
    return (job: number) => of(job).map((one): NamedRow => [String(one.name), Number(one[column])]);
  };
  const parametersOf = byJob(await read('job_parameter'));
  const datasets = await read('job_to_input_dataset');
  const inputsOf = {
    hda: named(datasets, 'dataset_id'),
    hdca: named(await read('job_to_input_dataset_collection'), 'dataset_collection_id'),
    dce: named(await read('job_to_input_dataset_collection_element'), 'dataset_collection_element_id'),
    ldda: named(await read('job_to_input_library_dataset'), 'ldda_id'),
  };
  const outputs = (await read('job_to_output_dataset')).filter(
    ({ name }) => !String(name).startsWith(DISCOVERED_OUTPUT_PREFIX),
  );
  const outputsOf = named(outputs, 'dataset_id');
  const first = rows.flatMap(({ id }) => outputsOf(id)[0]?.[1] ?? []);
  const versions = indexRows(await selectByIds(database, HDA, first, ['id', 'tool_version']));
  const conversionsOf = groupRows(
    await selectByIds(
      database,
      'implicitly_converted_dataset_association',
      listNumbers(datasets, 'dataset_id'),
      undefined,
      'hda_id',
    ),
    'hda_id',
  );
  // The other plugins' texts are the job's environment and machine, which Galaxy shows only to administrators.
  const texts = await database.select('job_metric_text', { job_id: ids, plugin: 'core' });
  const metricsOf = byJob([...texts, ...(await read('job_metric_numeric')).filter(({ plugin }) => plugin !== 'env')]);
  return new Map(
    rows.map((row) => {
      const { id } = row;
      const inputs = { hda: inputsOf.hda(id), hdca: inputsOf.hdca(id), dce: inputsOf.dce(id), ldda: inputsOf.ldda(id) };
      const job: GalaxyJob = {
        row,
        inputs,
        parameters: parametersOf(id),
        outputs: outputsOf(id),
        metrics: metricsOf(id),
        conversions: inputs.hda.flatMap(([, input]): [number, number][] => {
          const source = getNumber(conversionsOf(input)[0]?.hda_parent_id);
          return source === undefined ? [] : [[input, source]];
        }),
        programVersion: getText(versions.get(outputsOf(id)[0]?.[1] ?? 0)?.tool_version),
      };
      return [id, job];
    }),
  );
}
