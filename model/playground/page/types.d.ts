// The JSON of the engine (src/engine.rs), and what the page keeps besides.

export interface Queries {
  catalogue: { query: Record<string, never>; answer: Catalogue };
  view: { query: { run: Run; at: number }; answer: View };
  follow: { query: { run: Run; setup: Setup }; answer: { run: Run; skipped: number[] } };
  search: { query: { run: Run; property: string | null }; answer: Searched };
  export: { query: { run: Run; format: Format }; answer: string };
  import: { query: { text: string }; answer: Run };
}

export type Format = "scenario" | "itf" | "svg";

/** The file site.json. */
export interface Site {
  engine: "server" | "wasm";
  setup: Setup | null;
}

export interface Catalogue {
  models: Model[];
  guides: Guide[];
}

export interface Model {
  name: string;
  summary: string;
  bounds: { name: string; summary: string; min: number; max: number }[];
  rules: { name: string; clause: string; summary: string }[];
  flaws: Flaw[];
}

export interface Flaw {
  id: string;
  name: string;
  summary: string;
  rule: string;
  property: string;
  legal: boolean;
  source: string;
}

export interface Guide {
  id: string;
  election: string;
  title: string;
  summary: string;
  run: Run;
  chapters: { title: string; text: string; steps: string[] }[];
  conclusion: string;
}

export interface Setup {
  model: string;
  flaw: string | null;
  without: string[];
  control: string | null;
  bounds: Record<string, number>;
  granularity: string | null;
  from: string | null;
}

export interface Run {
  setup: Setup;
  start: number;
  steps: string[];
}

/** What a link holds, and what Undo restores. */
export interface Position {
  run: Run;
  /** How many steps of the run are shown. */
  at: number;
  story: string | null;
  /** Messages that were lost without a step (see messages.js): when, and their keys. */
  lost: { at: number; key: string }[];
}

export interface View {
  run: Run;
  starts: number;
  properties: string[];
  lanes: Lane[];
  timeline: { kind: string; sentences: string[]; landmark: string | null; violates: boolean }[];
  board: Board;
  /** The same steps under the correct rules, if others are played. */
  correct: Board | null;
  explanation: { summary: string[]; forbidden?: { step: number } | null };
  legend: [string, string][];
}

export interface Lane {
  name: string;
  kind: "node" | "service" | "client";
}

export interface Board {
  nodes: NodeView[];
  events: StepEvent[];
  sentences: string[];
  choices: Choice[];
  undelivered: Message[];
  violated: { name: string; summary: string; loopTo: number | null }[];
  skipped: number[];
}

export interface NodeView {
  now: LaneView;
  before: LaneView;
  role: string;
  leads: boolean;
  epoch: string | null;
}

export interface LaneView {
  up: boolean;
  fields: [string, string][];
  log: Log | null;
}

export interface Log {
  records: { epoch: number; value: string }[];
  high_watermark: number | null;
  flushed: number | null;
}

export interface Choice {
  id: string;
  kind: string;
  sentences: string[];
  events: StepEvent[];
}

export interface Message {
  from: number;
  to: number;
  text: string;
}

export interface InFlight extends Message {
  key: string;
  choices: Choice[];
  isLost: boolean;
}

export type StepEvent =
  ({ event: "send" | "receive" | "lose" } & Message) | { event: "note"; lane: number; mark: string; text: string };

export type Searched =
  | { verdict: "violated"; states: number; property: string; run: Run }
  | { verdict: "holds" | "incomplete"; states: number };
