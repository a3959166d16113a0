/** Publishes a local tool, repository or reference data as a signed bundle. Files are hashed in place, not copied. */
import { stat } from 'node:fs/promises';
import { computeBlobId } from '../../../protocol/blobs/manifest.js';
import { hashBlobContent } from '../../../protocol/blobs/recover.js';
import type { ToolOrDataBundleSummary } from '../../../protocol/trust/bundle.js';
import { TOOL_OR_DATA_MANIFEST_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { toolOrDataBundleErrors } from './errors.js';
import {
  type BundleFileWithChunkHashes,
  hashFileInPlace,
  type StoredToolOrDataBundle,
  type ToolAndDataBundleStore,
} from './held.js';
import type { BundleInstallProgressListener } from './installer.js';
import { summarizeBundleManifest, validateBundleManifest } from './manifest.js';
import type { PublishableToolOrDataSource, ToolOrDataBundleDraft } from './sources.js';

export interface ToolOrDataBundlePublisherDeps {
  held: ToolAndDataBundleStore;
  sign(summary: ToolOrDataBundleSummary): StoredToolOrDataBundle['signatures'][number];
}

export async function getBundleDraftSize({ files }: ToolOrDataBundleDraft): Promise<number> {
  let bytes = 0;
  for (const file of files.values()) bytes += (await stat(file)).size;
  return bytes;
}

/**
 * Signs and records a bundle for `source`, or countersigns it if it was installed from another node.
 * @throws `bundle/unpublishable`, `bundle/changed`
 */
export async function publishBundle(
  { held, sign }: ToolOrDataBundlePublisherDeps,
  source: PublishableToolOrDataSource,
  onProgress: BundleInstallProgressListener,
  signal: AbortSignal,
): Promise<StoredToolOrDataBundle> {
  const { name } = source;
  const earlier = held.all().filter((one) => one.name === name && one.state === 'ready');
  const installed = earlier.find((one) => one.installed);
  if (installed) {
    const reason = await held.problemOf(installed);
    if (reason !== undefined) throw toolOrDataBundleErrors('changed', { name, reason });
    const own = sign(installed);
    const others = installed.signatures.filter(({ publisher }) => publisher !== own.publisher);
    const countersigned = { ...installed, signatures: [...others, own] };
    await held.update(countersigned);
    return countersigned;
  }
  const { summary, json, hashed } = await buildBundleManifest(source, onProgress, signal);
  const bundle = await held.add({ ...summary, state: 'ready', signatures: [sign(summary)] }, json, hashed);
  for (const replaced of earlier) if (replaced.id !== bundle.id) await held.delete(replaced);
  return bundle;
}

/**
 * Hashes a source's files, and returns its bundle's summary and manifest.
 * @throws `bundle/unpublishable`
 */
export async function buildBundleManifest(
  { name, draft: makeDraft }: PublishableToolOrDataSource,
  onProgress: BundleInstallProgressListener,
  signal: AbortSignal,
) {
  const refuse = (reason: string) => toolOrDataBundleErrors('unpublishable', { name, reason });
  const draft = await makeDraft();
  const progress = { name, doneBytes: 0, totalBytes: await getBundleDraftSize(draft) };
  const onBytes = (bytes: number) => {
    progress.doneBytes += bytes;
    onProgress(progress);
  };
  const hashed = new Map<string, BundleFileWithChunkHashes>();
  for (const [path, file] of [...draft.files].sort(([a], [b]) => (a < b ? -1 : 1))) {
    hashed.set(path, await hashFileInPlace(file, signal, onBytes));
  }
  const head = await draft.head(signal);
  const files = [];
  for (const [path, { blob, size, mtimeMs, path: file }] of hashed) {
    const now = await stat(file);
    if (now.mtimeMs !== mtimeMs || now.size !== size) throw refuse(`${file} changed while it was read`);
    files.push({ path, blob, size, isExecutable: head.kind !== 'data' && (now.mode & 0o100) !== 0 });
  }
  const manifest = validateBundleManifest({ ...head, files }, refuse);
  const json = JSON.stringify(manifest);
  const manifestBytes = Buffer.byteLength(json);
  if (manifestBytes > TOOL_OR_DATA_MANIFEST_BYTES_MAX) throw refuse('its list of files is too long');
  const summary = { ...summarizeBundleManifest(manifest), id: await blobIdOf(Buffer.from(json)), manifestBytes };
  return { summary, json, hashed: [...hashed.values()] };
}

async function blobIdOf(bytes: Buffer): Promise<string> {
  const read = async (target: Uint8Array, offset: number, length: number, position: number) => ({
    bytesRead: bytes.copy(target, offset, position, position + length),
  });
  return computeBlobId((await hashBlobContent({ read }, bytes.length)).manifest);
}
