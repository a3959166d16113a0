export { type LintReport, lintPaths, lintText } from '../tool-admin/lint-report.js';
