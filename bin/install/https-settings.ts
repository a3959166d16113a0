/** Pure functions that derive a program's options and its Caddy site from its host names. */
import { domainToASCII } from 'node:url';
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { systemServiceInstallErrors } from './errors.js';
import { getProgramName } from './service-files.js';

export type OptionValueMap = Record<string, unknown>;

export interface HttpsSiteDomains {
  /** The DNS name that points only to this machine, optionally with a port. */
  domain: string;
  /** The network's DNS name, which may also point to other machines. It may include a port. */
  networkDomain?: string | undefined;
}

export interface TlsCertificateFiles {
  cert: string;
  key: string;
  /** The host names of this machine that the certificate covers. */
  domains: string[];
}

export const CADDY_SITE_MARKER = '# Part of Distributed Galaxy.';

const WEB_PORTS: Record<DataFolderKind, number> = { node: 8080, coordinator: 8070 };
const PEER_PORTS: Record<DataFolderKind, Record<string, number>> = {
  node: { network: 4072 },
  coordinator: { network: 4070, lobby: 4071 },
};
const HOST_NAME = /^(?=.{1,253}$)((?!-)[a-z0-9-]{1,63}(?<!-)\.)+[a-z][a-z0-9-]{0,62}(?<!-)$/;

/**
 * Normalises a host name to the form that browsers send: lower-case ASCII, without port 443.
 * @throws `service/bad-domain`
 */
export function normaliseDomainName(text: string): string {
  const [, name = '', port = '443'] = /^([\p{L}\p{M}\p{N}.-]+)(?::([1-9]\d{0,4}))?$/u.exec(text) ?? [];
  const host = domainToASCII(name).replace(/\.$/, '');
  if (!HOST_NAME.test(host) || port === '80' || Number(port) > 65_535) {
    throw systemServiceInstallErrors('bad-domain', { domain: JSON.stringify(text) });
  }
  return port === '443' ? host : `${host}:${port}`;
}

export function stripDomainPort(domain: string): string {
  return domain.replace(/:\d+$/, '');
}

export function listHttpsSiteDomains({ domain, networkDomain }: HttpsSiteDomains): string[] {
  return networkDomain === undefined ? [domain] : [domain, networkDomain];
}

function caddyPorts(names: HttpsSiteDomains): number[] {
  return [80, ...listHttpsSiteDomains(names).map((domain) => Number(domain.split(':')[1] ?? 443))];
}

/**
 * Returns the options needed to serve HTTPS behind Caddy. Preserves the ports, proxies and announced addresses in
 * `own`, the administrator's current options.
 */
export function deriveOptionsBehindHttpsProxy(
  kind: DataFolderKind,
  names: HttpsSiteDomains,
  own: OptionValueMap,
): OptionValueMap {
  const { host, port } = splitHostPort(String(own.listen));
  const loopback = host.startsWith('127.') && isLoopbackHost(host) ? host : '127.0.0.1';
  const options: OptionValueMap = {
    listen: `${loopback}:${[0, 443, ...caddyPorts(names)].includes(port) ? WEB_PORTS[kind] : port}`,
    publicUrl: `https://${kind === 'coordinator' ? (names.networkDomain ?? names.domain) : names.domain}`,
    trustedProxies: [...new Set([...(own.trustedProxies as string[]), '127.0.0.1/32'])],
  };
  for (const [group, fixedPort] of Object.entries(PEER_PORTS[kind])) {
    const listen = (own[`${group}.listen`] as string[]).map((one) => one.replace(/\/tcp\/0$/, `/tcp/${fixedPort}`));
    const byName = listen.map((one) => one.replace(/^\/ip([46])\/[^/]+/, `/dns$1/${stripDomainPort(names.domain)}`));
    const announced = own[`${group}.announce`] as string[];
    options[`${group}.listen`] = listen;
    options[`${group}.announce`] = announced.length > 0 ? announced : [...new Set(byName)];
  }
  return options;
}

/** The TCP ports that the firewall must admit. */
export function listPublicPorts(kind: DataFolderKind, names: HttpsSiteDomains, options: OptionValueMap): number[] {
  const addresses = Object.keys(PEER_PORTS[kind]).flatMap((group) => options[`${group}.listen`] as string[]);
  const peerPorts = addresses.flatMap((address) => /\/tcp\/(\d+)/.exec(address)?.[1] ?? []);
  return [...new Set([...caddyPorts(names), ...peerPorts.map(Number)])];
}

/** Returns the site's line that imports the secret header. Every local user can read the site, but not that file. */
export function renderSecretImport(kind: DataFolderKind): string {
  return `\t\timport ${getProgramName(kind)}.secret\n`;
}

/**
 * Renders the Caddy site. Caddy's defaults already stream bodies, proxy WebSockets and replace a client's X-Forwarded
 * headers.
 */
export function renderCaddySite(
  kind: DataFolderKind,
  names: HttpsSiteDomains,
  listen: string,
  certificate?: TlsCertificateFiles,
): string {
  const tls = (domain: string) => {
    if (certificate?.domains.includes(domain)) return `\ttls "${certificate.cert}" "${certificate.key}"\n`;
    if (domain === names.domain) return '';
    return '\t# This name may point elsewhere now, so its certificate is requested when the first visitor arrives.\n\ttls {\n\t\ton_demand\n\t}\n';
  };
  const failure = JSON.stringify({
    err_msg: `The Galaxy ${kind} is not responding. Try again shortly.`,
    err_code: 502001,
  });
  const sites = listHttpsSiteDomains(names).map(
    (domain) => `${domain} {
${tls(domain)}	reverse_proxy ${listen} {
${renderSecretImport(kind)}		transport http {
			# The ${kind} closes an idle connection after 130 s.
			keepalive 60s
			compression off
		}
	}
	# Caddy would log an unhandled error with the request's API key.
	handle_errors {
		header Content-Type application/json
		respond \`${failure}\` 502
	}
}
`,
  );
  // If Caddy manages no certificate itself, its own redirects come after the package's default site on port 80.
  const redirected = new Map(certificate?.domains.toReversed().map((domain) => [stripDomainPort(domain), domain]));
  const redirects = Array.from(
    redirected,
    ([host, domain]) => `http://${host} {\n\tredir https://${domain}{uri} 308\n}\n`,
  );
  return [
    `${CADDY_SITE_MARKER} \`${getProgramName(kind)} service install --domain\` replaces this file.`,
    ...sites,
    ...redirects,
  ].join('\n');
}
