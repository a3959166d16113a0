/** Read-only stubs of the Galaxy server objects that templates commonly use. They expose no node internals. */
import { keyError } from '../cheetah/exceptions.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/template.js';
import { PyObject, type PyValue } from '../cheetah/values.js';
import { DISCOVERED_DATASETS_MAX } from '../outputs/discovery-limit.js';
import { sanitizeDatasetName } from '../parameters/sanitizer.js';
import type { ToolParameterDataLookup } from '../tool.js';
import { type TemplateDatasetDetailLookups, TemplateUserObject } from './template-values.js';

/** Galaxy's default. The node's real URL would give equal jobs different commands on different nodes. */
export const GALAXY_URL_FOR_TEMPLATES = 'http://localhost:8080';

class FixedObject extends PyObject {
  constructor(
    readonly typeName: string,
    private readonly members: Record<string, PyValue>,
  ) {
    super();
  }

  attribute(name: string): PyValue | undefined {
    return Object.hasOwn(this.members, name) ? this.members[name] : undefined;
  }
}

class DataTablesValue extends PyObject {
  readonly typeName = 'ToolDataTableManager';

  constructor(private readonly tables: ToolParameterDataLookup['tables']) {
    super();
  }

  attribute(): undefined {}

  override item(name: PyValue): PyValue {
    const table = this.tables?.table(str(name));
    if (!table) throw keyError(name);
    const fields = defineBuiltin('get_fields', '', (_, meter) => {
      meter.size(table.rows.length, table.columns.size);
      return table.rows.map((row) => [...row]);
    });
    return new FixedObject('TabularToolDataTable', { get_fields: fields });
  }
}

/** Creates `$__get_data_table_entry__`, which returns a column of the first row that has a value in another column. */
export function createTableEntryLookup({ tables }: ToolParameterDataLookup): PyValue {
  const signature = 'table_name query_attr query_val return_attr';
  return defineBuiltin('get_data_table_entry', signature, (given, meter) => {
    const [name = '', column = '', value, wanted = ''] = given.map((one) => str(one ?? null));
    const { columns, rows = [] } = tables?.table(name) ?? {};
    meter.step(Math.floor(rows.length / 100));
    return rows.find((row) => row[columns?.get(column) ?? -1] === value)?.[columns?.get(wanted) ?? -1] ?? null;
  });
}

/** Creates the `$__app__` stub. `encode_id` returns ids unchanged. */
export function createGalaxyAppStub({ tables }: ToolParameterDataLookup): PyValue {
  return new FixedObject('app', {
    security: new FixedObject('security', {
      encode_id: defineBuiltin('encode_id', 'obj_id', ([id = null]) => str(id)),
    }),
    config: new FixedObject('config', {
      galaxy_infrastructure_url: GALAXY_URL_FOR_TEMPLATES,
      max_discovered_files: DISCOVERED_DATASETS_MAX,
      output_size_limit: 0,
    }),
    tool_data_tables: new DataTablesValue(tables),
  });
}

/**
 * Provides a dataset's `history` and `creating_job`, which JBrowse records. Details that the job's owner cannot see are
 * empty.
 */
export function createDatasetOriginLookup(
  context: ToolParameterDataLookup,
): NonNullable<TemplateDatasetDetailLookups['origin']> {
  return ({ record }, name) => {
    const { historyName = '', tool = '', toolVersion = '' } = context.origin?.(record) ?? {};
    if (name === 'creating_job') {
      return new FixedObject('Job', {
        tool_id: sanitizeDatasetName(tool),
        tool_version: sanitizeDatasetName(toolVersion),
      });
    }
    const user = new TemplateUserObject(context.user);
    return new FixedObject('History', {
      id: record.history,
      name: sanitizeDatasetName(historyName),
      get_display_name: defineBuiltin('get_display_name', '', () => sanitizeDatasetName(historyName)),
      user,
      user_id: user.attribute('id'),
    });
  };
}
