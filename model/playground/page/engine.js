// Reaches the engine: over HTTP when the command serves the page, and in a worker on the static site.

/** @import { Queries, Site } from "./types.js" */

export class Engine {
  #kind;
  /** @type {Worker | undefined} */
  #worker;
  /** @type {Promise<unknown>} */
  #previous = Promise.resolve();

  /** @param {Site["engine"]} kind */
  constructor(kind) {
    this.#kind = kind;
  }

  /**
   * @template {keyof Queries} K
   * @param {K} name
   * @param {Queries[K]["query"]} query
   * @param {AbortSignal} [signal]
   * @returns {Promise<Queries[K]["answer"]>}
   */
  async ask(name, query, signal = new AbortController().signal) {
    const text = JSON.stringify({ [name]: query });
    const answer = JSON.parse(await (name === "search" ? this.#alone(text, signal) : this.#inTurn(text, signal)));
    signal.throwIfAborted();
    if ("error" in answer) throw new Error(answer.error);
    return answer.ok;
  }

  /**
   * Short queries take turns, so that those which scrubbing has overtaken are never sent.
   * @param {string} text
   * @param {AbortSignal} signal
   */
  #inTurn(text, signal) {
    const send = async () => {
      signal.throwIfAborted();
      if (this.#kind === "server") return post(text, null);
      this.#worker ??= startWorker();
      try {
        return await call(this.#worker, text, null);
      } catch (error) {
        // After a panic, its memory cannot be trusted.
        this.#worker.terminate();
        this.#worker = undefined;
        throw error;
      }
    };
    const answer = this.#previous.then(send, send);
    this.#previous = answer;
    return answer;
  }

  /**
   * A search has its own connection or worker. Ending that cancels it, and frees its memory.
   * @param {string} text
   * @param {AbortSignal} signal
   */
  #alone(text, signal) {
    if (this.#kind === "server") return post(text, signal);
    const worker = startWorker();
    return call(worker, text, signal).finally(() => worker.terminate());
  }
}

const startWorker = () => new Worker(new URL("worker.js", import.meta.url), { type: "module" });

/** @type {(worker: Worker, text: string, signal: AbortSignal | null) => Promise<string>} */
const call = (worker, text, signal) =>
  new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => (typeof data === "string" ? resolve(data) : reject(new Error(data.failure)));
    worker.onerror = () => reject(new Error("the models could not be loaded"));
    signal?.addEventListener("abort", () => reject(signal.reason));
    worker.postMessage(text);
  });

/**
 * @param {string} body
 * @param {AbortSignal | null} signal
 */
async function post(body, signal) {
  const response = await fetch("engine", { method: "POST", body, signal }).catch((cause) => {
    signal?.throwIfAborted();
    throw new Error("the server does not answer; is `highwater explore` still running?", { cause });
  });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}
