// The pages, by the part of the address after `#/`.

import { Access } from "./pages/access.js";
import { Audit } from "./pages/audit.js";
import { Clients } from "./pages/clients.js";
import { Configuration } from "./pages/configuration.js";
import { Connections } from "./pages/connections.js";
import { Fleet } from "./pages/fleet.js";
import { Group, Groups } from "./pages/groups.js";
import { Migrations } from "./pages/migrations.js";
import { Overview } from "./pages/overview.js";
import { Switch, Switches } from "./pages/switches.js";
import { Topic, Topics } from "./pages/topics.js";
import { Traffic } from "./pages/traffic.js";
import { VirtualCluster } from "./pages/virtual-cluster.js";
import { heading } from "./ui.js";

/**
 * @typedef {object} Route
 * @property {string} path
 * @property {string} title
 * @property {(page: import("./ui.js").Page) => import("./ui.js").View} view
 * @property {string} [icon] an SVG path, for pages in the navigation
 * @property {boolean} [restricted] the API refuses its data to viewers
 * @property {string} [under] for the others: the path of their entry there
 */

/** @type {Route[]} */
export const ROUTES = [
  { path: "", title: "Overview", view: Overview, icon: "M1 8h3l2-5 4 10 2-5h3" },
  { path: "switches", title: "Switches", view: Switches, icon: "M1 12h2c5 0 4-8 9-8h3M10 12h5" },
  { path: "topics", title: "Topics", view: Topics, icon: "M2 3h12v4H2zM2 10h12v4H2z" },
  { path: "groups", title: "Groups", view: Groups, icon: "M6 2h4v4H6zM1 10h4v4H1zM11 10h4v4h-4zM8 6v2M3 10V8h10v2" },
  { path: "clients", title: "Clients", view: Clients, icon: "M2 3h12v8H2zM5 14h6" },
  { path: "traffic", title: "Traffic", view: Traffic, icon: "M3 14V9M8 14V2M13 14V6" },
  { path: "migrations", title: "Migrations", view: Migrations, icon: "M1 8h9M7 5l3 3-3 3M10 2h4v12h-4" },
  { path: "access", title: "Access", view: Access, restricted: true, icon: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2" },
  { path: "audit", title: "Audit log", view: Audit, restricted: true, icon: "M3 2h10v12H3zM6 6h4M6 10h4" },
  { path: "connections", title: "Closed connections", view: Connections, icon: "M1 8h2M13 8h2M5 5l6 6M11 5l-6 6" },
  { path: "fleet", title: "Fleet", view: Fleet, icon: "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3" },
  { path: "configuration", title: "Configuration", view: Configuration, icon: "M2 5h12M2 11h12M6 3v4M10 9v4" },
  { path: "virtual-cluster", title: "Virtual cluster", view: VirtualCluster, under: "" },
  { path: "switch", title: "Switch", view: Switch, under: "switches" },
  { path: "topic", title: "Topic", view: Topic, under: "topics" },
  { path: "group", title: "Group", view: Group, under: "groups" },
];

/** @param {Route} route @param {Api.Session} session */
export const isOffered = (route, session) => !route.restricted || session.role !== "viewer";

/** @param {string} hash @param {Api.Session} session */
export function resolve(hash, session) {
  const [path, query] = hash.slice(2).split("?");
  const params = Object.fromEntries(new URLSearchParams(query));
  const found = ROUTES.find((known) => known.path === path) ?? { path, title: "Not found", view: NotFound };
  const route = isOffered(found, session) ? found : { ...found, view: Refused };
  // Search, order and page number do not make it another page.
  return { route, params, key: JSON.stringify([path, params.virtual_cluster, params.topic, params.group, params.generation]) };
}

const NotFound = () => heading("Not found", "The console has no such page.");
const Refused = () => heading("Not allowed", "This page needs the role operator.");
