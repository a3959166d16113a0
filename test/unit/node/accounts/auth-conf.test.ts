import { expect, it } from 'vitest';
import { parseAuthConf, selectAuthenticators } from '../../../../node/accounts/ldap/auth-conf.js';
import { parseAuthFilter } from '../../../../node/accounts/ldap/auth-filter.js';
import { isMassDisappearance } from '../../../../node/accounts/ldap/recheck.js';
import { fillFilter, fillName, widenFilter } from '../../../../node/accounts/ldap/templates.js';
import { parseXml } from '../../../../node/toolbox/wrapper/wrapper-xml.js';

const ADA = { email: 'ada@uni.example', username: 'ada' };
const LOCAL = '<authenticator><type>localdb</type></authenticator>';
const OPTIONS = {
  server: 'ldaps://ldap.uni.example',
  'search-fields': 'uid, mail',
  'search-base': 'ou=People, dc=Uni,dc=example',
  'search-filter': '(mail={email})',
  'bind-user': '{dn}',
  'bind-password': '{password}',
};

function read(changes: Record<string, string>, { type = 'ldap', filter = '' } = {}) {
  const options = Object.entries({ ...OPTIONS, ...changes }).map(([name, text]) => `<${name}>${text}</${name}>`);
  const first = `<type>${type}</type>${filter && `<filter>${filter}</filter>`}<options>${options.join('')}</options>`;
  const conf = parseAuthConf(
    parseXml(`<auth><authenticator>${first}</authenticator>${LOCAL}</auth>`, 'a.xml'),
    'a.xml',
  );
  return {
    directory: conf.authenticators[0]?.directory,
    reached: selectAuthenticators(conf.authenticators, ADA).map(({ kind }) => kind),
    problems: conf.problems.map(({ level, message }) => `${level}: ${message}`).join('\n'),
  };
}

it.each([
  [`'{email}'.endswith('@uni.example')`, true],
  [`not "{email}".lower().endswith(('@a.example', '@uni.example'))`, false],
  [`'{username}' in ['bo', 'ada'] and '@uni.' in '{email}'`, true],
  [`'{username}' not in ('ada',) or ('{username}' != 'ada')`, false],
  [`True or False and False`, true],
  [`'{username}' in ('ada')`, undefined],
  [`'{password}' == 'x'`, undefined],
  [`'{email}'.endswith('.example') if False else False`, undefined],
  [`len('{username}') == 3`, undefined],
])('reads the filter %s as %s', (source, expected) => {
  expect(parseAuthFilter(source)?.(ADA)).toBe(expected);
});

it('never parses a name as part of a filter', () => {
  const filter = parseAuthFilter(`'{username}' == 'root'`);
  expect(filter?.({ email: '', username: `x' != '' or '` })).toBe(false);
});

it('escapes values as RFC 4515 and RFC 4514 require', () => {
  expect(fillFilter('(|(uid={username})(mail={email}))', { username: 'a*)(\\{email}' })).toBe(
    '(|(uid=a\\2a\\29\\28\\5c{email})(!(objectClass=*)))',
  );
  expect(fillName('uid={username},dc=org', { username: '#a,ou=b ' })).toBe('uid=\\23a\\2cou\\3db\\20,dc=org');
  expect(widenFilter('(&(objectClass=user)(mail={username}@x))')).toBe('(&(objectClass=user)(mail=*))');
});

it('encrypts as Galaxy does for each type, and warns of a plain connection', () => {
  const server = 'ldap://ldap.uni.example';
  expect(read({})).toMatchObject({ problems: '', directory: { source: 'ldap dc=uni,dc=example' } });
  expect(read({ server }).problems).toMatch(/^warning: The connection .* is not encrypted/);
  for (const conf of [read({ server }, { type: 'ldap3' }), read({ server, 'start-tls': 'True' })])
    expect(conf).toMatchObject({ problems: '', directory: { servers: [{ usesStartTls: true }] } });
});

it.each([
  [{ 'max-retries': '3', colour: 'red' }, /^note: .*max-retries, colour/],
  [{ 'ldap-options': 'OPT_X_TLS_REQUIRE_CERT=OPT_X_TLS_ALLOW' }, /^warning: .*always verified/],
  [{ 'ldap-options': 'OPT_X_TLS_CACERTFILE=/no/such/file' }, /^error: OPT_X_TLS_CACERTFILE/],
  [{ 'auto-register-roles': '{gid}' }, /^note: auto-register-roles has no effect/],
  [{ 'bind-password': 'secret' }, /^error: bind-user must name/],
  [{ 'bind-user': 'cn=service' }, /^error: bind-user must name/],
  [{ server: 'ldaps://{username}.example' }, /^error: server may use only/],
  [{ 'search-filter': '(uid={username}' }, /^error: search-filter is not a valid/],
])('reports %j', (changes, expected) => {
  expect(read(changes).problems).toMatch(expected);
});

it('admits nobody through, or past, an authenticator that it cannot follow', () => {
  const filter = `len('{email}') == 3`;
  expect(read({}, { filter })).toMatchObject({ directory: undefined, reached: ['rejects'] });
  expect(read({ 'continue-on-failure': 'True' }, { filter }).reached).toEqual(['rejects', 'local']);
  expect(read({}, { type: 'localdb', filter }).reached).toEqual(['local']);
  expect(read({}, { type: 'PAM' }).reached).toEqual(['rejects']);
});

it.each([
  [1, 1, false],
  [2, 2, true],
  [2, 3, true],
  [2, 4, false],
  [3, 5, true],
  [10, 20, false],
  [11, 50, true],
  [200, 1000, false],
])('takes %i missing users of %i for a fault: %s', (missing, all, expected) => {
  expect(isMassDisappearance(missing, all)).toBe(expected);
});
