/** Wrappers whose HTML report has extra files. They need no program, and the report notes what it could load. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { GalaxyApiResponse } from '../../bin/node-commands/api-client.js';

/** The headers with which a browser asks for a frame's page. */
export const IN_FRAME = { 'sec-fetch-dest': 'iframe' };

const WORKER = `onmessage = async ({ data: url }) =>
  postMessage(await fetch(url).then((response) => response.text(), () => 'blocked'));`;

/** Each probe resolves with what it read, or rejects. */
const PROBES = `
const read = async (url, init) => (await fetch(url, init)).text();
const ask = (script, url, options) => new Promise((resolve, reject) =>
  Object.assign(new Worker(script, options), { onmessage: ({ data }) => resolve(data), onerror: reject }).postMessage(url));
const show = (src) => new Promise((onload, onerror) => Object.assign(new Image(), { onload, onerror, src }));
window.own = {
  origin: async () => origin,
  range: () => read('data/table.tsv', { headers: { range: 'bytes=2-4' } }),
  missing: async () => (await fetch('data/none.tsv')).status,
  xhr: () => new Promise((resolve, onerror) => {
    const request = Object.assign(new XMLHttpRequest(), { onload: () => resolve(request.responseText), onerror });
    request.open('GET', 'data/table.tsv');
    request.setRequestHeader('X-Requested-With', 'XMLHttpRequest');
    request.send();
  }),
  module: async () => (await import(new URL('data/module.js', location))).text,
  worker: () => ask('data/worker.js', 'table.tsv'),
  moduleWorker: () => ask('data/worker.js', 'table.tsv', { type: 'module' }),
};
window.tryToLoad = (url) => Promise.all(
  [read(url, { mode: 'no-cors' }), ask('data/worker.js', url), show(url)].map((probe) => probe.catch(() => 'blocked')));`;

const FILES = {
  'main.html': `<!DOCTYPE html><html><meta name="referrer" content="unsafe-url"><link rel="stylesheet" href="style.css">
<h1>Results</h1><img src="a plot.svg"><iframe src="data/part.html"></iframe><a href="data/more.html">More</a>
<a href="data/part.html" target="_blank">Tab</a>
<script src="probes.js"></script></html>`,
  'style.css': 'h1 { color: rgb(1, 2, 3) }',
  'a plot.svg': '<svg xmlns="http://www.w3.org/2000/svg" width="90" height="40"/>',
  'probes.js': PROBES,
  'data/part.html': '<p>A framed part</p>',
  'data/more.html': '<h1>Details</h1><img src="../a plot.svg"><a href="none.html">Missing</a>',
  'data/table.tsv': '0123456789',
  'data/module.js': "export const text = 'imported';",
  'data/worker.js': WORKER,
};

/** Writes a wrapper for each id into `folder`. Its parameter `text` becomes the extra file `note.txt`. */
export function writeReportTools(folder: string, ids: readonly string[]): string {
  const wrappers = ids.map((id) => [
    `${id}.xml`,
    `<tool id="${id}" name="${id}" version="1" profile="22.05">
  <command>mkdir -p '$out.files_path'; cp -r '$__tool_directory__'/files/* '$out.files_path';
    echo '$text' > '$out.files_path/note.txt'; cp '$out.files_path/main.html' '$out'</command>
  <inputs><param name="text" type="text" value="none"/></inputs>
  <outputs><data name="out" format="html"/></outputs>
</tool>`,
  ]);
  const files = Object.entries(FILES).map(([path, text]) => [`files/${path}`, text]);
  for (const [path = '', text = ''] of [...wrappers, ...files]) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

/** Returns the secret address in a page that frames a report, without the name of the report's main page. */
export function findReportAddress(page: string | GalaxyApiResponse): string {
  const text = typeof page === 'string' ? page : page.body.toString();
  const address = /<iframe [^>]*src="(\/display_data\/[^"]+\/)/.exec(text)?.[1];
  if (address === undefined) throw new Error(`The page frames no report: ${text}`);
  return address;
}
