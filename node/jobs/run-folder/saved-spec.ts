/**
 * Schema of a tool's run specification as saved on disk (run-state.ts). A run whose specification is rejected is lost,
 * so the schema checks only the types of run-spec.ts: it has no ranges and preserves unknown fields.
 */

import { z } from 'zod';
import { packagesUsedByJobSchema } from '../../../protocol/account/kinds/job.js';
import { siteDatatypeSchema } from '../../../protocol/account/kinds/site-datatypes.js';
import { CONTAINER_ENGINES } from '../../toolbox/requirements/requirement-engine.js';
import type {
  DatasetDiscoveryRule,
  InteractiveToolEntryPointSpec,
  RenderedJobCommand,
  ToolFailureRule,
} from '../../toolbox/tool.js';
import { dataManagerConfigSchema } from '../../toolbox/wrapper/data-manager-conf.js';
import { BATCH_SYSTEM_IDS } from '../batch-systems.js';
import type {
  JobInputFileLink,
  JobRunOutputSpec,
  JobRunResourceLimits,
  JobRunSpec,
  ResourceLimitBackend,
  SandboxOrContainer,
} from '../run-spec.js';

const texts = z.array(z.string());
const textsByName = z.record(z.string(), z.string());
/** A number, where null (JSON's form of a non-finite number) is read as 0, as it would be in arithmetic. */
const numberOrZero = z
  .number()
  .nullable()
  .transform((value) => value ?? 0);
/** An optional limit, where null (JSON's form of infinity) means no limit. */
const optionalLimit = z
  .number()
  .nullable()
  .transform((value) => value ?? undefined)
  .optional();

const severity = { level: z.enum(['warning', 'fatal', 'fatal_oom', 'log', 'qc']), description: z.string() };

const failureRule: z.ZodType<ToolFailureRule> = z.discriminatedUnion('when', [
  z.looseObject({ when: z.literal('exit-code'), from: numberOrZero, to: numberOrZero, ...severity }),
  z.looseObject({
    when: z.literal('output'),
    source: z.enum(['stdout', 'stderr', 'both']),
    pattern: z.string(),
    ...severity,
  }),
]);

const entryPoint: z.ZodType<InteractiveToolEntryPointSpec> = z.looseObject({
  name: z.string(),
  label: z.string().optional(),
  port: z.number(),
  url: z.string(),
  keepsPath: z.boolean(),
  pathHeader: z.string().optional(),
  variables: texts,
  spot: z.looseObject({ file: z.string(), line: z.number() }),
});

const command: z.ZodType<RenderedJobCommand> = z.looseObject({
  script: z.string(),
  commandLine: z.string().optional(),
  configFiles: z.array(z.looseObject({ path: z.string(), text: z.string() })),
  environment: textsByName,
  failureRules: z.array(failureRule),
  versionScript: z.string().optional(),
  home: z.enum(['job', 'shared']).optional(),
  providedMetadataFile: z.string().optional(),
  entryPoints: z.array(entryPoint).optional(),
  dataManager: dataManagerConfigSchema.optional(),
  confine: z.literal('sandbox').optional(),
  isVarying: z.literal(true).optional(),
});

const discoverRule: z.ZodType<DatasetDiscoveryRule> = z.looseObject({
  pattern: z.string(),
  directory: z.string(),
  recurse: z.boolean(),
  matchRelativePath: z.boolean(),
  fixedFormat: z.string().exactOptional(),
  format: z.string(),
  visible: z.boolean(),
  assignPrimary: z.boolean(),
  sortBy: z.enum(['filename', 'name', 'designation', 'dbkey', 'ext']),
  sortReverse: z.boolean(),
  sortNumeric: z.boolean(),
  fromProvidedMetadata: z.boolean(),
  genomeBuild: z.string().optional(),
});

const output: z.ZodType<JobRunOutputSpec> = z.looseObject({
  name: z.string(),
  file: z.string(),
  extension: z.string(),
  fromWorkDir: z.string().optional(),
  label: z.string().optional(),
  metadata: z.record(z.string(), z.json()).optional(),
  discover: z.array(discoverRule).optional(),
  precreateFolder: z.boolean().optional(),
  leavesFiles: z.boolean().optional(),
});

const collection = z.looseObject({ name: z.string(), collectionType: z.string(), discover: z.array(discoverRule) });

const link: z.ZodType<JobInputFileLink> = z.looseObject({
  path: z.string(),
  target: z.string(),
  stays: z.looseObject({ name: z.string(), size: z.number(), changedAt: z.number() }).optional(),
});

