#!/usr/bin/env node
/** A demo client on real servers, controlled by its parent process. Arguments: its name, the resource's URL, and the servers' URLs. */
import { createLocker } from "../../src/index.ts";
import { remoteResource } from "../chaos/client/resource.ts";
import { serveClient } from "../chaos/machine/processes.ts";
import { demoClient } from "./demo-client.ts";
import { LOCKER_OPTIONS } from "./stage.ts";

const [owner = "", resource = "", ...nodes] = process.argv.slice(2);

const client = demoClient({
  owner,
  openLocker: (observer) => createLocker({ mode: "quorum", nodes, ...LOCKER_OPTIONS, owner, observer }),
  resource: remoteResource(resource),
  now: () => performance.now(),
});

serveClient({ ...client, acquire: (waitMs) => client.acquire(Number(waitMs)) });
