/** The demo's final screen: addresses, sign-in details and things to try. */
import { relative } from 'node:path';
import { packageRoot } from '../../protocol/runtime/package.js';
import { DEMO_ACCOUNT, type DemoContext } from './context.js';

export function formatDemoFinalScreen(scene: DemoContext): string[] {
  const { network } = scene;
  const [, home] = scene.home();
  const nodes = [...network.nodes.values()];
  const width = Math.max('The network'.length, ...nodes.map(({ place }) => place.name.length));
  const row = (name: string, url: string, what: string) => `  ${name.padEnd(width)}  ${url.padEnd(URL_WIDTH)}  ${what}`;
  return [
    'The network is up, and stays up until you press Ctrl+C.',
    '',
    row('The network', network.networkUrl, 'one address for all users'),
    row('', `${network.networkUrl}/peers`, 'live list of nodes'),
    ...nodes.map(({ place, ready }) => row(place.name, ready.url, 'a full Galaxy; status page at /node')),
    '',
    `Sign in at ${network.networkUrl}/`,
    `  e-mail    ${DEMO_ACCOUNT.email}`,
    `  password  ${DEMO_ACCOUNT.password}`,
    `  The history "Phage lambda" holds the demo's results. The home node is ${home.place.name}.`,
    '',
    'Try:',
    '  · Upload a file, open /node on the home node, and watch the file become safe.',
    '  · Leave the page open and drain the home node; the page moves to the new home:',
    `      ${command('galaxy-node', 'drain', home.folder)}`,
    '  · Or simulate a power failure:',
    `      kill -9 -- -${home.ready.pid}`,
    '  · Sign in to the operator dashboard, view the map, and disconnect a node under Game day:',
    `      ${command('galaxy-coordinator', 'dashboard', network.folderOf('coordinator'))}`,
    '  · Watch the list of nodes:',
    `      ${command('galaxy-coordinator', 'peers --watch', network.folderOf('coordinator'))}`,
    '  · Invite one more node:',
    `      ${command('galaxy-coordinator', 'invite --name "My Institute"', network.folderOf('coordinator'))}`,
  ];
}

const URL_WIDTH = 'http://127.0.1.1:65535/peers'.length;

/** Formats a command that can be pasted into a shell in the folder where `npm run demo` was started. */
function command(program: 'galaxy-node' | 'galaxy-coordinator', args: string, folder: string): string {
  const script = relative(process.cwd(), `${packageRoot()}/dist/bin/${program}.js`);
  return `node ${script} ${args} --data ${/^[\w./-]+$/.test(folder) ? folder : `'${folder}'`}`;
}
