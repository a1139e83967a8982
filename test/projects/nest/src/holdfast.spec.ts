import {
  Controller,
  Get,
  type INestApplication,
  Injectable,
  Module,
  type OnApplicationShutdown,
} from "@nestjs/common";
import { Test } from "@nestjs/testing";
import { HoldfastModule, Locker, OncePer } from "holdfast/nestjs";

const said: string[] = [];

@Injectable()
class Books implements OnApplicationShutdown {
  constructor(private readonly locker: Locker) {}

  @OncePer("hour")
  async remind(): Promise<string> {
    return "reminded";
  }

  async onApplicationShutdown(): Promise<void> {
    said.push(await this.locker.using("last", () => "locked"));
  }
}

@Controller()
class Invoices {
  constructor(private readonly locker: Locker) {}

  @Get("charge")
  charge(): Promise<string> {
    return this.locker.using("invoice:42", { waitMs: 0 }, () => "charged");
  }
}

const imports = [HoldfastModule.forRoot({ mode: "memory" })];
@Module({ imports, controllers: [Invoices], providers: [Books] })
class AppModule {}

test("in a Nest app, @OncePer runs once, a held lock gives 409, and a shutdown hook can still lock", async () => {
  const made = await Test.createTestingModule({ imports: [AppModule] }).compile();
  const app: INestApplication = made.createNestApplication();
  await app.listen(0);
  expect([await app.get(Books).remind(), await app.get(Books).remind()]).toEqual(["reminded", undefined]);
  const lease = await app.get(Locker).acquire("invoice:42");
  const answer = await fetch(`${await app.getUrl()}/charge`.replace("[::1]", "localhost"));
  expect([answer.status, await answer.json()]).toEqual([
    409,
    expect.objectContaining({ code: "ACQUIRE_TIMEOUT" }),
  ]);
  await lease.release();
  await app.close();
  expect(said).toEqual(["locked"]);
});
