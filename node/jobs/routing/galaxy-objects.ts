/** Emulates the parts of Galaxy's `job`, `tool`, `user` and `app` objects that published TPV rules read. */
import { createUnsupportedCheetahError, typeError } from '../../toolbox/cheetah/errors.js';
import { defineBuiltin, expectPyString } from '../../toolbox/cheetah/functions.js';
import { isTruthy, PyCallable, PyDict, PyObject, type PyValue } from '../../toolbox/cheetah/values.js';
import { JobRoutingGalaxyObjectStub, toInterpreterValue } from './code.js';
import { isMapping } from './source.js';
import type { JobRoutingDataset, JobRoutingInput } from './types.js';

const SHELL_SAFE = /^[\p{L}\p{N}_.@+/-]*$/u;

/** The attributes of each object that a rule can name directly. */
export const GALAXY_OBJECT_ATTRIBUTES = {
  tool: ['id', 'version', 'tool_type', 'requires_galaxy_python_environment', 'params_from_strings'],
  user: ['id', 'email', 'username', 'all_roles', 'extra_preferences'],
  job: ['id', 'tool_id', 'user', 'history', 'get_param_values', 'parameters', 'input_datasets'],
  // Rules only compare it with None, which marks TPV's dry run.
  job_wrapper: [],
  app: ['config', 'tool_data_tables'],
  log: ['debug', 'info', 'warning', 'error', 'exception'],
} as const;

type Getters<Name extends keyof typeof GALAXY_OBJECT_ATTRIBUTES> = Record<
  (typeof GALAXY_OBJECT_ATTRIBUTES)[Name][number],
  () => PyValue
>;

/** Creates an object whose attributes are computed when they are read. */
function createObject(type: string, getters: Record<string, () => PyValue>): PyValue {
  return new JobRoutingGalaxyObjectStub(type, (name) => (Object.hasOwn(getters, name) ? getters[name]?.() : undefined));
}

/**
 * Replaces a user's text that must not reach a shell. It can be tested with `==` and `in`. Any other use throws, so the
 * values beside it stay readable.
 */
class UnsafeText extends PyObject {
  readonly typeName = 'str';

  constructor(readonly original: string) {
    super();
  }
  attribute(): never {
    const shown = JSON.stringify(this.original.slice(0, 100));
    throw createUnsupportedCheetahError(`${shown} contains characters that are unsafe in a shell`);
  }
  override comparable(): string {
    return this.original;
  }
  override contains(item: PyValue): boolean | undefined {
    return typeof item === 'string' ? this.original.includes(item) : undefined;
  }
  override plain(): never {
    return this.attribute();
  }
  override repr(): never {
    return this.attribute();
  }
}

export class JobRoutingGalaxyObjects {
  private datasetsById: Map<string, JobRoutingDataset> | undefined;

  /** `isForCommand` says that the result may reach a shell or sbatch, and `isOneArgument` that it is never split. */
  constructor(
    private readonly input: JobRoutingInput,
    private readonly isForCommand: boolean,
    private readonly isOneArgument = false,
  ) {}

  find(name: string): PyValue | undefined {
    if (name === 'user') return this.user();
    if (name === 'job_wrapper') return createObject(name, {});
    if (name === 'tool' || name === 'job' || name === 'app') return createObject(name, this[name]());
    // Messages are discarded, because a job is routed again whenever its route is explained.
    return name === 'log'
      ? new JobRoutingGalaxyObjectStub(name, (level) => new PyCallable(level, () => null))
      : undefined;
  }

  dataset(dataset: JobRoutingDataset): PyValue {
    const getSize = defineBuiltin('get_size', 'nice_size? calculate_size?', ([isNice = false]) => {
      if (isTruthy(isNice)) throw createUnsupportedCheetahError('get_size does not support nice_size');
      return dataset.bytes;
    });
    return createObject('dataset', {
      id: () => this.text(dataset.id),
      ext: () => this.text(dataset.extension),
      extension: () => this.text(dataset.extension),
      file_size: () => dataset.bytes,
      get_size: () => getSize,
      // Galaxy has separate objects for a history's dataset, its content, and a collection element that holds it.
      dataset: () => this.dataset(dataset),
      first_dataset_instance: () => defineBuiltin('first_dataset_instance', '', () => this.dataset(dataset)),
    });
  }

  private text(text: string): PyValue {
    return this.isForCommand && !SHELL_SAFE.test(text) ? new UnsafeText(text) : text;
  }

