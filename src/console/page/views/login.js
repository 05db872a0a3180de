// The form that asks for a token when the cluster has access control.
import { h } from "../lib/dom.js";
import { notice } from "../lib/parts.js";

export function loginForm(error, logIn) {
  const onsubmit = (event) => {
    event.preventDefault();
    logIn(event.target.elements.token.value.trim());
  };
  return h("form.login.card", { onsubmit },
    h("h1.brand", null, h("img", { src: "/console/icon.svg", alt: "" }), "Rutile"),
    h("label", null, "Your token, or the cluster's secret", h("input", {
      name: "token", type: "password", required: true, autofocus: true,
      autocomplete: "current-password", pattern: "[ -~]+",
    })),
    h("div", { role: "alert" }, error && notice("bad", error)),
    h("button.primary", null, "Log in"));
}
