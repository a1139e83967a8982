import { Test } from "@nestjs/testing";

import { AppModule } from "./app.module";
import { AppService } from "./app.service";

test("a Nest service can take a lock", async () => {
  const app = await Test.createTestingModule({ imports: [AppModule] }).compile();
  expect(await app.get(AppService).fence()).toBeGreaterThan(0);
  await app.close();
});
