/** A real directory (OpenLDAP's slapd) on loopback, with LDAPS and StartTLS under its own certificate authority. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Attribute, Change, Client } from 'ldapts';
import { takeOwnPort } from './own-port.js';
import { eventually } from './stand-alone.js';

const SUFFIX = 'dc=example,dc=org';
const MANAGER = { dn: `cn=manager,${SUFFIX}`, password: 'the password of the manager' };
export const LDAP_PEOPLE = `ou=people,${SUFFIX}`;
export const LDAP_SERVICE_ACCOUNT = { dn: `cn=galaxy,${SUFFIX}`, password: 'the password of the service' };

type Attributes = Record<string, string | string[] | Buffer[]>;

export interface LdapServer {
  ldapsUrl: string;
  /** A plain address, which also offers StartTLS. */
  ldapUrl: string;
  authorityFile: string;
  /** Adds `uid=NAME` with the address NAME@example.org. Any attribute may be given, also Active Directory's. */
  addUser(name: string, password: string, attributes?: Attributes): Promise<void>;
  /** Replaces attributes. An empty list removes one. */
  changeUser(name: string, attributes: Attributes): Promise<void>;
  removeUser(name: string): Promise<void>;
  /** Sets a group's members, whose `memberOf` then has `getLdapGroupDn(name)`. */
  setGroup(name: string, members: string[]): Promise<void>;
  /**
   * Returns an `<authenticator>` that signs users in by name over LDAPS and creates their accounts. `options` replaces
   * its elements, and null removes one.
   */
  authenticator(options?: Record<string, string | null>, type?: string): string;
  /** Suspends the process, so that connections are accepted and never answered. */
  freeze(isFrozen: boolean): void;
  /** Starts the server again after `stop`, with its entries and ports. */
  start(): Promise<void>;
  stop(): Promise<void>;
}

export const LOCAL_AUTHENTICATOR =
  '<authenticator><type>localdb</type><options><allow-password-change>true</allow-password-change></options></authenticator>';

export const getLdapGroupDn = (name: string) => `cn=${name},ou=groups,${SUFFIX}`;
const getUserDn = (name: string) => `uid=${name.replace(/[,+"\\<>;=]/g, '\\$&')},${LDAP_PEOPLE}`;

/** Writes an auth_conf.xml and returns its path, for the option `accounts.authConf`. */
export function writeAuthConf(file: string, ...authenticators: string[]): string {
  writeFileSync(file, `<?xml version="1.0"?>\n<auth>\n${authenticators.join('\n')}\n</auth>\n`);
  return file;
}

