/** What a Tool Shed says about an installed revision. Galaxy's API passes it on as `tool_shed_status`. */
import { z } from 'zod';

const flag = z.enum(['True', 'False']);

export const shedRevisionStatusSchema = z.object({
  /** Whether a later revision has taken its place, because that changed no tool's version. */
  revision_update: flag,
  /** Whether a later revision has new versions. Absent if `revision_update` is true. */
  revision_upgrade: flag.optional(),
  latest_installable_revision: flag.optional(),
  repository_deprecated: flag.optional(),
});
export type ToolShedRevisionStatus = z.output<typeof shedRevisionStatusSchema>;
