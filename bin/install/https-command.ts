/** Runs `service install --domain`, and reports the result and the next steps. */
import { join } from 'node:path';
import type { OptionSpecs } from '../../protocol/runtime/config/config.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { ProgramConfigSpec } from '../cli/options.js';
import { CADDY_ADMIN_SOCKET_OPTION, CADDYFILE, getCaddySitePath } from './caddy.js';
import { installHttps, listHttpsInstallFiles } from './https.js';
import {
  type HttpsInstallCliFlags,
  type HttpsInstallPlan,
  planHttpsInstall,
  type StandbyCoordinatorSetupData,
} from './https-plan.js';
import { listPublicPorts } from './https-settings.js';
import type { ServiceInstallPlan } from './service.js';
import { getProgramName } from './service-files.js';
import { findHttpsReachabilityProblem } from './service-process.js';
import { isSystemdRunning } from './system.js';

export async function setUpHttps(
  service: ServiceInstallPlan,
  source: ProgramConfigSpec<OptionSpecs>,
  flags: HttpsInstallCliFlags & { print?: boolean },
  standby?: StandbyCoordinatorSetupData,
): Promise<{ result: object; text: string[] }> {
  const { kind, root, user, folder } = service;
  const plan = planHttpsInstall(service, source, flags, standby);
  const { record, options, site } = plan;
  const url = `https://${record.domain}`;
  const ports = listPublicPorts(kind, record, options);
  const planned = { url, options, site, ports, files: listHttpsInstallFiles(kind), started: false, warnings: [] };
  if (flags.print) return { result: planned, text: previewText(service, plan) };

  const { isAdminOpen } = await installHttps(service, source, plan);
  const started = isSystemdRunning(root);
  const problem = started ? await findHttpsReachabilityProblem(url) : null;
  const warnings: string[] = [];
  if (problem !== null) {
    warnings.push(
      `${url} does not work from this machine: ${problem}. Check the name's DNS record, the firewall and \`journalctl -u caddy\`.`,
    );
  }
  if (record.networkDomain !== undefined && !record.certificate?.domains.includes(record.networkDomain)) {
    warnings.push(
      `Caddy can get a certificate for ${record.networkDomain} only while that name points at this machine alone. Otherwise pass one with --tls-cert and --tls-key.`,
    );
  }
  if (isAdminOpen) {
    warnings.push(
      `Every local process, including a user's job, can reconfigure Caddy. Add \`${CADDY_ADMIN_SOCKET_OPTION}\` to the global options in ${CADDYFILE}, and restart Caddy.`,
    );
  }
  const name = getProgramName(kind);
  const text = [
    `The service ${name} ${started ? 'runs' : 'will run'} as ${user} on ${folder}, behind Caddy at ${url}`,
    ...record.changes.map(({ option, after }) => `  ${option}: ${JSON.stringify(after)}`),
    `Open these TCP ports in the firewall: ${ports.join(', ')}.`,
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(started
      ? nextSteps(service)
      : [
          'Nothing was started or restarted, because systemd does not run on that system.',
          `Next: sudo systemctl enable --now ${name} caddy`,
        ]),
  ];
  return { result: { ...planned, started, warnings }, text };
}

function nextSteps({ kind, root, folder }: ServiceInstallPlan): string[] {
  if (kind === 'node') {
    return [
      "Join a network: sudo galaxy-node join 'INVITATION'",
      'Become admin:   sudo galaxy-node user create --admin --email YOU@EXAMPLE.ORG',
    ];
  }
  if (DataFolder.open(join(root, folder), kind).info.enrolment) return ['Next: sudo galaxy-coordinator status'];
  return [
    'Invite a node:            sudo galaxy-coordinator invite --name "INSTITUTION"',
    'Open the dashboard:       sudo galaxy-coordinator dashboard',
  ];
}

/** Formats the HTTPS part of --print as comments, so that the whole output can still be saved as a unit file. */
function previewText({ kind }: ServiceInstallPlan, { record, options, site }: HttpsInstallPlan): string[] {
  return [
    `${record.configFile} would have these options:`,
    ...Object.entries(options).map(([option, value]) => `  ${option}: ${JSON.stringify(value)}`),
    `${CADDYFILE} would import ${getCaddySitePath(kind)}:`,
    ...site.split('\n').map((line) => `  ${line}`),
  ].map((line) => `# ${line}`.trimEnd());
}