const place: z.ZodType<SandboxOrContainer> = z.discriminatedUnion('kind', [
  z.looseObject({
    kind: z.literal('sandbox'),
    reads: texts,
    stagedBlobs: texts.optional(),
    searchPath: z.string().optional(),
    substitutes: textsByName.optional(),
  }),
  z.looseObject({
    kind: z.literal('container'),
    reads: texts,
    stagedBlobs: texts.optional(),
    searchPath: z.string().optional(),
    engine: z.enum(CONTAINER_ENGINES),
    image: z.string(),
    pull: z.boolean(),
    network: z.boolean(),
    limits: z.boolean(),
    arguments: texts.optional(),
    confined: z.boolean(),
    engineEnvironment: textsByName,
  }),
]);

const bubblewrap = z.looseObject({
  program: z.string(),
  ignoresSignals: z.boolean(),
  disablesUserNamespaces: z.boolean(),
});

const isolationPaths = z.looseObject({
  rules: z.array(z.looseObject({ path: z.string(), access: z.enum(['hidden', 'read', 'write']) })),
  privateFolders: texts.optional(),
  blobs: texts,
  copied: texts.optional(),
});

/** Saved run limits. File sources are never saved, because they may contain passwords. */
const limits: z.ZodType<JobRunResourceLimits> = z.looseObject({
  memoryMbMax: optionalLimit,
  coresMax: optionalLimit,
  processesMax: optionalLimit,
  outputBytesMax: optionalLimit,
  walltimeMs: z.number().nullable(),
  logBytesMax: numberOrZero,
  killGraceMs: numberOrZero,
  fetchBytesMax: numberOrZero,
  minFreeBytes: optionalLimit,
  privateHosts: texts.optional(),
});

const bounds: z.ZodType<ResourceLimitBackend> = z.discriminatedUnion('by', [
  z.looseObject({ by: z.literal('cgroup v2'), folder: z.string() }),
  z.looseObject({ by: z.literal('cgroup v1'), memory: z.string(), pids: z.string(), cpu: z.string() }),
  z.looseObject({ by: z.literal('prlimit'), program: z.string() }),
  z.looseObject({ by: z.literal('none') }),
]);

/** Schema of a saved tool run. Uploads are not saved, because they restart from the beginning. */
export const savedJobRunSpecSchema: z.ZodType<JobRunSpec> = z.looseObject({
  job: z.string(),
  attempt: z.number().int().positive(),
  request: z.string().optional(),
  folder: z.string(),
  localPath: z.string().optional(),
  account: z.string().optional(),
  datatypes: z.array(siteDatatypeSchema).optional(),
  work: z.looseObject({
    kind: z.literal('command'),
    command,
    outputs: z.array(output),
    collections: z.array(collection).optional(),
    links: z.array(link).optional(),
    copiesInputs: z.boolean().optional(),
    sharedHome: z.string().optional(),
    validates: z.boolean().optional(),
    setUp: z.string().optional(),
    storageProbes: texts.optional(),
    hasWrapperEnvironment: z.boolean().optional(),
    textInputs: texts.optional(),
    renamedPrograms: textsByName.optional(),
    environment: textsByName.optional(),
    place: place.optional(),
    isolation: isolationPaths.extend({ bubblewrap }).optional(),
    batchIsolation: isolationPaths.extend({ isRequired: z.boolean(), bubblewrap: bubblewrap.optional() }).optional(),
  }),
  limits,
  cores: numberOrZero,
  memoryMb: numberOrZero,
  isOnVolunteer: z.boolean().optional(),
  indexSandbox: z.union([isolationPaths.extend({ bubblewrap }), z.enum(['unisolated', 'refused'])]).optional(),
  slots: z.number().optional(),
  batch: z
    .looseObject({
      system: z.enum(BATCH_SYSTEM_IDS),
      gpus: numberOrZero,
      arguments: texts,
      isBorrowed: z.boolean().optional(),
    })
    .optional(),
  bounds: bounds.optional(),
  facts: z
    .looseObject({
      commandLine: z.string(),
      inputBlobs: textsByName,
      inputBytes: z.number().optional(),
      programs: packagesUsedByJobSchema.optional(),
      digests: z.looseObject({ tool: z.string(), inputs: z.string() }).optional(),
      epoch: z.number(),
      environment: z.string().optional(),
    })
    .optional(),
});
