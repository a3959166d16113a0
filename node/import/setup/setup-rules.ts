/** The rules for the tools and settings that cannot arrive as they were. */
export const SETUP_IMPORT_RULES = {
  'setup-unreadable':
    'A file that the configuration names cannot be read or used, so what it describes is left out. Correct the file or give --path, and run the import again.',
  'setup-kept':
    'The node already has another value or file, or its administrator changed or removed the imported one. It stays as it is.',
  'missed-setup-differs':
    'With --missed: the node has rows, files or values here that the old server now lacks or has in another form. Its copy stays, and gets nothing new. Check that the run has the same --path and --root as the import.',
  'setup-not-rehearsed': 'A rehearsal leaves out an option that reaches beyond its node. The real import sets it.',
  'setup-failed': 'Copying or setting this failed. The next run tries again.',
  'repository-inactive':
    'A Tool Shed repository that is deactivated or was never installed completely is left out. `galaxy-node tool install` can fetch it.',
  'repository-unlisted':
    'A Tool Shed repository is installed, but no tool configuration lists its tools, so it is left out. If Galaxy offers them, add that file to tool_config_file in a copy of galaxy.yml.',
  'shed-conf-missing':
    "Galaxy's database has installed Tool Shed repositories, but its shed_tool_conf.xml was not found. State managed_config_dir or shed_tool_config_file in a copy of galaxy.yml, or give --path, and run the import again.",
  'repository-broken':
    'A Tool Shed repository whose record or files are unusable is left out. `galaxy-node tool install` can fetch it.',
  'tool-missing':
    'A wrapper is missing or does not load on this node. Its old jobs and their results arrive, but cannot be rerun.',
  'tool-package-missing':
    "Galaxy's code was not found, so the wrappers that come with it are not copied. Give --root for a source tree, or --virtualenv if Galaxy was installed as Python packages.",
  'tool-file-left-out':
    "A file beside a wrapper is left out, because it is a link to a place outside the folder, lies among the server's settings or data, or is a wrapper that the old server did not offer.",
  'tool-version':
    "This node has its own version of one of Galaxy's stock tools, and uses that to rerun the jobs of the old version.",
  'tool-needs-galaxy':
    "A tool comes along, but uses Galaxy's Python code, its folders or its compiled packages. Test it before you remove the old server.",
  'datatype-left-out':
    'A datatype needs Python code, or is not valid. Its datasets keep their extension and metadata, but only tools that name it or take any data accept them, and it cannot be uploaded. Declare it as a subclass in a file of tools.datatypesConf.',
  'datatype-setting': 'A datatype arrives without its own converters, display applications or composite files.',
  'panel-item': 'The tool panel cannot show workflows. They are left out of it.',
  'table-left-out': 'A data table, or one of its files, cannot be imported. Tools do not offer its rows.',
  'data-in-place':
    'Reference data, conda environments and container images are used where they are. Keep these folders when you remove the old server.',
  'jobs-wait':
    'This node cannot follow a part of the job configuration. The affected jobs wait until you correct the copy that jobs.conf names.',
  'job-setting-ignored': 'A setting of the job configuration has no effect on this node.',
  'sign-in-setting': 'An entry of auth_conf.xml has no effect on this node, or needs attention.',
  'source-ignored': 'A file source, or one of its settings, has no effect on this node.',
  'source-withheld':
    'Anyone can register at this node, unlike at the old server, so its file sources are not offered yet. Turn off allowRegistration and run the import again, or run this command.',
  'proxy-sign-in': "Sign-in by the proxy's header needs attention. See the manual's page on it.",
  'welcome-changed':
    'The welcome page runs no scripts, sends no forms and embeds no other sites. A page on another server is not imported.',
} as const;
