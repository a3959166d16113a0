/** Recognises the release that a Galaxy database belongs to. An unknown schema may restrict access in unknown ways. */
import type { GalaxyDatabase } from './database.js';
import { galaxySourceErrors } from './errors.js';
import { compareGalaxyColumns } from './known-columns.js';

/** The numbers in `migrate_version` that each release added. The last is the release's own. */
const NUMBERED_VERSIONS = {
  '21.01': '172',
  '21.05': '173 174 175 176',
  '21.09': '177 178 179',
  '22.01': '180',
};

/** Likewise, the revisions of the `gxy` branch in `alembic_version`. */
const ALEMBIC_REVISIONS = {
  '22.05': 'e7b6dcb09efd b182f655505f 6a67bf27e6a6 186d4835587b',
  '23.0': 'e0e3bb173ee6 59e024ceaca1 518c8438a91b 3100452fa030 c39f1de47a04 3a2914d703ca caa7742f7bca',
  '23.1': 'd0583094c8cd 9540a051226e 460d0ecd1dd8 3356bc2ecfc4 b855b714e8b8 2d749563e1fe e0561d5fc8c7 e93c5d0b47a9',
  '23.2': '987ce9839ecb 92fb564c7095 ddbdbc40bdc1 8a19186a6ee7',
  '24.0': '2dc3386d091f 55f02fd8ab6c',
  '24.1': '303a5583a030 5924fbf10430 c14a3c93d66a c14a3c93d66b c63848676caf 04288b6a5b25',
  '24.2': `570bce1e82f9 eee9229a9765 d2d8f51ebb7e d619fdfa6168 1cf595475b58 349dd9d9aac9 1fdd615f2cdb 56ddf316dbd0
    13fe10b8e35b 9ef6431f3a4e 25b092f7938b 7ffd33d5d144 a99a5b52ccb8 9a5207190a4d cbc46035eba0 75348cfb3715
    a4c3ef999ab5`,
  '25.0': `71eeb8d91f92 b964490175fd cde5d2db77e7 24feca8a6a5a 0c681a59dce1 caeee878d7cd ec25b23b08e2 f070559879f1
    a91ea1d97111 c716ee82337b`,
  '25.1': `fb16d09348db c44ae5f3dcf1 338d0e5deb03 3af58c192752 c0959ad462b2 81362686fd64 e382f8eb5e12 c8c9bd29810d
    cd26484899fb 63dc6cca023f`,
  '26.0': 'a5c5455b849a 1d1d7bf6ac02 724237cc4cf0 98621a25ab75 75b461a2b24a 312602e3191d 9930b68c85af',
  '26.1': '566b691307a5 f5e9e4bca542 b8d5e2f9a1c7 b75f0f4dbcd4 6925fe4c8a17 fac9c76612f9',
  '26.2': '28885b317f78 fb8621b7c075 e96dd6fd5863 a4c3f2e1b790 64d49ad328d4 8d1f0c7a4b2e',
};

/** The only revision of the `tsi` branch, which has the tables of installed tools. */
const INSTALLED_TOOLS_REVISION = 'd4a650f47a3c';

/** Galaxy tags this revision as 26.1, although the release's branch got one more. */
const TAGGED_REVISIONS = ['6925fe4c8a17'];

const REMEDIES = {
  none: 'Check that database_connection in galaxy.yml names the database that Galaxy uses.',
  older: 'Upgrade Galaxy to release 21.01 or later first.',
  other:
    "Releases 21.01 to 26.2 can be imported. Upgrade galaxy-node, or import a copy of the database that Galaxy's " +
    '`manage_db.sh downgrade` has taken back to one of them.',
  accept:
    'Upgrade galaxy-node if you can. Otherwise check that the further migrations neither restrict access nor move data, ' +
    'and give --accept-unknown-schema, first with --dry-run, which lists the tables that are not read.',
};

export interface GalaxySchema {
  /** The first release that has this schema's changes. */
  release: string;
  /** For people, such as "24.2", or "before 24.2 (7ffd33d5d144)" between two releases. */
  name: string;
}

