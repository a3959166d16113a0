/** Compares absolute paths as text. Callers resolve `..` and symbolic links first. */

/** Whether `path` is `folder` or lies below it. */
export function isInside(path: string, folder: string): boolean {
  return (
    path.startsWith(folder) && (path.length === folder.length || path[folder.length] === '/' || folder.endsWith('/'))
  );
}
