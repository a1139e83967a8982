/**
 * Runs a script as Redis does, in Lua 5.1 compiled to WebAssembly. It calls Lua's C API itself: the loader of that binary's package is
 * asynchronous, and a simulation isn't.
 */
import { hash } from "node:crypto";

import { LUA_BINARY } from "./lua-binary.ts";
import { HOST, PRELUDE } from "./prelude.ts";

/** A reply of Redis. */
export type Value = string | number | null | { readonly ok: string } | Failure | readonly Value[];

export interface Failure {
  readonly err: string;
}

/** What `redis.call` runs. */
export type Call = (words: readonly string[]) => Value;

export function isFailure(value: Value): value is Failure {
  return typeof value === "object" && value !== null && "err" in value;
}

let interpreter: Interpreter | undefined;

/** All servers of a process share one interpreter, which compiles each script once. */
export function runScript(text: string, keys: readonly string[], args: readonly string[], call: Call): Value {
  return (interpreter ??= new Interpreter()).run(text, keys, args, call);
}

/** What the prelude asks for. */
function serve([, request, text = ""]: readonly string[]): Value {
  if (request === "sha1") return hash("sha1", text);
  throw new Error(`the simulated Redis has no ${text}: add it to lab/sim/redis`);
}

/** Node's types lack it. */
declare const WebAssembly: {
  Module: {
    new (bytes: Uint8Array): object;
    imports(module: object): { module: string; name: string }[];
  };
  Instance: new (module: object, imports: object) => { exports: object };
};

type CFunction = (...args: number[]) => number;

type Api = Record<
  | `lua_${"createtable" | "error" | "getfield" | "gettop" | "pcall"}`
  | `lua_${"pushboolean" | "pushcclosure" | "pushlstring" | "pushnumber" | "rawgeti"}`
  | `lua_${"rawseti" | "setfield" | "settop" | "toboolean" | "tolstring" | "tonumber" | "type"}`
  | `luaL_${"loadbuffer" | "newstate" | "openlibs" | "ref"}`
  | `emscripten_stack_${"get_current" | "init"}`
  | ("__wasm_call_ctors" | "_emscripten_stack_restore" | "realloc" | "setThrew"),
  CFunction
> & {
  memory: { readonly buffer: ArrayBuffer; grow(pages: number): number };
  __indirect_function_table: {
    get(index: number): CFunction;
    set(index: number, value: unknown): void;
    grow(count: number): number;
  };
};

/** From lua.h. */
const [REGISTRY, GLOBALS] = [-10_000, -10_002];
const [NIL, BOOLEAN, NUMBER, STRING, TABLE] = [0, 1, 3, 4, 5];
const PAGE_BYTES = 65_536;
/** C's longjmp, by which Lua raises an error. */
const LONG_JUMP = new Error("bug: a Lua error left its script");
/** A module that exports its one import, of type `int (int)`. Only a function of WebAssembly fits into the table of C functions. */
const TRAMPOLINE = "0061736d0100000001060160017f017f02070101650166000007050101660000";

class Interpreter {
  readonly #api: Api;
  readonly #state: number;
  /** References in Lua's registry, by source. */
  readonly #compiled = new Map<string, number>();
  /** Pointers to C strings. */
  readonly #names: Record<"KEYS" | "ARGV" | "redis" | "call" | "pcall" | "err" | "ok", number>;
  #memory: Buffer;
  /** Where a text passes to Lua, or the length of one comes back. */
  #scratch = { at: 0, bytes: 0 };
  #call: Call = () => null;
  /** What `#call` threw. It must not unwind Lua's frames, so it waits here for the end of the script. */
  #thrown: { readonly error: unknown } | undefined;

