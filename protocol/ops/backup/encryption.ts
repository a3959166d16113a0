/**
 * A data folder's setting for encrypted backups: a public key, and the secret for the names of objects. The data folder
 * decides, so that an emptied or edited target can neither switch encryption off nor change the key.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { getErrnoCode } from '../../blobs/disk.js';
import { writeDurably } from '../../runtime/data-folder.js';
import { describeError } from '../../runtime/errors.js';
import { type Random, randomHex } from '../../runtime/random.js';
import { type AgeKeyPair, decryptBytes, encryptBytes, encryptToArmor } from './age.js';
import { backupErrors } from './errors.js';
import { BACKUP_ENCRYPTION_FILE } from './layout.js';
import { deriveBackupKey } from './naming.js';
import { ageRecipientSchema, type BackupEncryptionLabel, backupSecretSchema } from './snapshot.js';

const keySchema = z.object({ recipient: ageRecipientSchema, secret: backupSecretSchema });
/** `others` are keys that are unproved or were replaced. A key that is set again keeps its secret, and so its targets. */
const settingSchema = z.object({ active: keySchema.nullable(), others: z.array(keySchema) });
const OTHER_KEYS_MAX = 20;

export type BackupKey = z.output<typeof keySchema>;
type Setting = z.output<typeof settingSchema>;

export function getEncryptionLabel({ recipient, secret }: BackupKey): BackupEncryptionLabel {
  return { recipient, secretId: deriveBackupKey(secret, 'id').toString('hex', 0, 16) };
}

export class BackupEncryption {
  constructor(
    private readonly deps: { random: Random },
    private readonly folder: string,
  ) {}

  /**
   * The key for new backups, or undefined if they are not encrypted.
   * @throws `backup/bad-setting`
   */
  get key(): BackupKey | undefined {
    return this.load().active ?? undefined;
  }

  /** Switches to a key once its private half has decrypted a trial. The private half is not stored. */
  async enableWithIdentity({ identity, recipient }: AgeKeyPair): Promise<void> {
    const trial = await encryptBytes(recipient, Buffer.from(getProof(await this.offer(recipient))));
    this.enableWithProof(String(await decryptBytes(identity, trial)));
  }

  /** Returns an encrypted code for `enableWithProof`, so that the private key need not come to this machine. */
  async createChallenge(recipient: string): Promise<string> {
    return encryptToArmor(recipient, `${getProof(await this.offer(recipient))}\n`);
  }

  /** @throws `backup/wrong-proof` */
  enableWithProof(proof: string): void {
    const key = listKeys(this.load()).find((one) => getProof(one) === proof.trim());
    if (key === undefined) throw backupErrors('wrong-proof');
    this.activate(key);
  }

  disable(): void {
    this.activate(null);
  }

  private async offer(recipient: string): Promise<BackupKey> {
    const isValid =
      ageRecipientSchema.safeParse(recipient).success &&
      (await encryptBytes(recipient, Buffer.alloc(0)).catch(() => false));
    if (!isValid) throw backupErrors('bad-recipient');
    const setting = this.load();
    const known = listKeys(setting).find((key) => key.recipient === recipient);
    if (known !== undefined) return known;
    const key = { recipient, secret: randomHex(this.deps.random, 32) };
    this.save({ ...setting, others: [key, ...setting.others] });
    return key;
  }

  private activate(active: BackupKey | null): void {
    this.save({ active, others: listKeys(this.load()).filter(({ recipient }) => recipient !== active?.recipient) });
  }

  private load(): Setting {
    const file = join(this.folder, BACKUP_ENCRYPTION_FILE);
    try {
      return settingSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
    } catch (error) {
      const code = getErrnoCode(error);
      if (code === 'ENOENT') return { active: null, others: [] };
      if (code !== undefined)
        throw backupErrors('unreadable', { file, reason: describeError(error) }, { cause: error });
      // A parser's message could quote the secret.
      throw backupErrors('bad-setting', { file });
    }
  }

  private save({ active, others }: Setting): void {
    const text = JSON.stringify({ active, others: others.slice(0, OTHER_KEYS_MAX) }, null, 2);
    writeDurably(this.folder, BACKUP_ENCRYPTION_FILE, `${text}\n`);
  }
}

const listKeys = ({ active, others }: Setting) => (active === null ? others : [active, ...others]);
const getProof = ({ secret }: BackupKey) => deriveBackupKey(secret, 'proof').toString('hex', 0, 8);
