// The entry point: the login, and the frame around all pages.

import { get, setCredentials } from "./api.js";
import { date, duration } from "./format.js";
import { useLive } from "./live.js";
import { isOffered, ROUTES, resolve } from "./routes.js";
import { badge, failure, href, html, loaded } from "./ui.js";
import { useEffect, useLayoutEffect, useState } from "./vendor/hooks.js";
import { render } from "./vendor/preact.js";

/** @typedef {import("./api.js").Failure} Failure */

const THEMES = ["system", "light", "dark"];
const brand = () => html`<div class="brand"><img src="icon.svg" alt="" width="26" height="26" />Pointsman</div>`;

function App() {
  const [state, setState] = useState(/** @type {import("./api.js").Loaded<Api.Session> | null} */ (null));
  /** @param {Failure} error */
  const refused = (error) => setState({ error });
  const enter = () => get("session").then((data) => setState({ data }));
  useLayoutEffect(() => {
    enter().catch((error) => setState(error.status === 401 ? {} : { error }));
  }, []);
  if (state?.data) return html`<${Frame} session=${state.data} onLoggedOut=${refused} />`;

  /** @param {SubmitEvent} event */
  function logIn(event) {
    event.preventDefault();
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    setCredentials(String(form.get("user")).trim(), String(form.get("secret")));
    enter().catch(refused);
  }
  return (
    state &&
    html`<main class="login">${brand()}
    <form class="card body" onSubmit=${logIn}>
      <h1>Log in</h1>
      <label class="field">User<input name="user" autocomplete="username" autocapitalize="none" placeholder="Empty for a token" autofocus /></label>
      <label class="field">Password or token<input name="secret" type="password" autocomplete="current-password" required /></label>
      ${failure(state.error)}
      <button class="primary">Log in</button>
    </form>
  </main>`
  );
}

/** @param {{ session: Api.Session, onLoggedOut: (error: Failure) => void }} props */
function Frame({ session, onLoggedOut }) {
  const live = useLive(onLoggedOut);
  const [hash, setHash] = useState(location.hash);
  const { route, params, key } = resolve(hash, session);
  useLayoutEffect(() => {
    window.onhashchange = () => setHash(location.hash);
  }, []);
  useLayoutEffect(() => {
    document.title = `${route.title} · Pointsman`;
    document.querySelector("main")?.focus();
    scrollTo(0, 0);
  }, [key]);
  const offered = ROUTES.filter((entry) => isOffered(entry, session) && (entry.path !== "fleet" || live.status?.fleet));
  const listed = offered.filter((entry) => entry.icon);
  const entries = listed.map(
    ({
      path,
      title,
      icon,
    }) => html`<a href=${href(path)} aria-current=${path === (route.under ?? route.path) ? "page" : undefined}>
      <svg viewBox="0 0 16 16" aria-hidden="true"><path d=${icon} /></svg>${title}
    </a>`,
  );
  const stale = live.status && `This is the state of ${date(live.updated)}.`;
  return html`<div class="frame">
    <header class="side">${brand()}<nav aria-label="Pages">${entries}</nav></header>
    <main tabindex="-1">
      ${live.lost && html`<div class="notice bad stale" role="alert">Pointsman does not answer; retrying. ${stale}</div>`}
      ${loaded({ data: live.status }, (status) => html`<${route.view} key=${key} ...${{ status, live, session, params }} />`)}
    </main>
    <footer class="account">
      <div class="row">${live.lost ? badge("bad", "offline") : badge("good", "live")}${!session.commands && badge("plain", "read-only")}</div>
      ${session.user && html`<small>${session.user}, ${session.role}</small>`}
      ${live.status && html`<small>Version ${live.status.version}, up ${duration(Math.round(live.status.uptime_s) * 1000)}</small>`}
      <div class="row"><${Theme} />${session.user && html`<button onClick=${() => location.reload()}>Log out</button>`}</div>
    </footer>
  </div>`;
}

function Theme() {
  const [theme, setTheme] = useState(document.documentElement.dataset.theme ?? "system");
  useEffect(() => applyTheme(theme), [theme]);
  return html`<button onClick=${() => setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length])}>Theme: ${theme}</button>`;
}

/** @param {string} [chosen] without it: the one that was chosen last */
function applyTheme(chosen) {
  try {
    document.documentElement.dataset.theme = chosen ?? localStorage.getItem("pointsman-theme") ?? "system";
    if (chosen) localStorage.setItem("pointsman-theme", chosen);
  } catch {
    // The browser allows no storage.
  }
}

addEventListener("keydown", (event) => {
  const search = document.querySelector("[type=search]");
  if (event.key !== "/" || event.target instanceof HTMLInputElement || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
applyTheme();
render(html`<${App} />`, document.getElementById("app") ?? document.body);
