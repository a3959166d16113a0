/** The words in which data at risk and lost data are shown. */
import { describeUnreplicatedWork } from '../calls/stop-report.js';
import { addAmounts, type DataAmount } from './amount.js';
import type { DataPlace, Holding } from './holding.js';

/** The data's owner, a node's administrator, or the network's operator. */
export type RiskAudience = 'user' | 'administrator' | 'operator';

/** Returns for example "4 changes and 1 file, 60 MB", or an empty string for no data. */
export function describeAmount(amount: Partial<DataAmount>): string {
  return describeUnreplicatedWork(addAmounts(amount));
}

/** Returns what unavailable data waits for, as a clause that follows "until". */
export function describeWait(place: Extract<DataPlace, { node: string }>): string {
  if (place.is === 'unfetchable') return `this node can fetch from ${place.node}`;
  return place.is === 'unfound'
    ? `a node with a copy is back (no response from ${place.node})`
    : `${place.node} is back`;
}

export function describeHolding({ place, amount, what = describeAmount(amount), isOutdated }: Holding): string {
  const data = isOutdated ? `${what}, by its last report` : what;
  return place.is === 'up' ? `${describePlace(place)} ${data}.` : `${describePlace(place)}: ${data}.`;
}

/** Returns the start of a finding's sentence, which the data's name follows. */
export function describePlace(place: DataPlace): string {
  switch (place.is) {
    case 'several':
      return 'Not copied to enough places yet';
    case 'up':
      return `Only ${place.node} has`;
    case 'revoked':
      return `Lost, because ${place.node} had the only copy and was removed from the network`;
    case 'nowhere':
      return 'Lost, because no node has an intact copy';
    default:
      return `Unavailable until ${describeWait(place)}`;
  }
}

const STAYS_AT_RISK = 'If this lasts, see "Data stays at risk" (docs/operate/troubleshooting.md).';

export function suggestRemedy(place: DataPlace, audience: RiskAudience): string {
  if (audience === 'user') return suggestToUser(place);
  switch (place.is) {
    case 'several':
    case 'up':
      return STAYS_AT_RISK;
    case 'unfetchable':
      return 'The node retries. If this lasts, read the log here and at that holder.';
    case 'down':
    case 'unfound':
      return 'Have the node started with its data folder, and do not revoke it before it has sent that data.';
    case 'revoked':
      return "Ask its administrator to keep the data folder, and to export the users' work from it (docs/operate/recovery.md).";
    case 'nowhere':
      return '`galaxy-node doctor` lists the datasets. Uploading the same content again repairs them.';
  }
}

function suggestToUser(place: DataPlace): string {
  if (place.is === 'revoked')
    return `Repeat that work, or ask the administrator of ${place.node} to export it from that node's disk.`;
  if (place.is === 'nowhere')
    return 'Upload the same content again to repair it, or ask your administrator whether a backup or a removed node has it.';
  return place.is === 'several' || place.is === 'up'
    ? 'Copying needs no action from you.'
    : 'It then returns by itself, unless that node is removed from the network.';
}
