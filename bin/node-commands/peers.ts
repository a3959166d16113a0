/** `galaxy-node peers`: prints the other members with their last heartbeats, as the running node knows them. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import type { NodeStatusReport } from '../../node/status/node-status.js';
import type { NodeStatusPeerEntry } from '../../node/status/peer-entries.js';
import { describeMemberStatus } from '../../protocol/membership/member-status.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { formatBytes, formatDuration } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const HEADER = ['NAME', 'STATE', 'HEARTBEAT', 'RUNNING', 'QUEUED', 'FREE SLOTS', 'FREE SPACE', 'AT RISK'];

export function addPeersCommand(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('peers'))
    .description('List the other nodes with their last heartbeat: state, load, free slots and space, and data at risk.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node peers --json\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const report = (await sendControlCommand(optionsOf(flags).folder, 'status', {})) as NodeStatusReport;
        const listing = { network: report.network, peers: report.peers.filter(({ kind }) => kind === 'node') };
        printResult(flags, listing, () => formatNodePeers(listing));
        return 0;
      }, flags),
    );
}

export function formatNodePeers({ network, peers }: Pick<NodeStatusReport, 'network' | 'peers'>): string[] {
  if (network === null) return ['This node is standalone. Join a network with `galaxy-node join INVITATION`.'];
  if (peers.length === 0) return ['No other node has joined the network yet.'];
  const lines = formatColumns([HEADER, ...peers.map(formatRow)]);
  const notes = [
    ...(network.registered ? [] : ["This node is not connected to the coordinator; the states are the members' view."]),
    ...(peers.every(({ heartbeat }) => heartbeat)
      ? []
      : ['A node has no heartbeat if it runs version 0.6.0, or if none has reached this node yet.']),
  ];
  return notes.length === 0 ? lines : [...lines, '', ...notes];
}

/** A node that still runs 0.6.0 after this version was installed sends no `status`. */
function formatRow({ name, status = 'unknown', heartbeat }: NodeStatusPeerEntry): string[] {
  const peer = [name, describeMemberStatus(status)];
  if (!heartbeat) return [...peer, 'none', '-', '-', '-', '-', '-'];
  const { ageMs, running, queued, freeSlots, slots, freeBytes, atRiskBytes } = heartbeat;
  return [
    ...peer,
    `${formatDuration(Math.ceil(ageMs / 1000) * 1000)} ago`,
    String(running),
    String(queued),
    `${freeSlots} of ${slots}`,
    formatBytes(freeBytes),
    formatBytes(atRiskBytes),
  ];
}
