// Leads from a page or heading of an earlier release to the one that replaced it, by the rules of
// `current_address` in tui/cli/manual_pages.py. The build appends a call with the table of addresses.
"use strict";
/* exported redirectOldAddresses */

function redirectOldAddresses(targets) {
  const root = new URL(".", document.currentScript.src);
  const page = location.pathname.slice(root.pathname.length).replace(/\.html$/, "");

  function redirect() {
    const target = targets[page + location.hash] ?? targets[page];
    if (target === undefined) return;
    const [name, anchor] = target.split("#");
    const url = new URL(`${name}.html`, root);
    const keepsAnchor = !(page + location.hash in targets);
    url.hash = anchor ?? (keepsAnchor ? location.hash : "");
    location.replace(url);
  }

  redirect();
  addEventListener("hashchange", redirect);
}
