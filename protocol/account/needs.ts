/** The tools and reference data that a job or a workflow needs from the node that runs it. */
import { hash } from 'node:crypto';
import { z } from 'zod';

/**
 * A row of a tool data table. Two institutions can use one key for different files, so `digest` identifies the content.
 */
export const referenceSchema = z.object({
  table: z.string().max(255),
  key: z.string().max(1024),
  /**
   * Digest of the reference data. Absent for work accepted by an earlier release; any row with the key then matches.
   */
  digest: z.string().max(64).optional(),
});
export type Reference = z.output<typeof referenceSchema>;

/** `DIGEST@NODE`: the digest of a tool's wrapper and scripts, and the `nodeTag` of the node that accepted the work. */
export const toolCodeSchema = z.string().max(64);
/** The fixed code digest of all bundled tools, so that pending jobs can still run after an upgrade. */
export const BUNDLED_CODE = 'bundled';

export const needSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('tool'),
    id: z.string().max(255),
    version: z.string().max(255),
    digest: toolCodeSchema.optional(),
  }),
  referenceSchema.extend({ kind: z.literal('reference') }),
]);
export type Need = z.output<typeof needSchema>;

/** Returns a canonical key for a requirement, identical on all nodes. */
export function needKey(need: Need): string {
  const name = need.kind === 'tool' ? [need.id, need.version] : [need.table, need.key];
  return JSON.stringify([need.kind, ...name, need.digest ?? '']);
}

/** Returns the 8-digit hash that identifies a node in a `DIGEST@NODE` value. */
export function nodeTag(peerId: string): string {
  return hash('sha256', peerId).slice(0, 8);
}

/** Returns the tag of the node that accepted the work. Only that node can replace the digest. */
export function acceptorOf({ digest }: Pick<Need, 'digest'>): string | undefined {
  return digest?.split('@')[1];
}

/** Returns the digest without its `@NODE` suffix. */
export function bareDigest({ digest }: Pick<Need, 'digest'>): string | undefined {
  return digest?.split('@')[0];
}

/** Describes a requirement as a noun phrase for user-facing messages. */
export function describeNeed(need: Need): string {
  return need.kind === 'tool'
    ? `version ${need.version} of the tool "${need.id}"`
    : `the reference data "${need.key}" (${need.table})`;
}

/** A digest with this prefix identifies files that were not hashed yet. Only the node that made it can match it. */
export const LOCAL_DIGEST = 'local:';
/**
 * Digest prefix for a folder tree that is too large to list. Such a digest identifies the location, not the content.
 */
export const UNLISTED_DIGEST = `${LOCAL_DIGEST}unlisted:`;

/** Whether the digest is a node-local placeholder that will be replaced once the files have been hashed. */
export function isProvisional({ digest = '' }: Reference): boolean {
  return digest.startsWith(LOCAL_DIGEST) && !digest.startsWith(UNLISTED_DIGEST);
}

export const REFERENCES_MAX = 500;
export const referencesSchema = z.array(referenceSchema).max(REFERENCES_MAX);

/**
 * The tools and reference data that a workflow requires. `steps` are indexes into its depth-first list of steps,
 * including those of subworkflows.
 */
export const stepNeedsSchema = z
  .array(z.object({ need: needSchema, steps: z.array(z.number().int().nonnegative()).max(10_000) }))
  .max(10_000);
export type StepNeeds = z.output<typeof stepNeedsSchema>;

/** Tool ids that need no installation: uploads, and user-defined tools (UUIDs), which are stored in the account log. */
const NEEDS_NO_TOOL = /^(?:upload1|__DATA_FETCH__|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})$/;

interface JobTool {
  tool: string;
  toolVersion: string;
  toolCode?: string | undefined;
}

export function toolNeed({ tool, toolVersion, toolCode }: JobTool): Need {
  return { kind: 'tool', id: tool, version: toolVersion, ...(toolCode && { digest: toolCode }) };
}

export function needsOfJob(job: JobTool & { references?: Reference[] | undefined }): Need[] {
  const references = (job.references ?? []).map((one): Need => ({ kind: 'reference', ...one }));
  return NEEDS_NO_TOOL.test(job.tool) ? references : [toolNeed(job), ...references];
}

/**
 * Returns the requirements of all steps, including subworkflows. Recorded since 0.3.0, on the outermost invocation
 * only.
 */
export function needsOfInvocation(invocation: { needs?: StepNeeds | undefined }): Need[] {
  return (invocation.needs ?? []).map(({ need }) => need);
}