  constructor() {
    const module = new WebAssembly.Module(Buffer.from(LUA_BINARY, "base64"));
    const api = (this.#api = new WebAssembly.Instance(module, this.#importsOf(module)).exports as Api);
    this.#memory = Buffer.from(api.memory.buffer);
    api.emscripten_stack_init();
    api.__wasm_call_ctors();
    const state = (this.#state = api.luaL_newstate());
    api.luaL_openlibs(state);
    const c = (name: string) => {
      const at = api.realloc(0, name.length + 1);
      this.#memory.write(`${name}\0`, at);
      return at;
    };
    const [KEYS, ARGV, redis] = [c("KEYS"), c("ARGV"), c("redis")];
    this.#names = { KEYS, ARGV, redis, call: c("call"), pcall: c("pcall"), err: c("err"), ok: c("ok") };
    api.lua_createtable(state, 0, 2);
    for (const name of ["call", "pcall"] as const) {
      const imports = { e: { f: () => this.#command(name === "call") } };
      const { exports } = new WebAssembly.Instance(
        new WebAssembly.Module(Buffer.from(TRAMPOLINE, "hex")),
        imports,
      );
      const index = api.__indirect_function_table.grow(1);
      api.__indirect_function_table.set(index, Reflect.get(exports, "f"));
      api.lua_pushcclosure(state, index, 0);
      api.lua_setfield(state, -2, this.#names[name]);
    }
    api.lua_setfield(state, GLOBALS, redis);
    const reply = this.run(PRELUDE, [], [], () => null);
    if (isFailure(reply)) throw new Error(`bug: ${reply.err}`);
  }

  run(text: string, keys: readonly string[], args: readonly string[], call: Call): Value {
    const [api, state] = [this.#api, this.#state];
    this.#call = call;
    this.#push(keys);
    api.lua_setfield(state, GLOBALS, this.#names.KEYS);
    this.#push(args);
    api.lua_setfield(state, GLOBALS, this.#names.ARGV);
    const hasFailed = !this.#pushScript(text) || api.lua_pcall(state, 0, 1, 0) !== 0;
    const reply = this.#valueAt(1);
    api.lua_settop(state, 0);
    const thrown = this.#thrown;
    this.#thrown = undefined;
    if (thrown !== undefined) throw thrown.error;
    return hasFailed && !isFailure(reply) ? { err: `ERR ${JSON.stringify(reply)}` } : reply;
  }

  /** Pushes the compiled script, or else the compiler's message. */
  #pushScript(text: string): boolean {
    const [api, state] = [this.#api, this.#state];
    let reference = this.#compiled.get(text);
    if (reference === undefined) {
      const bytes = this.#write(text);
      if (api.luaL_loadbuffer(state, this.#scratch.at, bytes, this.#names.redis) !== 0) return false;
      this.#compiled.set(text, (reference = api.luaL_ref(state, REGISTRY)));
    }
    api.lua_rawgeti(state, REGISTRY, reference);
    return true;
  }

  /** `redis.call` and `redis.pcall`. Returns the number of results. */
  #command(raises: boolean): number {
    const [api, state] = [this.#api, this.#state];
    const words: string[] = [];
    for (let index = 1, count = api.lua_gettop(state); index <= count; index++) {
      const type = api.lua_type(state, index);
      if (type === STRING) words.push(this.#textAt(index));
      else if (type === NUMBER) words.push(String(api.lua_tonumber(state, index)));
      else
        return this.#answer(
          { err: "ERR Lua redis lib command arguments must be strings or integers" },
          raises,
        );
    }
    let reply: Value;
    try {
      reply = words[0] === HOST ? serve(words) : this.#call(words);
    } catch (error) {
      this.#thrown = { error };
      return api.lua_error(state);
    }
    return this.#answer(reply, raises);
  }

  #answer(reply: Value, raises: boolean): number {
    this.#push(reply);
    return raises && isFailure(reply) ? this.#api.lua_error(this.#state) : 1;
  }

  #push(value: Value): void {
    const [api, state] = [this.#api, this.#state];
    if (typeof value === "string") {
      const bytes = this.#write(value);
      api.lua_pushlstring(state, this.#scratch.at, bytes);
    } else if (typeof value === "number") api.lua_pushnumber(state, value);
    else if (value === null) api.lua_pushboolean(state, 0);
    else if ("length" in value) {
      api.lua_createtable(state, value.length, 0);
      for (let index = 0; index < value.length; index++) {
        this.#push(value[index] ?? null);
        api.lua_rawseti(state, -2, index + 1);
      }
    } else {
      api.lua_createtable(state, 0, 1);
      this.#push("ok" in value ? value.ok : value.err);
      api.lua_setfield(state, -2, "ok" in value ? this.#names.ok : this.#names.err);
    }
  }

  /** As Redis replies: a number loses its fraction, a list ends at its first nil, and a status is its text. `index` is that of the top of the stack. */
  #valueAt(index: number): Value {
    const [api, state] = [this.#api, this.#state];
    const type = api.lua_type(state, index);
    if (type === STRING) return this.#textAt(index);
    if (type === NUMBER) return Math.trunc(api.lua_tonumber(state, index)) + 0;
    if (type !== TABLE) return type === BOOLEAN && api.lua_toboolean(state, index) === 1 ? 1 : null;
    const pop = (_pushed: unknown): Value => {
      const value = this.#valueAt(index + 1);
      api.lua_settop(state, index);
      return value;
    };
    const err = pop(api.lua_getfield(state, index, this.#names.err));
    if (typeof err === "string") return { err };
    const ok = pop(api.lua_getfield(state, index, this.#names.ok));
    if (typeof ok === "string") return ok;
    const items: Value[] = [];
    for (;;) {
      api.lua_rawgeti(state, index, items.length + 1);
      const isLast = api.lua_type(state, index + 1) === NIL;
      const item = pop(undefined);
      if (isLast) return items;
      items.push(item);
    }
  }

  #textAt(index: number): string {
    const at = this.#api.lua_tolstring(this.#state, index, this.#scratch.at);
    return this.#memory.toString(undefined, at, at + this.#memory.readInt32LE(this.#scratch.at));
  }

  /** Returns the length in bytes. */
  #write(text: string): number {
    const bytesMax = 3 * text.length + 4;
    if (bytesMax > this.#scratch.bytes)
      this.#scratch = { at: this.#api.realloc(this.#scratch.at, bytesMax), bytes: bytesMax };
    return this.#memory.write(text, this.#scratch.at);
  }

  /** What Emscripten's C library needs to run Lua. Files, clocks and the environment give nothing. */
  #importsOf(module: object): object {
    const imports: Record<string, Record<string, CFunction>> = {};
    for (const { module: group, name } of WebAssembly.Module.imports(module))
      (imports[group] ??= {})[name] = () => 0;
    Object.assign(imports["env"] ?? {}, {
      emscripten_resize_heap: (bytes: number) => {
        const { memory } = this.#api;
        memory.grow(Math.ceil((1.5 * bytes - memory.buffer.byteLength) / PAGE_BYTES));
        this.#memory = Buffer.from(memory.buffer);
        return 1;
      },
      _emscripten_throw_longjmp: () => {
        throw LONG_JUMP;
      },
      invoke_vii: (index: number, first: number, second: number) => {
        const stack = this.#api.emscripten_stack_get_current();
        try {
          this.#api.__indirect_function_table.get(index)(first, second);
        } catch (error) {
          if (error !== LONG_JUMP) throw error;
          this.#api._emscripten_stack_restore(stack);
          this.#api.setThrew(1, 0);
        }
      },
    });
    return imports;
  }
}
