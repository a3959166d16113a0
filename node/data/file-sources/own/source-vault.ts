/**
 * Encrypts and decrypts the secrets of a user's source. They have one copy for the user's institution and, with the
 * user's consent, one for the whole network. See docs/design/decisions/113-own-file-sources.md.
 */
import { z } from 'zod';
import type { UserSourceSettings } from '../../../../protocol/account/kinds/file-source.js';
import { parseUserJson } from '../../../../protocol/runtime/input/json.js';
import { validateWithSchema } from '../../../../protocol/runtime/text/schema-messages.js';
import { userSourceErrors } from './errors.js';
import { templateDefinitionSchema } from './template.js';
import { FOLLOW_VARIABLE } from './template-fields.js';

interface TextCipher {
  seal(text: string, context: string): string;
  open(sealed: string, context: string): string | undefined;
}

export interface UserSourceVaultDeps {
  institutionKeys: Pick<TextCipher, 'open'> & { seal(text: string, context: string): Promise<string> };
  keyRing: TextCipher & { readonly hasNetworkKey: boolean };
  isOwnUser(account: string): boolean;
}

const contentSchema = z.object({
  secrets: z.record(z.string(), z.string()),
  /** The user's consent. It is encrypted too, so that another institution's node cannot give it for the user. */
  follows: z.boolean(),
  /** The template, for nodes that lack it. Absent if it has an administrator's secret or names a local folder. */
  template: templateDefinitionSchema.optional(),
  /** An SFTP server's key as it was first seen, so that every later home expects the same. */
  hostKey: z.object({ address: z.string(), key: z.string() }).optional(),
});
export type UserSourceContent = z.output<typeof contentSchema>;

type SealedPlace = { uuid: string } & Pick<UserSourceSettings, 'templateId' | 'templateVersion' | 'variables'>;
type SealedCopies = Pick<UserSourceSettings, 'sealed' | 'carried'>;

/** Binds the secrets to the variables, so that a node that hosts the account cannot redirect them to another server. */
function cipherContext(account: string, { uuid, templateId, templateVersion, variables }: SealedPlace): string {
  const sorted = Object.entries(variables).sort(([a], [b]) => (a < b ? -1 : 1));
  return `file-source ${JSON.stringify([account, uuid, templateId, templateVersion, sorted])}`;
}

export class UserSourceVault {
  constructor(private readonly deps: UserSourceVaultDeps) {}

  /** @throws `user-sources/consent-needed` */
  async seal(account: string, place: SealedPlace, content: UserSourceContent): Promise<SealedCopies> {
    const { institutionKeys, keyRing, isOwnUser } = this.deps;
    const isOwn = isOwnUser(account);
    if (!isOwn && !content.follows) throw userSourceErrors('consent-needed', { label: FOLLOW_VARIABLE.label });
    const [text, context] = [JSON.stringify(content), cipherContext(account, place)];
    return {
      sealed: isOwn ? await institutionKeys.seal(text, context) : null,
      carried: content.follows ? keyRing.seal(text, context) : null,
    };
  }

  /**
   * `isLocal` tells whether the source was last configured at this node's institution, from one of its templates.
   * @throws `user-sources/elsewhere`, `user-sources/key-missing`
   */
  open(account: string, source: SealedPlace & SealedCopies): UserSourceContent & { isLocal: boolean } {
    const { institutionKeys, keyRing, isOwnUser } = this.deps;
    const { sealed, carried } = source;
    const context = cipherContext(account, source);
    const local = sealed === null ? undefined : parseContent(institutionKeys.open(sealed, context));
    if (local) return { ...local, follows: local.follows && carried !== null, isLocal: true };
    const shared = carried === null ? undefined : parseContent(keyRing.open(carried, context));
    if (shared) return { ...shared, follows: true, isLocal: false };
    if (!isOwnUser(account)) throw userSourceErrors('elsewhere', { label: FOLLOW_VARIABLE.label });
    if (sealed !== null) throw userSourceErrors('key-missing');
    // The only copy was removed when the user withdrew the consent at another institution.
    return { secrets: {}, follows: false, isLocal: true };
  }
}

/** Any member can write the network's copy, so it is untrusted input. */
function parseContent(text: string | undefined): UserSourceContent | undefined {
  if (text === undefined) return undefined;
  return validateWithSchema(contentSchema, parseUserJson(text, "A file source's settings")).data;
}