/** @throws `galaxy-source/unknown-schema` */
export async function identifyGalaxySchema(database: Pick<GalaxyDatabase, 'has' | 'query'>): Promise<GalaxySchema> {
  const reject = (schema: string, remedy: string) => galaxySourceErrors('unknown-schema', { schema, remedy });
  if (!database.has('galaxy_user')) throw reject('it has no table of users', REMEDIES.none);

  // An upgraded database keeps its last `migrate_version`, so Alembic's table comes first.
  const revisions = await readRevisions(database);
  if (revisions.length > 0) {
    const unknown = revisions.filter(isUnknownRevision);
    const schema = findSchema(ALEMBIC_REVISIONS, revisions);
    if (unknown.length > 0 || schema === undefined) throw reject(`revision ${unknown.join(' and ')}`, REMEDIES.other);
    return schema;
  }

  const sql = "SELECT version FROM migrate_version WHERE repository_id = 'Galaxy'";
  const [row] = database.has('migrate_version') ? await database.query(sql) : [];
  if (row === undefined) throw reject('it states no version', REMEDIES.none);
  const schema = findSchema(NUMBERED_VERSIONS, [String(row.version)]);
  if (schema !== undefined) return schema;
  const isOlder = Number(row.version) < Number(NUMBERED_VERSIONS['21.01']);
  throw reject(`version ${row.version}`, isOlder ? REMEDIES.older : REMEDIES.other);
}

/**
 * Names the database's release. For an unknown revision, `warnings` says how its tables differ from the known ones.
 * @throws `galaxy-source/unknown-schema` unless the revision is known, or is accepted and has all required columns
 */
export async function checkGalaxySchema(
  database: Pick<GalaxyDatabase, 'has' | 'query' | 'listColumns'>,
  { acceptUnknownSchema }: { acceptUnknownSchema: boolean },
): Promise<{ name: string; warnings: string[] }> {
  const unknown = database.has('galaxy_user') ? (await readRevisions(database)).filter(isUnknownRevision) : [];
  if (unknown.length === 0) return { name: (await identifyGalaxySchema(database)).name, warnings: [] };
  const found = compareGalaxyColumns(database);
  const differences = Object.entries({
    'Missing, and required': found.missingRequired,
    'Unknown, and not read': found.unknown,
    'Missing, as in earlier releases': found.missingLater,
  }).flatMap(([kind, names]) => (names.length > 0 ? `${kind}: ${names.join(', ')}` : []));
  const name = `revision ${unknown.join(' and ')}`;
  const schema = `${name}. ${differences.join('. ') || 'The tables that the import reads have the expected columns'}`;
  if (found.missingRequired.length > 0) throw galaxySourceErrors('unknown-schema', { schema, remedy: REMEDIES.other });
  if (!acceptUnknownSchema) throw galaxySourceErrors('unknown-schema', { schema, remedy: REMEDIES.accept });
  return { name: `unknown ${name}`, warnings: [`The database has the unknown ${schema}.`] };
}

async function readRevisions(database: Pick<GalaxyDatabase, 'has' | 'query'>): Promise<string[]> {
  const heads = database.has('alembic_version') ? await database.query('SELECT version_num FROM alembic_version') : [];
  return heads.map((row) => String(row.version_num)).filter((head) => head !== INSTALLED_TOOLS_REVISION);
}

function isUnknownRevision(revision: string): boolean {
  return findSchema(ALEMBIC_REVISIONS, [revision]) === undefined;
}

/** There are several heads between two branches of migrations and their merge. The newest counts. */
function findSchema(releases: Record<string, string>, heads: readonly string[]): GalaxySchema | undefined {
  for (const [release, listed] of Object.entries(releases).reverse()) {
    const added = listed.split(/\s+/);
    const head = added.findLast((one) => heads.includes(one));
    if (head !== undefined)
      return {
        release,
        name: head === added.at(-1) || TAGGED_REVISIONS.includes(head) ? release : `before ${release} (${head})`,
      };
  }
  return undefined;
}
