#!/usr/bin/env node
/** The process of one way, or of its peer. */
import { Redis } from "ioredis5";

import { load } from "../speed/work.ts";
import { serve } from "../workers.ts";
import { type Peer, PEERS, WAYS } from "./ways.ts";

const [name = "", , url = ""] = process.argv.slice(2);
const peer = name.replace(/, pipelined$/, "") as Peer;
const using = await (WAYS[name]?.[0](url) ??
  PEERS[peer](new Redis(url, { enableAutoPipelining: peer !== name })));

export const methods = serve({ load: (atOnce: number, ms: number) => load(using, atOnce, ms) });
