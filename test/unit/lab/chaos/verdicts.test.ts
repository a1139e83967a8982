/** The suite's guard against passing on skipped scenarios. */
import { expect, test, vi } from "vitest";

import { Verdicts } from "../../../chaos/verdicts.ts";

const busy = () => vi.fn<() => Promise<string | undefined>>().mockResolvedValue("busy");

test("names a kind that is never judged, and runs nothing again for one that was", async () => {
  const [verdicts, pause, cut] = [new Verdicts(), busy(), busy()];
  await verdicts.play(["pause"], pause);
  await verdicts.play(["cut"], cut);
  await verdicts.play(["cut"], async () => undefined);
  expect(await verdicts.missing()).toEqual({ pause: "busy" });
  expect([pause.mock.calls.length, cut.mock.calls.length]).toEqual([4, 1]);
});

test("a later run gives the verdict, and its failure is final", async () => {
  const [passing, failing, play] = [new Verdicts(), new Verdicts(), busy()];
  await passing.play(["pause"], play);
  await failing.play(["pause"], play);
  play.mockResolvedValueOnce(undefined).mockRejectedValueOnce(new Error("two holders"));
  expect(await passing.missing()).toEqual({});
  await expect(failing.missing()).rejects.toThrow("two holders");
  expect(play).toHaveBeenCalledTimes(4);
});
