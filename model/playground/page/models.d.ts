// What wasm-bindgen generates for the static site.

export default function load(): Promise<unknown>;
export function answer(query: string): string;
