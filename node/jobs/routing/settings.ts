/** Settings shared by job_conf environments and TPV entities. `T` is a plain string or a compiled f-string. */
import { z } from 'zod';
import { describeMisspeltConfigKey, isIgnorableYamlKey } from './keys.js';
import { isMapping, yamlBooleanSchema, yamlScalarSchema } from './source.js';
import { toSubmitCommand } from './submit-commands.js';

export type JobConfEnvItem<T = string> =
  { kind: 'variable'; name: string; text: T; raw: boolean } | { kind: 'file' | 'execute'; text: T };

export interface JobResubmitRule<T = string> {
  condition: T | undefined;
  environment: T | undefined;
  delay: T | undefined;
}

/** The supported parameters of a job destination (an "environment" in job_conf). */
export const SUPPORTED_DESTINATION_PARAMS: ReadonlySet<string> = new Set([
  'native_specification',
  'nativeSpecification',
  'local_slots',
  'mem',
  'walltime',
  'docker_run_extra_arguments',
  'singularity_run_extra_arguments',
  'job_isolation',
  'remote_institution',
]);

/** Returns an object schema that accepts only these keys, plus ignorable ones such as comments. */
function withOnly<Shape extends z.ZodRawShape>(shape: Shape) {
  const isKept = ([key]: [string, unknown]) => Object.hasOwn(shape, key) || !isIgnorableYamlKey(key);
  return z.preprocess(
    (item) => (isMapping(item) ? Object.fromEntries(Object.entries(item).filter(isKept)) : item),
    z.strictObject(shape),
  );
}

const envItem = withOnly({
  name: z
    .string()
    .regex(/^[A-Za-z_]\w*$/, 'is not a valid variable name')
    .nullish(),
  value: yamlScalarSchema.nullish(),
  raw: yamlBooleanSchema.nullish(),
  file: yamlScalarSchema.nullish(),
  execute: yamlScalarSchema.nullish(),
})
  .refine((item) => item.name || item.file || item.execute, 'needs name, file or execute')
  .transform(({ name, value, raw, file, execute }): JobConfEnvItem => {
    if (file) return { kind: 'file', text: file };
    if (execute) return { kind: 'execute', text: execute };
    return { kind: 'variable', name: name ?? '', text: value ?? '', raw: raw ?? false };
  });

/** Schema of `env`: a list of items, or a mapping of names to values. */
export const jobConfEnvListSchema = z.preprocess(
  (env) => (isMapping(env) ? Object.entries(env).map(([name, value]) => ({ name, value })) : (env ?? [])),
  z.array(envItem),
);

export const jobResubmitRuleSchema = withOnly({
  handler: z.unknown().optional(),
  condition: yamlScalarSchema.nullish(),
  environment: yamlScalarSchema.nullish(),
  destination: yamlScalarSchema.nullish(),
  delay: yamlScalarSchema.nullish(),
}).transform(
  (item): JobResubmitRule => ({
    condition: item.condition ?? undefined,
    environment: item.environment ?? item.destination ?? undefined,
    delay: item.delay ?? undefined,
  }),
);

/** Schema of `params`. Produces the supported parameters, HTCondor's submit commands, and the names of the others. */
export const jobDestinationParamsSchema = z
  .preprocess(
    (params) =>
      isMapping(params)
        ? Object.fromEntries(
            Object.entries(params).map(([key, value]) => [
              key,
              SUPPORTED_DESTINATION_PARAMS.has(key) || isSubmitParam(key, value) ? value : null,
            ]),
          )
        : (params ?? {}),
    z.record(z.string(), yamlScalarSchema.nullable()),
  )
  .transform((params, context) => {
    const message = describeMisspeltConfigKey(
      Object.keys(params).filter((key) => toSubmitCommand(key) === undefined),
      SUPPORTED_DESTINATION_PARAMS,
    );
    if (message) context.addIssue({ code: 'custom', message });
    const [used, submit] = [new Map<string, string>(), new Map<string, string>()];
    for (const [key, value] of Object.entries(params)) {
      if (value === null) continue;
      if (!SUPPORTED_DESTINATION_PARAMS.has(key)) submit.set(key, value);
      else used.set(key === 'nativeSpecification' ? 'native_specification' : key, value);
    }
    return {
      used,
      submit,
      unused: Object.keys(params).filter((key) => !SUPPORTED_DESTINATION_PARAMS.has(key) && !submit.has(key)),
    };
  });

function isSubmitParam(key: string, value: unknown): boolean {
  return toSubmitCommand(key) !== undefined && yamlScalarSchema.safeParse(value).success;
}

export { formatIgnoredKeys as formatIgnoredJobConfKeys } from '../../formats/config-problems.js';
