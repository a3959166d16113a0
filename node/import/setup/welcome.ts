/** Copies the old server's welcome page, and the static files that it refers to, into the node's folder for it. */
import { existsSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import { SITE_WELCOME } from '../../data/site-welcome.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { isTrue } from '../source/server-settings.js';
import { readIfPresent } from './changes.js';
import { isWritten } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';
import { describeFile, type FileTree, planTree, sumTreeBytes } from './trees.js';

const SETTING = 'welcome_url';
const FILES_MAX = 2000;
const BYTES_MAX = 256 * 2 ** 20;
/** Stands for the old server while references are resolved. */
const ORIGIN = 'https://old.invalid';
const REFERRING = /\.(?:html?|css)$/i;
const INERT = /\.(?:html?|css|txt|pdf|png|jpe?g|gif|svg|webp|avif|ico|woff2?|ttf|otf|eot|mp4|webm)$/i;
const REFERENCE =
  /(\b(?:src|href|poster|background)\s*=\s*["']?|\burl\(\s*["']?|@import\s+["'])((?<=["'])[^"'<>\n]+|[^\s"'<>()]+)/gi;

/** Returns whether there is a page to import. */
export async function planWelcomePage(context: GalaxySetupContext): Promise<boolean> {
  const { settings, report } = context;
  const [folder = join(settings.root, 'static')] = settings.paths('static_dir');
  const prefix = String(settings.written.galaxy_url_prefix ?? '').replace(/\/+$/, '');
  /** Returns the path of a URL on the old server, without its prefix. */
  const toPath = ({ origin, hostname, pathname }: URL) => {
    if (origin !== ORIGIN && !settings.hosts.includes(hostname)) return undefined;
    return pathname.startsWith(`${prefix}/`) ? pathname.slice(prefix.length) : pathname;
  };
  const toFile = async (url: URL) => {
    const path = toPath(url);
    if (!path?.startsWith('/static/')) return undefined;
    const file = join(folder, Buffer.from(unescape(path.slice('/static/'.length)), 'latin1').toString());
    const stats = isOutsideFolder(folder, file) ? undefined : await stat(file).catch(() => undefined);
    const found = stats?.isDirectory() ? join(file, 'index.html') : file;
    return stats && existsSync(found) ? found : undefined;
  };
  const tree: FileTree = new Map();
  /** Adds a file under `name`, with all that it refers to. */
  const add = async (file: string, name: string): Promise<void> => {
    if (tree.has(name)) return;
    tree.set(name, await describeFile(file));
    if (tree.size > FILES_MAX || sumTreeBytes(tree) > BYTES_MAX) throw new Error('It refers to too many files.');
    if (!REFERRING.test(file)) return;
    // Latin-1 leaves the bytes of any encoding as they are.
    const text = await readFile(file, 'latin1');
    const base = `${ORIGIN}${prefix}/static/${relative(folder, file)}`;
    const targets = new Map<string, string>();
    for (const [, , written = ''] of text.matchAll(REFERENCE)) {
      const reference = Buffer.from(written, 'latin1').toString();
      const url = !reference.startsWith('#') && URL.canParse(reference, base) ? new URL(reference, base) : undefined;
      const path = url && toPath(url);
      if (url === undefined || path === undefined || targets.has(written)) continue;
      // The node has its own copy of the web client's files.
      const found = path.startsWith('/static/dist/') ? undefined : await toFile(url);
      if (found && INERT.test(found)) {
        const copy = join('static', relative(folder, found));
        await add(found, copy);
        targets.set(written, SITE_WELCOME.path + copy.split('/').map(encodeURIComponent).join('/') + url.hash);
      } else {
        targets.set(
          written,
          path.replace(/^\/static\/style\/(?:blue\/)?base\.css$/, '/static/dist/base.css') + url.search + url.hash,
        );
        if (/^\/static\/(?!dist\/|style\/)/.test(path)) report('welcome-changed', SETTING, `${path} is not copied.`);
      }
    }
    if (/<(?:script|form|iframe|object|embed)\b/i.test(text)) {
      report('welcome-changed', SETTING, `${file} has a script, a form or a frame.`);
    }
    const rewritten = text
      .replace(REFERENCE, (whole, start: string, written: string) =>
        targets.has(written) ? start + targets.get(written) : whole,
      )
      // The page is now one frame deeper.
      .replace(/(\btarget\s*=\s*["']?)_parent\b/gi, '$1_top');
    const content = Buffer.from(rewritten, 'latin1');
    tree.set(name, { content, size: content.length });
  };
  try {
    const url = new URL(String(settings.written[SETTING] ?? '/static/welcome.html'), `${ORIGIN}/`);
    const page = await toFile(url);
    if (page === undefined) {
      if (isWritten(settings, SETTING))
        report('welcome-changed', SETTING, `${toPath(url) ?? url.origin} is not in ${folder}.`);
      return false;
    }
    // Galaxy creates the page from its sample, which is about Galaxy and not about the site.
    if ((await readIfPresent(`${page}.sample`))?.equals(await readFile(page))) return false;
    if (isTrue(settings.written.use_remote_user)) {
      report('welcome-changed', SETTING, `${page} is not copied: it was behind a sign-in, and here anybody sees it.`);
      return false;
    }
    await add(page, SITE_WELCOME.page);
    context.propose(await planTree(context, SITE_WELCOME.folder, tree));
    return true;
  } catch (error) {
    report('setup-unreadable', SETTING, describeError(error));
    return false;
  }
}
