/** Testcontainers: real Redis servers for a test, and a locker that uses them. */
import { GenericContainer } from "testcontainers";

import { createLocker } from "holdfast";

const start = () => new GenericContainer("redis:8-alpine").withExposedPorts(6379).start();
const containers = await Promise.all([start(), start(), start()]);
const nodes = containers.map((each) => `redis://${each.getHost()}:${each.getMappedPort(6379)}`);
// "trust" is for tests: new or flushed servers vote at once.
const locker = createLocker({ mode: "quorum", nodes, restartGuard: "trust" });

// From here on: a lock, and the end of the test.
console.log(await locker.using("invoice:42", (lease) => lease.isHeld()));
await locker.close();
await Promise.all(containers.map((each) => each.stop()));
