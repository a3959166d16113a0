/**
 * The secret address under which a report and its extra files are served, and the policies that confine a page to it.
 * See docs/design/decisions/107-html-reports.md.
 */
import type { FastifyRequest } from 'fastify';
import { buildContentSecurityPolicy } from '../../../protocol/runtime/http/content-policy.js';
import { formatReportFolder } from '../../../protocol/wire/viewer-links.js';
import type { ApiDeps } from '../http/context.js';
import { getRequestBaseUrl } from '../http/request-address.js';

export interface ReportAddress {
  /** The path of the report's main page. */
  page: string;
  /** The policy's sources that match the report's files. */
  sources: string;
}

/** A policy cannot name other hosts, such as an IPv6 address. */
const POLICY_ORIGIN = /^https?:\/\/[a-z\d.-]+(?::\d+)?$/;

/** The main page lies beside the extra files, so that its relative links lead to them. */
export function formatMainPageName(dataset: string): string {
  return `galaxy_${dataset}.html`;
}

/** Creates an address for a dataset that the caller may read. Undefined if a browser could not use one. */
export async function createReportAddress(
  deps: Pick<ApiDeps, 'accounts' | 'histories' | 'options'>,
  request: FastifyRequest,
  dataset: string,
): Promise<ReportAddress | undefined> {
  const { caller } = request;
  const links = await findNeededLinks(deps, request, dataset);
  if (links === undefined || caller.isAway) return undefined;
  const session = caller.account === undefined ? undefined : request.session;
  const { reader, token } = deps.accounts.viewerLinks.issueForReport({ dataset, links, session });
  const folder = formatReportFolder(reader, dataset);
  const sources = formatReportSources(request, deps.options.publicUrl, folder);
  return sources === '' ? undefined : { page: `${folder}${token}/${formatMainPageName(dataset)}`, sources };
}

/** Selects the sharing link, if any, through which the caller reads the dataset. All of them would not fit in a URL. */
async function findNeededLinks(
  { histories }: Pick<ApiDeps, 'histories'>,
  { caller }: FastifyRequest,
  dataset: string,
): Promise<string[] | undefined> {
  if (caller.links === undefined) return [];
  for (const links of [[], ...Array.from(caller.links, (link) => [link])]) {
    if (await histories.items.holderIfReadable({ ...caller, links: new Set(links) }, 'dataset', dataset)) return links;
  }
  return undefined;
}

/** Names `folder` at the address that the browser used, and at `publicUrl` in case a proxy has hidden that address. */
export function formatReportSources(request: FastifyRequest, publicUrl: string | null, folder: string): string {
  const { origin } = new URL(getRequestBaseUrl(request, publicUrl));
  if (!POLICY_ORIGIN.test(origin)) return '';
  const origins = [...new Set([origin, new URL(publicUrl ?? origin).origin])];
  return origins.flatMap((one) => (POLICY_ORIGIN.test(one) ? one + folder : [])).join(' ');
}

/** Returns the policy for every file under a report's address. It gives a page an opaque origin. */
export function buildReportFilePolicy(sources: string, mayRunScripts: boolean): string {
  const own = `${sources} data: blob:`.trim();
  return buildContentSecurityPolicy({
    // A script could carry the address to another site in a new tab. Without scripts, only a click opens one.
    // Chromium shows no PDF in a tab that inherits a sandbox. The report's other pages get theirs from this policy.
    sandbox: `${mayRunScripts ? 'allow-scripts allow-modals' : 'allow-popups allow-popups-to-escape-sandbox'} allow-downloads`,
    'default-src': own,
    'script-src': mayRunScripts ? `'unsafe-inline' 'unsafe-eval' ${own}` : "'none'",
    'style-src': `'unsafe-inline' ${own}`,
    'object-src': own,
    'form-action': "'none'",
    // No source matches an opaque origin, so a report could not frame its own pages. Other sites lack the address.
    'frame-ancestors': undefined,
  });
}
