/**
 * Redirects a tool landing request to the tool's form, which the node pre-fills. Galaxy's client opens a form for data
 * and workflow landings, but shows a tool landing's values only as text.
 */
(() => {
  const PAGE = /^\/tool_landings\/([0-9a-f-]{36})\/?$/i;
  const { fetch } = window;
  window.fetch = async (...args) => {
    const response = await fetch.apply(window, args);
    const uuid = PAGE.exec(location.pathname)?.[1];
    if (!uuid || !response.ok || !new URL(response.url).pathname.startsWith(`/api/tool_landings/${uuid}`))
      return response;
    const { tool_id: tool, tool_version: version } = await response.clone().json();
    if (tool === '__DATA_FETCH__') return response;
    const form = new URLSearchParams({ tool_id: tool, ...(version ? { version } : {}), landing_uuid: uuid });
    location.replace(`/?${form}`);
    // Never resolve, so that the client keeps waiting until the redirect completes.
    return new Promise(() => {});
  };
})();
