#!/usr/bin/env node
/** The thread behind scenarios.ts. It explores one scenario with the library's node, and ends. */
import { parentPort, workerData } from "node:worker_threads";

import { explore } from "./explore.ts";
import { FenceProtocol } from "./fence-protocol.ts";
import { readersNode } from "./readers-node.ts";
import type { Scenario } from "./scenarios.ts";
import { productionNode } from "./specimen-nodes.ts";

const scenario = workerData as Scenario;
const node = scenario.manners === undefined ? productionNode : readersNode(scenario.manners);
parentPort?.postMessage(explore(new FenceProtocol({ ...scenario, node })));
