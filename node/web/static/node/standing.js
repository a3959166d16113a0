/** The top of the /node page: the node's own state, or why the page cannot show it. */
import { byId, createElement, formatDuration, renderIfChanged, setText, setVisible, withCode } from './parts.js';

const STATES = {
  serving: 'serving',
  draining: 'leaving the network',
  drained: 'has left the network',
  away: 'stopping temporarily',
  revoked: 'revoked',
  expired: 'no longer a member',
};

const EXCLUSIONS = {
  revoked: {
    title: 'This node was revoked',
    say: "The network's operator has removed this node from the network, which cannot be undone. It now serves only local-only users.",
    mend: 'Administrators: `galaxy-node status` shows the reason. Keep the data folder, which may hold data that no other node has. To take part again, ask the operator for an invitation, and use it with `galaxy-node init` and `galaxy-node join` in an empty folder.',
  },
  expired: {
    title: "This node's membership has expired",
    say: 'This node has not reached its network for months, so its credential has expired. It now serves only local-only users.',
    mend: "Administrators: check this machine's clock. If it is right, ask the network's operator for a new invitation under the same name, and run `galaxy-node join INVITATION`.",
  },
};

/** The last status that the page has drawn, and when. */
let last;
/** Whether this page belongs to another node than the one that the user opened. */
let hasChangedNode = location.hash.startsWith('#galaxy-moved');

const createLink = (text, href) => createElement('a', text, { href });
const showNotice = (key, content) => renderIfChanged('notice', key, content);
const describeTime = () => new Date(last.at).toLocaleTimeString();

/**
 * Shows the node's state. Returns false if the status is another node's, and must not replace an administrator's view.
 * That happens at the network's address, which leads to the user's present home.
 */
export function drawStanding(status) {
  const { node, network } = status;
  const isOtherNode = last !== undefined && last.status.node.peerId !== node.peerId;
  const isKept = isOtherNode && last.status.isAdmin;
  // The controls would act on the node that now responds, under the name and figures of the former one.
  for (const control of byId('main').querySelectorAll('input, button')) control.disabled = isKept;
  if (isKept) {
    const { name, url } = last.status.node;
    markOutdated('no longer at this address');
    showNotice([node.name, last.at], () => [
      `This address now leads to your new home, ${node.name}. The figures below are those of ${name} at ${describeTime()}. `,
      createLink(`Open ${name} at its own address`, `${url}/node`),
      ', or ',
      createLink(`show ${node.name}`, '/node'),
      '.',
    ]);
    return false;
  }
  hasChangedNode ||= isOtherNode;
  last = { status, at: Date.now() };
  document.title = `${node.name}: this node`;
  setText('name', node.name);
  const member = network ? `${node.state in EXCLUSIONS ? 'formerly ' : ''}a node of ${network.name}` : 'standalone';
  setText('line', `${STATES[node.state]}, ${member}, up for ${formatDuration(node.uptimeSeconds * 1000)}`);
  byId('main').classList.remove('outdated');
  drawExclusion(node.state, network?.url);
  setText('notice', hasChangedNode ? `Your home has changed, so this page now shows ${node.name}.` : '');
  return true;
}

/** Says why a poll has failed. `isRepeated` is false for a first failure, which may be a passing one. */
export function drawFailure(error, isRepeated) {
  const { status, moved } = error;
  if (status === 401 || status === 403 || moved) {
    setVisible('main', false);
    setText('line', STATES[moved?.reason] ?? '');
    drawExclusion(moved?.reason, moved?.network);
  }
  if (status === 401 || status === 403 || moved?.reason in EXCLUSIONS) {
    const who = moved ? ' as a local-only user' : '';
    showNotice(['signed-out', who], () => [
      createLink('Sign in', '/login/start?redirect=/node'),
      `${who} to see this node and the copies of your data.`,
    ]);
  } else if (moved) {
    const why = moved.reason ? 'This node has left the network.' : 'Your account is at another node.';
    showNotice(why, () => [`${why} `, createLink("Open your home's page", `${moved.url}?to=/node`), '.']);
  } else if (isRepeated || error.name === 'TimeoutError') drawOutage(error);
}

function drawOutage({ status, message }) {
  if (last === undefined) {
    setText('line', '');
    return setText('notice', `${status === undefined ? 'The node is not responding.' : message} Retrying…`);
  }
  const { node, network } = last.status;
  const silence = node.state === 'away' || node.state === 'drained' ? 'has stopped' : 'is not responding';
  markOutdated(status === undefined ? silence.replace(/^is /, '') : 'state unknown');
  const cause = status === undefined ? `${node.name} ${silence}.` : message;
  showNotice([cause, last.at], () => [
    `${cause} The figures below are from ${describeTime()}, and may be out of date. Retrying…`,
    ...(network ? [' Your own work continues at ', createLink("the network's address", network.url), '.'] : []),
  ]);
}

function markOutdated(line) {
  setText('line', line);
  byId('main').classList.add('outdated');
}

function drawExclusion(state, networkUrl) {
  const texts = EXCLUSIONS[state];
  setVisible('exclusion', texts !== undefined);
  if (texts === undefined) return;
  renderIfChanged('exclusion', [state, networkUrl], () => [
    createElement('h2', texts.title, { id: 'exclusion-title' }),
    createElement('p', texts.say),
    createElement('p', ['All other users continue at ', createLink(networkUrl, networkUrl), '.']),
    createElement('p', withCode(texts.mend), { className: 'quiet' }),
  ]);
}