  private tool(): Getters<'tool'> {
    const { id, version, type = 'default' } = this.input.tool;
    const decode = (json: PyValue) =>
      this.parameter(parseJson(json instanceof UnsafeText ? json.original : expectPyString(json, 'a parameter')));
    // Some of Galaxy's own tools have a space in their id, such as "Show beginning1".
    const isUsable = this.isOneArgument && type !== 'user_defined' && SHELL_SAFE.test(id.replaceAll(' ', ''));
    return {
      id: () => (isUsable ? id : this.text(id)),
      version: () => this.text(version),
      tool_type: () => type,
      requires_galaxy_python_environment: () => false,
      params_from_strings: () =>
        defineBuiltin('params_from_strings', 'params app? ignore_errors?', ([params]) => {
          if (!(params instanceof PyDict)) throw typeError('params_from_strings() takes a dictionary');
          return new PyDict(Array.from(params.entries.values(), ([name, json]) => [name, decode(json)] as const));
        }),
    };
  }

  private user(): PyValue {
    const { id, email, name, roles } = this.input.user;
    if (email === '') return null;
    const role = (role: string) => createObject('role', { name: () => this.text(role), deleted: () => false });
    return createObject('user', {
      id: () => this.text(id),
      email: () => this.text(email),
      username: () => this.text(name),
      all_roles: () => new PyCallable('all_roles', () => roles.map(role)),
      extra_preferences: createUnsetPreferences,
    } satisfies Getters<'user'>);
  }

  private job(): Getters<'job'> {
    const { job, tool, params, datasets, historyTags = [] } = this.input;
    return {
      id: () => this.text(job),
      tool_id: () => this.text(tool.id),
      user: () => this.user(),
      history: () => createObject('history', { tags: () => historyTags.map((tag) => this.tag(tag)) }),
      get_param_values: () => defineBuiltin('get_param_values', 'app ignore_errors?', () => this.parameter(params)),
      parameters: () =>
        Object.entries(params).map(([name, value]) =>
          createObject('parameter', { name: () => this.text(name), value: () => this.text(JSON.stringify(value)) }),
        ),
      input_datasets: () =>
        (datasets?.() ?? []).map((one) =>
          createObject('input', { name: () => this.text(one.parameter), dataset: () => this.dataset(one) }),
        ),
    };
  }

  private tag(tag: string): PyValue {
    const [name = '', ...value] = tag.split(':');
    return createObject('tag', {
      user_tname: () => this.text(name),
      user_value: () => (value.length > 0 ? this.text(value.join(':')) : null),
    });
  }

  /** Converts a parameter's value, replacing references to datasets with objects. */
  private parameter(value: unknown): PyValue {
    if (typeof value === 'string') return this.text(value);
    if (Array.isArray(value)) return value.map((item) => this.parameter(item));
    if (!isMapping(value)) return toInterpreterValue(value, true);
    if (typeof value.id === 'string' && ['hda', 'hdca', 'dce'].some((src) => src === value.src)) {
      this.datasetsById ??= new Map(this.input.datasets?.().map((one) => [one.id, one]));
      const dataset = this.datasetsById.get(value.id);
      return dataset ? this.dataset(dataset) : createObject('collection', {});
    }
    return new PyDict(Object.entries(value).map(([name, item]) => [this.text(name), this.parameter(item)]));
  }

  private app(): Getters<'app'> {
    const { email, isAdmin = false } = this.input.user;
    const getTable = defineBuiltin('get', 'name', ([name]) => this.table(expectPyString(name, "the table's name")));
    return {
      // Rules only ask whether the job's owner is an administrator, so no other administrator is listed.
      config: () =>
        createObject('app.config', {
          admin_users: () => (isAdmin ? this.text(email) : ''),
          admin_users_list: () => (isAdmin ? [this.text(email)] : []),
          is_admin_user: () => defineBuiltin('is_admin_user', 'user', ([user]) => user !== null && isAdmin),
        }),
      tool_data_tables: () => createObject('app.tool_data_tables', { get: () => getTable }),
    };
  }

  /** Emulates a data table. An undefined table has no rows, so that its jobs can still be routed to a lender. */
  private table(name: string): PyValue {
    const table = this.input.tables?.table(name);
    const column = (title: PyValue | undefined) => table?.columns.get(expectPyString(title, 'the column')) ?? -1;
    const getEntry = defineBuiltin(
      'get_entry',
      'query_attr query_val return_attr default?',
      ([by, key, wanted, otherwise = null]) => {
        const [at, value] = [column(by), key instanceof UnsafeText ? key.original : key];
        return table?.rows.find((row) => row[at] === value)?.[column(wanted)] ?? otherwise;
      },
    );
    return createObject('data table', { get_entry: () => getEntry });
  }
}

/** A node has no extra preferences, and Galaxy gives None for each one that is not set. */
function createUnsetPreferences(): PyValue {
  return Object.assign(new PyDict(), { kind: 'defaultdict', missing: () => null } satisfies Partial<PyDict>);
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw typeError('params_from_strings() takes the values of job.parameters');
  }
}
