// The event stream. It is read with fetch, because EventSource cannot send credentials.

import { Failure, request } from "./api.js";
import { useEffect, useState } from "./vendor/hooks.js";

/**
 * @typedef {object} Live
 * @property {Api.Status} [status]
 * @property {Map<string, Api.Sample[]>} traffic by virtual cluster
 * @property {number} origin Unix time from which samples count
 * @property {number} updated when the status came
 * @property {boolean} lost
 */

const SAMPLES = 180;
/** Events come every second. A connection that is silent for so long is dead. */
const SILENCE_MS = 8000;

/** @param {AbortController} connection @returns {AsyncGenerator<[string, string]>} */
async function* events(connection) {
  let watchdog = setTimeout(() => connection.abort(), SILENCE_MS);
  const { body } = await request("events", { signal: connection.signal });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  // A browser has six connections to a host for all its tabs, so hidden ones give theirs up.
  while (reader && !document.hidden) {
    const { done, value } = await reader.read();
    if (done) return;
    clearTimeout(watchdog);
    watchdog = setTimeout(() => connection.abort(), SILENCE_MS);
    const blocks = (rest + value).split("\n\n");
    rest = blocks.pop() ?? "";
    for (const [name, data] of blocks.map((block) => block.split("\n"))) {
      yield [name.slice("event: ".length), data.slice("data: ".length)];
    }
  }
}

/** @param {(failure: Failure) => void} onLoggedOut @returns {Live} */
export function useLive(onLoggedOut) {
  const [live, setLive] = useState(/** @type {Live} */ ({ traffic: new Map(), origin: 0, updated: 0, lost: false }));
  /** @param {Partial<Live>} change */
  const update = (change) => setLive((last) => ({ ...last, ...change }));

  /** @param {AbortController} connection */
  async function follow(connection) {
    /** @type {Live["traffic"]} */
    const traffic = new Map();
    for await (const [name, data] of events(connection)) {
      if (name === "status") update({ status: JSON.parse(data), updated: Date.now(), lost: false });
      if (name !== "traffic") continue;
      /** @type {Api.TrafficEvent} */
      const event = JSON.parse(data);
      for (const of of event.virtual_clusters)
        traffic.set(of.name, [...(traffic.get(of.name) ?? []), ...of.samples].slice(-SAMPLES));
      update({ traffic, origin: event.origin_ms });
    }
  }

  useEffect(() => {
    (async () => {
      for (;;) {
        const connection = new AbortController();
        try {
          if (!document.hidden) await follow(connection);
        } catch (error) {
          if (error instanceof Failure && error.status === 401) return onLoggedOut(error);
          update({ lost: true });
        }
        connection.abort();
        await new Promise((resume) => setTimeout(resume, 1000));
      }
    })();
  }, []);
  return live;
}
