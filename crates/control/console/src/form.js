// Forms, and the dialog of a command that shows its effect first.

import { Confirmation } from "./dialog.js";
import { failure, html, withControl } from "./ui.js";
import { useLayoutEffect, useRef, useState } from "./vendor/hooks.js";

/** @typedef {Record<string, string | boolean | undefined>} Values */
/**
 * @typedef {object} Field
 * @property {string} key
 * @property {string} label
 * @property {string} [hint]
 * @property {[value: string, text: string][]} [options] they make it a selection, whose default is the first
 * @property {boolean} [checkbox]
 * @property {boolean} [required]
 * @property {boolean} [long] it takes a whole row
 */
/** @typedef {(values: Values) => (Field | false)[]} Fields */

/** Options whose texts are their values. @param {string[]} values @returns {[string, string][]} */
export const plainOptions = (values) => values.map((value) => [value, value]);

/** The virtual clusters whose requests Pointsman reads. @param {Api.Status} status */
export const owners = (status) => status.virtual_clusters.filter((v) => v.mode === "kafka");

/** @param {Api.Status} status @returns {Field} */
export const ownerField = (status) => ({
  key: "virtual_cluster",
  label: "Virtual cluster",
  options: plainOptions(owners(status).map((v) => v.name)),
  required: true,
});

/** `values` has exactly what the inputs show, without empty ones. @param {Fields} fieldsOf @param {Values} initial */
export function useForm(fieldsOf, initial) {
  const [typed, setTyped] = useState(initial);
  const fields = fieldsOf(typed).filter((field) => field !== false);
  /** @param {Field} field */
  const shown = ({ key, options }) =>
    options ? (options.find(([value]) => value === typed[key]) ?? options[0])?.[0] : typed[key];
  /** @type {Values} */
  const values = Object.fromEntries(fields.filter(shown).map((field) => [field.key, shown(field)]));
  const inputs = fields.map((field) =>
    input(field, shown(field), (value) => setTyped((last) => ({ ...last, [field.key]: value }))),
  );
  return { values, inputs };
}

/** @param {Field} field @param {Values[string]} value @param {(value: string | boolean) => void} set */
function input({ key, label, hint, options, checkbox, required, long }, value, set) {
  const onInput = withControl((control) => set(checkbox ? control.checked : control.value));
  if (checkbox)
    return html`<label key=${key} class="check"><input type="checkbox" checked=${Boolean(value)} onInput=${onInput} />${label}</label>`;
  const common = { value: value ?? "", required, onInput, "aria-label": label };
  const control = options
    ? html`<select ...${common}>${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}</select>`
    : html`<input ...${common} placeholder=${hint} autocapitalize="none" spellcheck=${false} />`;
  return html`<label key=${key} class=${long ? "field long" : "field"}>${label}${control}</label>`;
}

/** @template T @typedef {(values: Values, progress: (data: T) => void, signal: AbortSignal) => Promise<T>} Ask */

/** The answer to a form. It is gone as soon as a value changes. @template T @param {Values} values @param {Ask<T>} ask */
export function useAnswer(values, ask) {
  const key = JSON.stringify(values);
  const [answer, setAnswer] = useState(/** @type {import("./api.js").Loaded<T> & { key?: string, busy?: boolean }} */ ({}));
  const last = useRef(new AbortController());
  useLayoutEffect(() => () => last.current.abort(), []);
  /** @param {Event} [event] */
  function submit(event) {
    event?.preventDefault();
    if (answer.busy && answer.key === key) return;
    last.current.abort();
    last.current = new AbortController();
    const { signal } = last.current;
    /** @param {typeof answer} next */
    const show = (next) => signal.aborted || setAnswer({ ...next, key });
    show({ busy: true });
    ask(values, (data) => show({ data, busy: true }), signal).then(
      (data) => show({ data }),
      (error) => show({ error }),
    );
  }
  return { ...(answer.key === key ? answer : {}), submit };
}

/**
 * @template T
 * @typedef {object} Action
 * @property {string} title
 * @property {string} confirm
 * @property {Fields} [fields]
 * @property {Values} [initial]
 * @property {boolean} [complete] the initial values are enough for a dry run
 * @property {Ask<T>} dryRun
 * @property {(effect: T) => import("./ui.js").View} view
 * @property {(effect: T) => boolean} [allows]
 * @property {(values: Values) => Promise<unknown>} act
 */

/** Only the values of the last dry run can be confirmed. @template T @param {{ action: Action<T>, onClose: () => void }} props */
export function ActionDialog({ action, onClose }) {
  const { title, confirm, fields = () => [], initial = {}, allows = () => true } = action;
  const { values, inputs } = useForm(fields, initial);
  const { data, error, busy, submit } = useAnswer(values, action.dryRun);
  const result = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    if (action.complete) submit();
  }, []);
  useLayoutEffect(() => {
    if (busy || data || error) result.current?.scrollIntoView({ block: "nearest" });
  }, [busy]);
  const ready = Boolean(data && !busy && allows(data));
  return html`<${Confirmation} title=${title} confirm=${confirm} ready=${ready} act=${() => action.act(values)} onClose=${onClose}>
    ${inputs.length > 0 && html`<form class="fields" onSubmit=${submit}>${inputs}<div><button>Dry run</button></div></form>`}
    <div class="effect" role="status" ref=${result}>
      ${data || busy ? html`<h3>${busy ? "Dry run in progress…" : "Dry run: nothing has changed yet"}</h3>` : !error && html`<p class="muted">A dry run shows the effect. Then you can confirm.</p>`}
      ${data && action.view(data)}${failure(error)}
    </div>
  <//>`;
}

/** A place for one dialog. `version` changes when it closes. */
export function useDialog() {
  const [state, setState] = useState(/** @type {{ action?: object, version: number }} */ ({ version: 0 }));
  const { action, version } = state;
  const close = () => setState((last) => ({ version: last.version + 1 }));
  return {
    version,
    /** @template T @param {Action<T>} action */
    open: (action) => setState({ action, version }),
    view: action && html`<${ActionDialog} action=${action} onClose=${close} />`,
  };
}
