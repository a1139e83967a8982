/** `@OncePer`: which jobs share a lock, and what fails at startup. */
import "reflect-metadata";

import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { expect, test } from "vitest";

import { HoldfastModule, Locked, OncePer } from "../../../src/plugins/nestjs.ts";

type JobClass = new () => { run(): Promise<unknown> };

/** As the compiler applies the decorator. */
function decorated(type: JobClass, key?: string): JobClass {
  const descriptor = Object.getOwnPropertyDescriptor(type.prototype, "run") as PropertyDescriptor;
  OncePer("hour", key)(type.prototype as object, "run", descriptor);
  Object.defineProperty(type.prototype, "run", descriptor);
  return type;
}

function job(name: string, key?: string): JobClass {
  const type = {
    [name]: class {
      async run(): Promise<unknown> {
        return "ran";
      }
    },
  }[name];
  return decorated(type as JobClass, key);
}

/** Runs each job in one application, and returns the results. */
async function answersOf(...providers: readonly JobClass[]): Promise<readonly unknown[]> {
  class AppModule {}
  const keyPrefix = `${Math.random()}:`;
  const imports = [HoldfastModule.forRoot({ mode: "memory", keyPrefix })];
  Module({ imports, providers: [...providers] })(AppModule);
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
  try {
    const answers: unknown[] = [];
    for (const each of providers) answers.push(await app.get(each).run());
    return answers;
  } finally {
    await app.close();
  }
}

test("services that inherit a job have a lock each, also where they override it and call it", async () => {
  const Base = job("Base");
  class Carts extends Base {}
  class Users extends Base {
    override run = async () => `users ${String(await super.run())}`;
  }
  class Orders extends Base {
    override async run(): Promise<unknown> {
      return `orders ${String(await super.run())}`;
    }
  }
  expect(await answersOf(Carts, Orders)).toEqual(["ran", "orders ran"]);
  expect(await answersOf(Carts, decorated(Orders), Base)).toEqual(["ran", "orders ran", "ran"]);
  expect(await answersOf(Carts, Users)).toEqual(["ran", "users ran"]);
});

test.each([
  [
    "classes with one name",
    () => [job("Tasks"), job("Tasks")],
    /lock "Tasks\.run".*Tasks\.run and Tasks\.run/,
  ],
  [
    "a key that another job has by default",
    () => [job("Tasks"), job("Other", "Tasks.run")],
    /lock "Tasks\.run"/,
  ],
  [
    "heirs with the key of their base",
    () => {
      const Base = job("Base", "sync");
      return [class A extends Base {}, class B extends Base {}];
    },
    /lock "sync".*A\.run and B\.run.*in a method of each class/,
  ],
])("%s: the application does not start", async (_, providers, error) => {
  await expect(answersOf(...providers())).rejects.toThrow(error);
});

test("names of their own end the clash", async () => {
  expect(await answersOf(job("Tasks", "one"), job("Tasks", "two"), job("Tasks"))).toEqual([
    "ran",
    "ran",
    "ran",
  ]);
});

test("overrides with their own keys end a clash over an inherited key", async () => {
  const Base = job("Base", "sync");
  const heir = () =>
    class extends Base {
      override run(): Promise<unknown> {
        return super.run();
      }
    };
  expect(await answersOf(decorated(heir(), "a"), decorated(heir(), "b"))).toEqual(["ran", "ran"]);
});

test("a job that also has @Locked still runs once per period", async () => {
  const Report = job("Report");
  const descriptor = Object.getOwnPropertyDescriptor(Report.prototype, "run") as PropertyDescriptor;
  Locked(() => "ledger")(Report.prototype as object, "run", descriptor);
  Object.defineProperty(Report.prototype, "run", descriptor);
  expect(await answersOf(Report, Report)).toEqual(["ran", undefined]);
});

test("a wrong period, key or limit is refused where the method is written", () => {
  expect(() => OncePer("weekly" as never)).toThrow(/period must be "minute"/);
  expect(() => OncePer("day", "")).toThrow("key must be a non-empty string");
  expect(() => OncePer("day", "report", { maxHoldMs: -1 })).toThrow("maxHoldMs must be");
});
