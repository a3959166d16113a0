/** What differs between the two runs of the privacy scenario, and the tools and web site that both runs use. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { DownloadSite } from '../replay/download-site.js';

/**
 * The scenario's variables in each run. The values differ in length, and sort before everything shared in one run and
 * after it in the other, so that a size or a position in a list gives them away too. Only `allele` keeps its length, for data whose
 * size the reader has seen.
 */
export const SECRETS_BY_RUN = [
  { word: 'aardvark', allele: 'ACCA', build: 'ce11', format: 'bed', rows: 'chr1\\t1\\t9\\taardvark\\n' },
  {
    word: 'zyzzogeton',
    allele: 'TGGT',
    build: 'sacCer3',
    format: 'txt',
    rows: 'chr2\\t3\\t70\\tzyzzogeton\\t0\\n'.repeat(40),
  },
] as const;

/** Wrappers that quote their input only on the console or not at all, fail for some inputs, and leave outputs to be discovered. */
export const SCENARIO_TOOLS = {
  'quote_input.xml': `<tool id="quote_input" name="Quote input" version="1">
    <command detect_errors="exit_code">cat '$input'; cat '$input' >&amp;2; echo done > '$out'; exit $code</command>
    <inputs><param name="input" type="data"/><param name="code" type="integer" value="0"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>
  </tool>`,
  'read_silently.xml': `<tool id="read_silently" name="Read silently" version="1">
    <command>cat '$known' '$input' > '$input.name'; echo done > '$out'</command>
    <inputs><param name="known" type="data"/><param name="input" type="data"/></inputs>
    <outputs><data name="out" format="txt" label="done"/></outputs>
  </tool>`,
  'require_rows.xml': `<tool id="require_rows" name="Require rows" version="1">
    <command detect_errors="exit_code">grep chr '$input' > '$out'</command>
    <inputs><param name="input" type="data"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>
  </tool>`,
  'scatter_input.xml': `<tool id="scatter_input" name="Scatter input" version="1">
    <command>mkdir beside parts '$out.extra_files_path';
      tee beside/one.txt parts/one.txt '$out.extra_files_path/one.txt' &lt; '$input' > '$out'</command>
    <inputs><param name="input" type="data"/></inputs>
    <outputs>
      <data name="out" format="txt"><discover_datasets pattern="__name_and_ext__" directory="beside" visible="true"/></data>
      <collection name="parts" type="list"><discover_datasets pattern="__name_and_ext__" directory="parts"/></collection>
    </outputs>
  </tool>`,
};

const WORKFLOW = { class: 'GalaxyWorkflow', label: 'downloaded', inputs: { text: 'data' }, steps: {} };

/** Serves `/workflow.yml`, and for any other path its query's `text`, or a fixed line. `/missing.txt` is not found. */
export async function startScenarioSite(host: string): Promise<DownloadSite> {
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://site');
    if (pathname === '/missing.txt') response.statusCode = 404;
    response.end(pathname === '/workflow.yml' ? JSON.stringify(WORKFLOW) : `${searchParams.get('text') ?? 'open'}\n`);
  });
  await once(server.listen(0, host), 'listening');
  return {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    close: async () => {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}
