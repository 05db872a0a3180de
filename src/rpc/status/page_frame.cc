#include "rpc/status/page_frame.h"

namespace rutile::rpc {
namespace {

constexpr std::string_view kPageHead = R"html(<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Rutile</title>
<link rel="icon" href="data:,">
<style>
:root { color-scheme: light dark; --text: #1d2330; --dim: #667085; --line: #e2e5eb; --page: #f7f8fa;
  --card: #fff; --good: #2e9e6b; --bad: #cf4436; --wait: #b57b0b; --bar: #4b7bec; --bar2: #b8cbf7; }
@media (prefers-color-scheme: dark) { :root { --text: #e4e7ee; --dim: #98a2b3; --line: #2c3340;
  --page: #12151b; --card: #1a1f28; --good: #4cc38a; --bad: #ef6a5c; --wait: #e8b64c;
  --bar: #6d95f2; --bar2: #34466f; } }
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--text);
  font: 14px/1.45 system-ui, -apple-system, "Segoe UI", sans-serif; }
main { max-width: 1100px; margin: 0 auto; padding: 24px 20px 48px; }
header { display: flex; flex-wrap: wrap; align-items: baseline; gap: 4px 14px; }
h1 { font-size: 20px; margin: 0; }
h2 { font-size: 13px; margin: 28px 0 8px; color: var(--dim); font-weight: 600;
  text-transform: uppercase; letter-spacing: .05em; }
.dim { color: var(--dim); }
.mono, td.n { font-family: ui-monospace, "SF Mono", Menlo, Consolas, monospace; font-size: 12.5px; }
.card { background: var(--card); border: 1px solid var(--line); border-radius: 8px;
  overflow-x: auto; }
table { border-collapse: collapse; width: 100%; }
th, td { text-align: left; padding: 7px 12px; border-top: 1px solid var(--line);
  white-space: nowrap; }
tr:first-child > th { border-top: 0; color: var(--dim); font-weight: 500; font-size: 12px; }
td.n, th.n { text-align: right; }
.tag { display: inline-block; padding: 0 8px; border-radius: 9px; font-size: 12px;
  border: 1px solid currentColor; }
.good { color: var(--good); } .bad { color: var(--bad); } .wait { color: var(--wait); }
.problem { margin-top: 10px; padding: 8px 12px; border: 1px solid var(--line); border-radius: 8px;
  border-left: 4px solid var(--bad); background: var(--card); }
.problem.warning { border-left-color: var(--wait); }
.problem b { font-weight: 600; }
)html";

constexpr std::string_view kCommonScript = R"html("use strict";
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
const fill = (id, heads, rows, none) => {
  const head = make("tr", {}, heads.map(
      (h) => make("th", { textContent: h.replace("#", ""), className: h[0] === "#" ? "n" : "" })));
  if (rows.length === 0) rows = [make("tr", {}, [make("td", {
    textContent: none, className: "dim", colSpan: heads.length })])];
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
// Shows what the node answers there, again and again.
const follow = (path, show) => {
  const renew = async () => {
    let problem = "";
    try {
      const answer = await fetch(path, { signal: AbortSignal.timeout(5000) });
      const text = await answer.text();
      if (answer.ok) show(text); else problem = text;
    } catch (error) {
      problem = "The node does not answer. What is below is old.";
    }
    if (problem) $("verdict").replaceChildren(tag("health unknown", "wait"));
    $("error").textContent = problem;
    $("error").style.display = problem ? "block" : "none";
    setTimeout(renew, document.hidden ? 10000 : 2000);
  };
  renew();
};
)html";

}  // namespace

std::string FramePage(const PageParts& parts) {
  std::string page(kPageHead);
  page.append(parts.style).append("</style>\n</head>\n<body>\n<main>\n").append(parts.body);
  page.append("</main>\n<script>\n").append(kCommonScript).append(parts.script);
  return page.append("</script>\n</body>\n</html>\n");
}

}  // namespace rutile::rpc
