/** Fetches the text of a workflow from a URL or a TRS registry. */
import { z } from 'zod';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { rejectPrivateUploadUrl } from '../../jobs/upload/plan.js';
import { fetchText } from '../../remote/text.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';
import {
  buildTrsDescriptorUrl,
  buildTrsVersionUrl,
  getWorkflowRegistry,
  parseTrsUrl,
  trsDescriptorSchema,
} from '../../workflows/registries.js';
import { WORKFLOW_BYTES_MAX } from '../../workflows/versions.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseJsonField } from '../http/form-body.js';
import { parseRequestInput } from '../http/validation.js';

const FETCH_MS = 60_000;

export const registeredWorkflowSchema = z.object({
  trs_url: z.string().max(4096).nullish(),
  trs_server: z.string().max(255).nullish(),
  trs_tool_id: z.string().max(1000).nullish(),
  trs_version_id: z.string().max(255).nullish(),
});

/** Fetches a link to a workflow file. The address of a version in a registry is accepted as well. */
export async function fetchLinkedWorkflow(
  deps: Pick<ApiDeps, 'clock' | 'options'>,
  url: string,
  signal: AbortSignal,
  parameter?: string,
): Promise<string> {
  // Treat the URL as a TRS workflow version unless it points to a file, which registries serve under `PLAIN_GALAXY` or
  // `descriptor/`.
  const isVersion = parseTrsUrl(url) !== undefined && !/\/PLAIN[_-]GALAXY\/|\/descriptor\/./i.test(url);
  return isVersion
    ? (await fetchFromRegistry(deps, { trs_url: url }, signal)).text
    : fetchWorkflowText(deps, url, signal, parameter);
}

/** Fetches a workflow from a TRS registry, by server, tool and version, or by a version's `trs_url` at any registry. */
export async function fetchFromRegistry(
  deps: Pick<ApiDeps, 'clock' | 'options'>,
  params: z.output<typeof registeredWorkflowSchema>,
  signal: AbortSignal,
): Promise<{ text: string; source: string }> {
  const { trs_url: url, trs_server: server, trs_tool_id: tool, trs_version_id: version } = params;
  if (!url && !(server && tool && version)) {
    const reason = 'is missing: send it with trs_server and trs_version_id, or trs_url';
    throw apiErrors('bad-parameter', { parameter: 'trs_tool_id', reason });
  }
  if (url && !url.includes('/versions/')) {
    const reason = 'must name a version of a workflow, as in https://HOST/ga4gh/trs/v2/tools/ID/versions/VERSION';
    throw apiErrors('bad-parameter', { parameter: 'trs_url', reason });
  }
  const address =
    url ||
    buildTrsVersionUrl({
      api: getWorkflowRegistry(deps.options['workflows.registries'], server ?? '').api,
      tool: tool ?? '',
      version: version ?? '',
    });
  const { content } = parseRequestInput(
    trsDescriptorSchema,
    parseJsonField(await fetchWorkflowText(deps, buildTrsDescriptorUrl(address), signal), 'The registry’s response'),
  );
  return { text: content, source: url || `trs:${server}:${tool}:${version}` };
}

export async function fetchWorkflowText(
  { clock, options }: Pick<ApiDeps, 'clock' | 'options'>,
  url: string,
  signal: AbortSignal,
  parameter = 'archive_source',
): Promise<string> {
  if (resolveDownloadUrl(url) === undefined) {
    throw apiErrors('bad-parameter', { parameter, reason: 'must be an http, https or ftp URL' });
  }
  const privateHosts = options['uploads.privateHosts'];
  rejectPrivateUploadUrl({ kind: 'url', url }, privateHosts);
  try {
    return await runWithTimeout(clock, FETCH_MS, signal, (limit) =>
      fetchText({ clock }, { url }, { privateHosts, bytesMax: WORKFLOW_BYTES_MAX, signal: limit }),
    );
  } catch (cause) {
    const reason = `cannot be fetched: ${cause instanceof Error ? cause.message : 'the connection broke'}`;
    throw apiErrors('bad-parameter', { parameter, reason }, { cause });
  }
}