/** `directives` are further lines of slapd.conf for the database. */
export async function startLdapServer(folder: string, directives: string[] = []): Promise<LdapServer> {
  const [config, authorityFile] = await writeServerFiles(folder, directives);
  const [ldapUrl, ldapsUrl] = [`ldap://127.0.0.1:${takeOwnPort()}`, `ldaps://127.0.0.1:${takeOwnPort()}`];
  let child: ChildProcess | undefined;
  const manage = async (work: (client: Client) => Promise<unknown>) => {
    const client = new Client({ url: ldapUrl });
    try {
      await client.bind(MANAGER.dn, MANAGER.password);
      await work(client);
    } finally {
      await client.unbind();
    }
  };
  const toAttributes = (attributes: Attributes) =>
    Object.entries(attributes).map(
      ([type, values]) => new Attribute({ type, values: typeof values === 'string' ? [values] : values }),
    );
  const server: LdapServer = {
    ldapUrl,
    ldapsUrl,
    authorityFile,
    addUser(uid, userPassword, attributes = {}) {
      const objectClass = ['inetOrgPerson', 'extensibleObject'];
      const entry = { objectClass, uid, cn: uid, sn: uid, mail: `${uid}@example.org`, userPassword, ...attributes };
      return manage((client) => client.add(getUserDn(uid), toAttributes(entry)));
    },
    changeUser(name, attributes) {
      const changes = toAttributes(attributes).map((one) => new Change({ operation: 'replace', modification: one }));
      return manage((client) => client.modify(getUserDn(name), changes));
    },
    removeUser: (name) => manage((client) => client.del(getUserDn(name))),
    setGroup: (cn, members) =>
      manage(async (client) => {
        await client.del(getLdapGroupDn(cn)).catch(() => {});
        if (members.length === 0) return;
        await client.add(getLdapGroupDn(cn), { objectClass: 'groupOfNames', cn, member: members.map(getUserDn) });
      }),
    authenticator(options = {}, type = 'ldap') {
      const elements = Object.entries<string | null>({
        server: ldapsUrl,
        'ldap-options': `OPT_X_TLS_CACERTFILE=${authorityFile}`,
        'auto-register': 'True',
        'login-use-username': 'True',
        'continue-on-failure': 'True',
        'search-fields': 'uid,mail',
        'search-base': LDAP_PEOPLE,
        'search-filter': '(uid={username})',
        'search-user': LDAP_SERVICE_ACCOUNT.dn,
        'search-password': LDAP_SERVICE_ACCOUNT.password,
        'bind-user': '{dn}',
        'bind-password': '{password}',
        'auto-register-username': '{uid}',
        'auto-register-email': '{mail}',
        ...options,
      }).flatMap(([name, text]) => (text === null ? [] : `<${name}>${text.replaceAll('&', '&amp;')}</${name}>`));
      return `<authenticator><type>${type}</type><options>\n${elements.join('\n')}\n</options></authenticator>`;
    },
    freeze: (isFrozen) => void child?.kill(isFrozen ? 'SIGSTOP' : 'SIGCONT'),
    async start() {
      // A debug level keeps slapd in the foreground.
      child = spawn('/usr/sbin/slapd', ['-f', config, '-h', `${ldapUrl} ${ldapsUrl}`, '-d', '0'], { stdio: 'ignore' });
      await eventually('slapd answers', () => manage(async () => {}).then(() => true));
    },
    async stop() {
      const running = child;
      child = undefined;
      if (running?.kill('SIGKILL')) await once(running, 'close');
    },
  };
  await server.start();
  await manage(async (client) => {
    await client.add(SUFFIX, { objectClass: ['dcObject', 'organization'], dc: 'example', o: 'Example' });
    for (const ou of ['people', 'groups'])
      await client.add(`ou=${ou},${SUFFIX}`, { objectClass: 'organizationalUnit', ou });
    const { dn, password: userPassword } = LDAP_SERVICE_ACCOUNT;
    await client.add(dn, { objectClass: 'person', cn: 'galaxy', sn: 'galaxy', userPassword });
  });
  return server;
}

async function writeServerFiles(folder: string, directives: string[]): Promise<[config: string, authority: string]> {
  mkdirSync(join(folder, 'db'), { recursive: true });
  const [config, certificate, key] = [join(folder, 'slapd.conf'), join(folder, 'ca.pem'), join(folder, 'key.pem')];
  await promisify(execFile)('openssl', [
    ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'],
    ...['-subj', '/CN=Test directory', '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', certificate],
  ]);
  const syntax = '1.3.6.1.4.1.1466.115.121.1';
  const lines = [
    ...['core', 'cosine', 'nis', 'inetorgperson'].map((name) => `include /etc/ldap/schema/${name}.schema`),
    `attributetype ( 1.2.840.113556.1.4.221 NAME 'sAMAccountName' EQUALITY caseIgnoreMatch SYNTAX ${syntax}.15 )`,
    `attributetype ( 1.2.840.113556.1.4.8 NAME 'userAccountControl' EQUALITY integerMatch SYNTAX ${syntax}.27 )`,
    `attributetype ( 1.2.840.113556.1.4.2 NAME 'objectGUID' EQUALITY octetStringMatch SYNTAX ${syntax}.40 )`,
    `attributetype ( 2.16.840.1.113719.1.301.4.6.1 NAME 'krbPrincipalExpiration' SYNTAX ${syntax}.24 )`,
    'modulepath /usr/lib/ldap',
    'moduleload back_mdb',
    'moduleload memberof',
    `TLSCertificateFile ${certificate}`,
    `TLSCertificateKeyFile ${key}`,
    // Like Active Directory, the server then reports success for a name with an empty password.
    'allow bind_anon_dn',
    'database mdb',
    'dbnosync',
    `directory ${join(folder, 'db')}`,
    `suffix "${SUFFIX}"`,
    `rootdn "${MANAGER.dn}"`,
    `rootpw "${MANAGER.password}"`,
    'access to attrs=userPassword by * auth',
    ...directives,
    'access to * by users read by * auth',
    'overlay memberof',
  ];
  writeFileSync(config, `${lines.join('\n')}\n`);
  return [config, certificate];
}
