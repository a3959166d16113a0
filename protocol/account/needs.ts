/** The tools and reference data that a job or a workflow needs from the node that runs it. */
import { hash } from 'node:crypto';
import { z } from 'zod';

/**
 * A row of a tool data table. Two institutions can use one key for different files, so `digest` identifies the content.
 */
export const requiredDataTableRowSchema = z.object({
  table: z.string().max(255),
  key: z.string().max(1024),
  /**
   * Digest of the reference data. Absent for work accepted by an earlier release; any row with the key then matches.
   */
  digest: z.string().max(64).optional(),
});
export type RequiredDataTableRow = z.output<typeof requiredDataTableRowSchema>;

/**
 * `DIGEST@NODE`: the digest of a tool's wrapper and scripts, and the `getShortNodeHash` of the node that accepted the
 * work.
 */
export const toolCodeDigestSchema = z.string().max(64);
/** The fixed code digest of all bundled tools, so that pending jobs can still run after an upgrade. */
export const BUILT_IN_TOOL_CODE_DIGEST = 'bundled';

export const toolOrDataRequirementSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('tool'),
    id: z.string().max(255),
    version: z.string().max(255),
    digest: toolCodeDigestSchema.optional(),
  }),
  requiredDataTableRowSchema.extend({ kind: z.literal('reference') }),
]);
export type ToolOrDataRequirement = z.output<typeof toolOrDataRequirementSchema>;

/** Returns a canonical key for a requirement, identical on all nodes. */
export function getToolOrDataRequirementKey(need: ToolOrDataRequirement): string {
  const name = need.kind === 'tool' ? [need.id, need.version] : [need.table, need.key];
  return JSON.stringify([need.kind, ...name, need.digest ?? '']);
}

/** Returns the 8-digit hash that identifies a node in a `DIGEST@NODE` value. */
export function getShortNodeHash(peerId: string): string {
  return hash('sha256', peerId).slice(0, 8);
}

/**
 * Returns the NODE part of a `DIGEST@NODE` value: the hash of the node at which the work was submitted. Only that node
 * can replace the digest.
 */
export function getRequirementOriginNodeHash({ digest }: Pick<ToolOrDataRequirement, 'digest'>): string | undefined {
  return digest?.split('@')[1];
}

/** Returns the digest without its `@NODE` suffix. */
export function getDigestWithoutNode({ digest }: Pick<ToolOrDataRequirement, 'digest'>): string | undefined {
  return digest?.split('@')[0];
}

/** Describes a requirement as a noun phrase for user-facing messages. */
export function describeToolOrDataRequirement(need: ToolOrDataRequirement): string {
  return need.kind === 'tool'
    ? `version ${need.version} of the tool "${need.id}"`
    : `the reference data "${need.key}" (${need.table})`;
}

/** A digest with this prefix identifies files that were not hashed yet. Only the node that made it can match it. */
export const UNHASHED_FILES_DIGEST_PREFIX = 'local:';
/**
 * Digest prefix for a folder tree that is too large to list. Such a digest identifies the location, not the content.
 */
export const OVERSIZED_FOLDER_DIGEST_PREFIX = `${UNHASHED_FILES_DIGEST_PREFIX}unlisted:`;

/** Whether the digest is a node-local placeholder that will be replaced once the files have been hashed. */
export function hasProvisionalDigest({ digest = '' }: RequiredDataTableRow): boolean {
  return digest.startsWith(UNHASHED_FILES_DIGEST_PREFIX) && !digest.startsWith(OVERSIZED_FOLDER_DIGEST_PREFIX);
}

export const REQUIRED_DATA_TABLE_ROWS_MAX = 500;
export const requiredDataTableRowsSchema = z.array(requiredDataTableRowSchema).max(REQUIRED_DATA_TABLE_ROWS_MAX);

/**
 * The tools and reference data that a workflow requires. `steps` are indexes into its depth-first list of steps,
 * including those of subworkflows.
 */
export const workflowStepRequirementsSchema = z
  .array(z.object({ need: toolOrDataRequirementSchema, steps: z.array(z.number().int().nonnegative()).max(10_000) }))
  .max(10_000);
export type WorkflowStepRequirements = z.output<typeof workflowStepRequirementsSchema>;

/** Tool ids that need no installation: uploads, imports, and user-defined tools (UUIDs), which are stored in the account log. */
const NEEDS_NO_TOOL = /^(?:upload1|__DATA_FETCH__|__IMPORT_HISTORY__|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})$/;

interface JobTool {
  tool: string;
  toolVersion: string;
  toolCode?: string | undefined;
}

export function getRequiredTool({ tool, toolVersion, toolCode }: JobTool): ToolOrDataRequirement {
  return { kind: 'tool', id: tool, version: toolVersion, ...(toolCode && { digest: toolCode }) };
}

export function getJobRunRequirements(
  job: JobTool & { references?: RequiredDataTableRow[] | undefined },
): ToolOrDataRequirement[] {
  const references = (job.references ?? []).map((one): ToolOrDataRequirement => ({ kind: 'reference', ...one }));
  return NEEDS_NO_TOOL.test(job.tool) ? references : [getRequiredTool(job), ...references];
}

/**
 * Returns the requirements of all steps, including subworkflows. Recorded since 0.3.0, on the outermost invocation
 * only.
 */
export function getInvocationRequirements(invocation: {
  needs?: WorkflowStepRequirements | undefined;
}): ToolOrDataRequirement[] {
  return (invocation.needs ?? []).map(({ need }) => need);
}
