// The users and their roles. The node sends them only to those who may run `rutile access show`.
import { api, tolerate } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { keyspaceName } from "../lib/keys.js";
import { column, dim, notice, prose, section, table } from "../lib/parts.js";

export const title = "Users";

export const load = () => api("users").catch(tolerate(403));

const permission = ({ right, prefix, keyspace }) => h("div", null, h("b", null, right),
  prefix ? [" on the prefix ", h("code.key.whole", null, prefix)] : " on all keys",
  keyspace !== null && [" in ", h("span.keyspace", null, h("span", null, keyspaceName(keyspace)))]);

const userTable = (rows) => table({
  rows, rowKey: (user) => user.name, whenEmpty: prose("There are no users. Add one with `rutile access add-user`."),
  columns: [
    column("User", (user) => user.name, "wrap"),
    column("Authenticates by", (user) => user.authentication),
    column("Roles", (user) => user.roles.join(", ") || dim("none"), "wrap"),
  ],
});

const roleTable = (rows) => table({
  rows, rowKey: (role) => role.name, whenEmpty: prose("There are no roles. Create one with `rutile access grant`."),
  columns: [
    column("Role", (role) => role.name, "wrap"),
    column("Permissions", ({ grants }) => (grants.length > 0 ? grants.map(permission) : dim("none")), "wrap"),
  ],
});

export const render = ({ failure, users, roles }) => (failure ? notice("warn", prose(format.sentence(failure)))
  : [section("Users", null, userTable(users)), section("Roles", null, roleTable(roles))]);
