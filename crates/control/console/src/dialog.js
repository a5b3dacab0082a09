// The confirmation of a command. A modal <dialog> keeps the focus, closes on Escape, and gives the focus back.

import { failure, html } from "./ui.js";
import { useLayoutEffect, useRef, useState } from "./vendor/hooks.js";

/** @param {{ title: string, confirm: string, dismiss?: string, ready?: boolean, act: () => Promise<unknown>,
 *   onClose: () => void, children: import("./ui.js").View }} props */
export function Confirmation({ title, confirm, dismiss = "Cancel", ready = true, act, onClose, children }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const [state, setState] = useState(/** @type {{ busy?: boolean, error?: import("./api.js").Failure }} */ ({}));
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const close = () => dialog.current?.close();
  function run() {
    setState({ busy: true });
    act().then(close, (error) => setState({ error }));
  }
  return html`<dialog class="card" ref=${dialog} aria-label=${title} onClose=${onClose}>
    <header><h2>${title}</h2></header>
    <div class="body">${children}${failure(state.error)}</div>
    <footer>
      <button onClick=${close}>${dismiss}</button>
      <button class="primary" disabled=${!ready || state.busy} onClick=${run}>${confirm}</button>
    </footer>
  </dialog>`;
}
