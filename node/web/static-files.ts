/** Serves the files of the web client, of the visualisations, of the manual and of the node's own pages. */
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import fastifyStatic from '@fastify/static';
import type { FastifyInstance } from 'fastify';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../protocol/runtime/http/content-policy.js';
import { createManualHandler, MANUAL_PATH } from '../../protocol/runtime/http/manual.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { SITE_WELCOME } from '../data/site-welcome.js';
import { CLIENT_FILES_PATH } from './client-page.js';
import { simulateExampleCounts } from './example-data.js';
import { OWN_FILES_PATH, PAGE_SCRIPT_NAMES } from './page-scripts.js';
import { buildSiteWelcomeCsp } from './policies.js';
import type { ScriptBundle } from './script-bundle.js';

export interface StaticFileSources {
  bundle: ScriptBundle;
  /** The folder of the institution's own welcome page, which need not exist. */
  welcomeFolder: string;
  /** Returns undefined until the client is installed. */
  findClientFolder(): string | undefined;
  findVisualizationFolder(name: string): string | undefined;
}

const YEAR_MS = 365 * 24 * 3_600_000;
const IMMUTABLE = `public, max-age=${YEAR_MS / 1000}, immutable`;
const DAY_MS = 24 * 3_600_000;
/** The node's own files below `OWN_FILES_PATH`, by their paths in `static/`. */
const OWN_FILES = [
  ...PAGE_SCRIPT_NAMES,
  'home-move.js',
  'genome-browser.js',
  'status.js',
  'status-frame.js',
  'welcome.js',
  'welcome.css',
  'example-workflow.yml',
  'again.js',
  'visualization-page.js',
  'node/node.js',
  'node/admin.js',
  'node/parts.js',
  'node/settings.js',
  'node/standing.js',
  'node/node.css',
  'node/course.js',
  'node/course.css',
  'samples/samples-page.js',
  'samples/samples-actions.js',
  'samples/samples-details.js',
  'samples/samples-parts.js',
  'samples/samples.css',
];

export function getOwnFilesFolder(): string {
  return join(packageRoot(), 'node', 'web', 'static');
}

export async function registerStaticFiles(app: FastifyInstance, sources: StaticFileSources): Promise<void> {
  const { bundle, welcomeFolder } = sources;
  const own = getOwnFilesFolder();
  await app.register(fastifyStatic, {
    serve: false,
    preCompressed: true,
    dotfiles: 'ignore',
    index: false,
    // Cache-Control is set per route below.
    cacheControl: false,
  });
  const asFile = { config: { public: true } };
  app.get(`${CLIENT_FILES_PATH}/*`, asFile, (request, reply) => {
    const name = (request.params as { '*': string })['*'];
    const folder = sources.findClientFolder();
    if (folder === undefined) return reply.callNotFound();
    reply.header('cache-control', IMMUTABLE).header('vary', 'accept-encoding');
    return reply.sendFile(name, join(folder, 'dist'));
  });
  // Welcome pages that were written for Galaxy use its styles.
  app.get('/static/dist/base.css', asFile, (_request, reply) => reply.redirect(`${CLIENT_FILES_PATH}/base.css`, 302));
  // Always revalidate by ETag, because visualisation scripts refer to each other without a version.
  app.get('/static/plugins/visualizations/:name/static/*', asFile, (request, reply) => {
    const { name, '*': file } = request.params as { name: string; '*': string };
    const files = sources.findVisualizationFolder(name);
    if (files === undefined) return reply.callNotFound();
    // Block scripts in all but .js files: the packages' demo pages would show a dataset unsanitised.
    if (!file.endsWith('.js')) reply.header(CSP_HEADER, buildContentSecurityPolicy({ 'script-src': "'none'" }));
    return reply.header('cache-control', 'public, no-cache').header('vary', 'accept-encoding').sendFile(file, files);
  });
  // The client resolves a visualisation's script and stylesheet against its `href`, some of them with `../../`.
  app.get('/plugins/visualizations/:name/:folder/:file', asFile, (request, reply) => {
    const { file } = request.params as { file: string };
    reply.header('cache-control', 'public, no-cache');
    if (file.endsWith('.js')) return reply.sendFile('visualization-entry.js', own);
    return file.endsWith('.css') ? reply.type('text/css').send('') : reply.callNotFound();
  });
  app.get(bundle.path, asFile, (_request, reply) =>
    reply.header('cache-control', IMMUTABLE).type('text/javascript; charset=utf-8').send(bundle.text),
  );
  const files = {
    '/static/favicon.svg': 'favicon.svg',
    '/static/favicon.ico': 'favicon.svg',
    '/favicon.ico': 'favicon.svg',
    '/static/pages.css': 'pages.css',
    '/robots.txt': 'robots.txt',
  };
  for (const [path, name] of Object.entries(files)) {
    app.get(path, asFile, (_request, reply) =>
      reply.header('cache-control', `public, max-age=${DAY_MS / 1000}`).sendFile(name, own),
    );
  }
  // These files change with the node's version, so browsers always revalidate them by ETag.
  for (const name of OWN_FILES) {
    app.get(`${OWN_FILES_PATH}/${basename(name)}`, asFile, (_request, reply) =>
      reply.header('cache-control', 'public, no-cache').sendFile(name, own),
    );
  }
  // A worker has its own policy. This one reads the event stream at a new home too, which may be any node.
  app.get(`${OWN_FILES_PATH}/events-worker.js`, asFile, (_request, reply) => {
    reply.header(CSP_HEADER, buildContentSecurityPolicy({ 'connect-src': '*' }));
    return reply.header('cache-control', 'public, no-cache').sendFile('events-worker.js', own);
  });
  app.get('/static/galaxy-node/example-counts.tsv', asFile, (_request, reply) =>
    reply.header('cache-control', 'public, no-cache').type('text/plain; charset=utf-8').send(simulateExampleCounts()),
  );
  app.get(`${OWN_FILES_PATH}/vega.js`, asFile, (_request, reply) =>
    reply.header('cache-control', 'public, no-cache').sendFile('vega.js', join(packageRoot(), 'dist', 'vega')),
  );
  for (const path of [MANUAL_PATH, `${MANUAL_PATH}/*`]) app.get(path, asFile, createManualHandler());
  app.get(`${SITE_WELCOME.path}*`, asFile, (request, reply) => {
    const name = (request.params as { '*': string })['*'];
    // As a script, a file would have the rights of any page that loads it.
    if (/\.[cm]?js$/i.test(name) || !existsSync(welcomeFolder)) return reply.callNotFound();
    reply.header(CSP_HEADER, buildSiteWelcomeCsp()).header('cache-control', 'public, no-cache');
    return reply.sendFile(name, welcomeFolder);
  });
  // The parts that a page of 0.6.0 loads on demand. Not public, so that a proxying node passes the request on.
  const asPart = { config: { changesState: false, ids: { part: null } } };
  app.get('/static/dist/:part(^\\w+).bundled.js', asPart, (_request, reply) =>
    reply.header('cache-control', 'no-store').sendFile('previous-client.js', own),
  );
  app.get('/static/dist/monaco.css', { config: { changesState: false } }, (_request, reply) =>
    reply.header('cache-control', 'no-store').type('text/css').send(''),
  );
}
