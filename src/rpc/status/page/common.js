"use strict";
// Helpers that the cluster page and the node page share.
const $ = (id) => document.getElementById(id);
const make = (tag, props = {}, children = []) => {
  const node = Object.assign(document.createElement(tag), props);
  node.append(...children);
  return node;
};
const cell = (content, className = "") => make("td", { className }, [content]);
const count = (n) => Number(n).toLocaleString("en-US");
const number = (n) => cell(count(n), "n");
const tag = (text, kind) => make("span", { className: "tag " + kind, textContent: text });
// Fills a table. A heading that starts with "#" marks a numeric column.
const fill = (id, heads, rows, emptyText) => {
  const head = make("tr", {}, heads.map(
      (h) => make("th", { textContent: h.replace("#", ""), className: h[0] === "#" ? "n" : "" })));
  if (rows.length === 0) rows = [make("tr", {}, [make("td", {
    textContent: emptyText, className: "dim", colSpan: heads.length })])];
  $(id).replaceChildren(head, ...rows);
};
// Shows the verdict in the element "verdict", and the reasons in "problems" and "warnings".
const showHealth = (health) => {
  const box = (className) => (p) => make("div", { className },
      [make("b", { textContent: p.what }), p.do ? ": " + p.do : ""]);
  $("verdict").replaceChildren(
      health.healthy ? tag("cluster healthy", "good") : tag("cluster not healthy", "bad"), " ",
      health.ready ? "" : tag("this node is not ready: " + health.not_ready_reason, "wait"));
  $("problems").replaceChildren(...health.problems.map(box("problem")));
  $("warnings").replaceChildren(...health.warnings.map(box("problem warning")));
};
// Polls `path` on this node, and passes each response to `show`.
const poll = (path, show) => {
  const refresh = async () => {
    let problem = "";
    try {
      const response = await fetch(path, { signal: AbortSignal.timeout(5000) });
      const text = await response.text();
      if (response.ok) show(text); else problem = text;
    } catch (error) {
      problem = "The node is not responding. The data below is stale.";
    }
    if (problem) $("verdict").replaceChildren(tag("health unknown", "wait"));
    $("error").textContent = problem;
    $("error").style.display = problem ? "block" : "none";
    setTimeout(refresh, document.hidden ? 10000 : 2000);
  };
  refresh();
};
