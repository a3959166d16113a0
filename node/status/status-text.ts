/** What `galaxy-node status` prints: the node's report in plain words, a line for each thing an operator asks. */

import type { ScrubStatus } from '../../protocol/blobs/scrub.js';
import { deletionText } from '../../protocol/deletion/deletion-text.js';
import { printable } from '../../protocol/runtime/errors.js';
import { publicUrlMend } from '../../protocol/runtime/http/public-url.js';
import { counted, inBytes, inDate, inTime } from '../../protocol/runtime/text/amounts.js';
import type { RepairStatus } from '../network/network-facts.js';
import type { NodeReport } from './node-status.js';
import { behindText } from './version-text.js';

/** Peers that are named. */
const NAMED_MAX = 5;

export function statusText(report: NodeReport, problems: readonly { file: string; message: string }[]): string[] {
  const { node, network, peers, jobs, copies, drain } = report;
  const doing = node.state === 'away' ? 'going away for a while' : node.state;
  const lines = [`${node.name} (version ${node.version}) is ${doing} at ${node.url}`];
  if (network === null)
    lines.push('It stands alone: data is on this machine only. Join a network with `galaxy-node join`.');
  else {
    const connected = peers.filter((peer) => peer.connected).length;
    const heard = network.registered ? 'registered with the coordinator' : 'the coordinator is away; serving goes on';
    lines.push(
      `Network "${network.name}" (${network.url}): ${heard}; ${connected} of ${counted(peers.length, 'peer')} connected`,
    );
    const gone = peers
      .filter((peer) => peer.liveness === 'dead' && peer.awayUntil === undefined)
      .map(({ name }) => name);
    if (gone.length > 0) {
      const by = network.registered ? 'the coordinator' : 'the members';
      lines.push(`Not there, ${by} ${network.registered ? 'says' : 'say'}: ${named(gone)}`);
    }
    for (const { name, awayUntil } of peers) {
      if (awayUntil !== undefined) lines.push(`${name} is away for a while, and expected back by ${inDate(awayUntil)}`);
    }
    if (network.guests) lines.push(`Standing in for homes that are gone: ${counted(network.guests, 'account')}`);
    if (network.problem) lines.push(`Refused by the coordinator: ${network.problem}`);
    if (network.reachable?.ok === false) {
      const { reason } = network.reachable;
      lines.push(
        `Users come through the coordinator, because the public URL failed its check: ${printable(reason)}. ${publicUrlMend(reason)}`,
      );
    }
    lines.push(...behindText(node.version, network.coordinatorVersion));
    const { safe, atRisk } = copies;
    lines.push(
      `Safe (${counted(copies.wanted, 'other holder')}): ${counted(safe.objects, 'file')}, ${inBytes(safe.bytes)}`,
      atRisk.objects === 0 && copies.logEntriesAtRisk === 0
        ? 'At risk: nothing'
        : `At risk: ${counted(atRisk.objects, 'file')}, ${inBytes(atRisk.bytes)}, the oldest for ${inTime(atRisk.oldestAgeMs)}; ${counted(copies.logEntriesAtRisk, 'change')}`,
    );
    if (report.repair) lines.push(...repairText(report.repair), ...comparisonText(report.repair));
    if (copies.paused) lines.push('Copying is paused (replication.paused).');
    else if (copies.hasSecondHolder === false)
      lines.push('No other holder responds: new changes are on this node only.');
  }
  lines.push(
    `Jobs: ${jobs.running} of ${counted(jobs.slots, 'slot')} ${jobs.slots === 1 ? 'runs' : 'run'}, ${jobs.queued} ${jobs.queued === 1 ? 'waits' : 'wait'}`,
    ...(jobs.bounds === undefined
      ? []
      : [`Jobs are bounded by: ${jobs.bounds === 'none' ? 'their walltime alone' : jobs.bounds}`]),
  );
  lines.push(
    `Disk: ${counted(report.disk.objects, 'file')}, ${inBytes(report.disk.bytes)}; ${inBytes(report.disk.freeBytes)} free`,
  );
  if (report.scrub) lines.push(...scrubText(report.scrub));
  if (report.deletion !== null) lines.push(...deletionText(report.deletion));
  if (drain !== null) lines.push(...drain.text);
  for (const { file, message } of problems.slice(0, 20)) lines.push(`Tool not loaded: ${file}: ${message}`);
  return lines;
}

function repairText({ awaited, due, missing }: RepairStatus): string[] {
  const lines = due.objects > 0 ? [`Repair: lost copies of ${files(due)} are to be replaced`] : [];
  const expected = missing.filter(({ repairInMs }) => repairInMs > 0);
  if (awaited.objects > 0 && expected.length > 0) {
    const inMs = Math.min(...expected.map(({ repairInMs }) => repairInMs));
    const who = named(expected.map(({ name }) => name));
    lines.push(`Repair: waiting for ${who} to come back with ${files(awaited)}; begins in ${inTime(inMs)}`);
  }
  return lines.length > 0 ? lines : ['Repair: nothing to do'];
}

function comparisonText({ comparedAgoMs }: RepairStatus): string[] {
  if (comparedAgoMs === undefined) return [];
  return [`Last comparison with a holder: ${comparedAgoMs === null ? 'none yet' : `${inTime(comparedAgoMs)} ago`}`];
}

function scrubText({ damaged, unreadable, healed, checkedAgoMs }: ScrubStatus): string[] {
  const lines = [
    checkedAgoMs === null
      ? 'Scrub: the first round is under way'
      : `Scrub: the last round ended ${inTime(checkedAgoMs)} ago`,
  ];
  if (damaged.objects > 0)
    lines.push(`Damaged on this disk: ${files(damaged)}; fetched again from others when they have it`);
  if (unreadable > 0)
    lines.push(`Unreadable on this disk: ${counted(unreadable, 'file')}; kept and tried again, see the log`);
  if (healed > 0) lines.push(`Damaged and fetched again since the start: ${counted(healed, 'file')}`);
  return lines;
}

function files({ objects, bytes }: { objects: number; bytes: number }): string {
  return `${counted(objects, 'file')}, ${inBytes(bytes)}`;
}

function named(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}
