/**
 * Checks the planned tools against `integrated_tool_panel.xml`, in which Galaxy lists the tools that it has loaded. This
 * notices those of a configuration file that the import has not found.
 */
import { isUploadJob } from '../../data/datasets/job-state.js';
import { childElements, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import type { ImportFinding } from '../context.js';
import { splitIntoPages } from '../records/row-values.js';
import { mayExist } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

const SETTING = 'integrated_tool_panel_config';
const IDS_PER_QUERY = 500;

/** Reports each tool that the node would lack without a finding. Of Galaxy's own, only those count that have been run. */
export async function reportUnfoundTools(
  { settings, toolbox, database, report }: GalaxySetupContext,
  integrated: XmlElement | undefined,
  { planned, findings }: { planned: ReadonlySet<string>; findings: readonly ImportFinding[] },
): Promise<void> {
  const sections = childElements(integrated, 'section').filter(
    ({ attributes }) => attributes.id !== 'builtin_converters',
  );
  const named = new Set(findings.map(({ detail = '' }) => detail.split(/: |@/)[0]));
  const isNamed = (id: string) => named.has(id) || named.has(/\/repos\/([^/]+\/[^/]+)\//.exec(id)?.[1] ?? id);
  const lacking = [integrated, ...sections]
    .flatMap((parent) => childElements(parent, 'tool'))
    .flatMap(({ attributes }) => attributes.id ?? [])
    .filter((id) => !planned.has(id) && !isNamed(id) && !isUploadJob({ tool: id }) && toolbox.tool(id) === undefined);
  const isCodeMissing = lacking.length > 0 && !mayExist(settings.code);
  if (isCodeMissing) report('tool-package-missing', SETTING, `${settings.code} does not exist.`);
  // Without Galaxy's code, most of these are its own tools, which any copy of it supplies.
  const lost = isCodeMissing ? await listToolsWithJobs(database, lacking) : lacking;
  for (const id of lost)
    report(
      'tool-missing',
      SETTING,
      `${id}: Galaxy offers it, but no tool configuration that was found has its wrapper.`,
    );
}

async function listToolsWithJobs(database: GalaxySetupContext['database'], ids: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const page of splitIntoPages(ids, IDS_PER_QUERY)) {
    const sql = `SELECT 0 AS id, tool_id FROM job WHERE tool_id IN (${page.map(() => '?').join()}) GROUP BY tool_id`;
    for (const { tool_id: id } of (await database?.query(sql, page)) ?? []) found.push(String(id));
  }
  return found;
}
