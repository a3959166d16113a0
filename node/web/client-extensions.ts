/** What the node adds to Galaxy's client through its extension points. */
import { MANUAL_PATH } from '../../protocol/runtime/http/manual.js';
import { OWN_FILES_PATH } from './page-scripts.js';
import { STATUS_PAGE_TITLE } from './status-page.js';

/** As a visualisation that no list offers, the status page opens in the client's centre and has an address. */
export const STATUS_PLUGIN = {
  name: 'node-status',
  html: STATUS_PAGE_TITLE,
  href: OWN_FILES_PATH,
  entry_point: { type: 'script', attr: { src: 'status-frame.js' } },
};

const STATUS_ROUTE = `/visualizations/display?visualization=${STATUS_PLUGIN.name}`;

export const WEBHOOKS = [
  defineMastheadIcon(STATUS_PLUGIN.name, 'fa-server', STATUS_PAGE_TITLE, `Galaxy.router.push('${STATUS_ROUTE}')`),
  defineMastheadIcon('node-manual', 'fa-book', 'Manual', `window.open('${MANUAL_PATH}/')`),
];

/** An icon runs `script`. With a `url` instead, it would unload the client, which ends its uploads. */
function defineMastheadIcon(id: string, icon: string, tooltip: string, script: string) {
  const config = { icon, tooltip, function: script };
  return { id, type: ['masthead'], activate: true, weight: 1, script: '', styles: '', config };
}
