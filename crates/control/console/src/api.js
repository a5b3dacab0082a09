// Requests to the admin API. Credentials stay in memory: nothing that outlives the page has them.

import { useEffect, useState } from "./vendor/hooks.js";

/** @typedef {Record<string, string | number | boolean | null | undefined>} Params */
/** @typedef {Partial<Api.NotDone & Api.Invalid & Api.Refused>} Details */
/** @template T @typedef {{ data?: T, error?: Failure }} Loaded */

const REFRESH_MS = 10_000;
/** Longer than the API's own deadline. */
const TIMEOUT_MS = 15_000;

/** @type {Record<string, string>} */
const headers = { "X-Requested-With": "web console" };

/** A request that failed. Status 0: there was no answer. */
export class Failure extends Error {
  /** @param {number} status @param {Details} details */
  constructor(status, details) {
    super(details.error ?? `HTTP status ${status}`);
    this.status = status;
    this.details = details;
  }
}

/** Without a user the secret is a token. @param {string} user @param {string} secret */
export function setCredentials(user, secret) {
  /** @param {string} text */
  const utf8 = (text) => String.fromCharCode(...new TextEncoder().encode(text));
  const basic = btoa(utf8(`${user}:${secret}`));
  headers.Authorization = user ? `Basic ${basic}` : `Bearer ${utf8(secret.trim())}`;
}

/** @param {string} path @param {Params} params */
export function withQuery(path, params) {
  const pairs = Object.entries(params).flatMap(([key, value]) => (value == null ? [] : [[key, String(value)]]));
  return pairs.length ? `${path}?${new URLSearchParams(pairs)}` : path;
}

/** The path of a route of one virtual cluster. @param {string[]} parts its name, and the rest */
export const below = (...parts) => ["virtual-clusters", ...parts].map(encodeURIComponent).join("/");

/** @param {string} path below /v1/ @param {RequestInit} [options] */
export async function request(path, options) {
  const all = { headers, signal: AbortSignal.timeout(TIMEOUT_MS), ...options };
  const response = await fetch(`../v1/${path}`, { cache: "no-store", ...all }).catch(() => {
    const remedy = options?.method && "A command may have been carried out: check that before you repeat it.";
    throw new Failure(0, { error: "Pointsman does not answer", remedy });
  });
  if (!response.ok) throw new Failure(response.status, await response.json().catch(() => ({})));
  return response;
}

/** @param {string} path */
export const get = async (path) => (await request(path)).json();

/** @param {string} path @param {object} [body] */
export const post = async (path, body) => (await request(path, { method: "POST", body: JSON.stringify(body) })).json();

/**
 * Loads a route, and again and again while the page is visible. The last answer stays until the next one comes.
 * @template T
 * @param {string | null} path
 * @param {{ version?: unknown, once?: boolean, soon?: (data: T, round: number) => boolean }} [options]
 *   A new `version` loads it at once; `soon` says that the answer is about to change.
 * @returns {Loaded<T>}
 */
export function useApi(path, { version, once, soon } = {}) {
  const [loaded, setLoaded] = useState(/** @type {Loaded<T>} */ ({}));
  useEffect(() => {
    let ended = false;
    (async () => {
      for (let round = 0; path && !ended; round++) {
        let pause = 1500;
        if (!document.hidden) {
          /** @type {Loaded<T>} */
          const next = await get(path).then(
            (data) => ({ data }),
            (error) => ({ error }),
          );
          if (!ended) setLoaded((last) => ({ data: last.data, ...next }));
          if (once) return;
          if (!next.data || !soon?.(next.data, round)) pause = REFRESH_MS;
        }
        await new Promise((resume) => setTimeout(resume, pause));
      }
    })();
    return () => {
      ended = true;
    };
  }, [path, version]);
  return loaded;
}
