/** L12: which open question a request or a vote waits for. */
import { expect, test } from "vitest";

import { MandateRenewal } from "../../../../src/redis/mandate/renewal.ts";

/** A node whose mandate has lapsed, and whose questions the test answers. */
function lapsed() {
  const answers: (() => void)[] = [];
  const node = {
    now: 0,
    mandateMs: 1_800,
    needsMandate: true,
    isMandateRefused: false,
    mandateState: () => "lapsed" as const,
    askAuthority: () => new Promise<void>((resolve) => answers.push(resolve)),
  };
  const renewal = new MandateRenewal(node, "address", { changed: () => {}, needsChanged: () => {} });
  const requestAt = (now: number) => {
    node.now = now;
    renewal.noteRequest();
    return answers.length;
  };
  return { node, renewal, answers, requestAt };
}

test("a request gets a question of its own once the open one has used half of its mandate", () => {
  expect([0, 900, 901, 1_000].map(lapsed().requestAt)).toEqual([1, 1, 2, 2]);
});

test("an authority that hangs gets at most four questions", () => {
  expect([0, 1_000, 2_000, 3_000, 4_000, 60_000].map(lapsed().requestAt)).toEqual([1, 2, 3, 4, 4, 4]);
});

test.each([
  [1_800, 0],
  [1_801, 1],
  [2_801, 2],
])("a vote at %i ms waits for the oldest question that can cover it", async (now, index) => {
  const { node, renewal, answers, requestAt } = lapsed();
  [0, 1_000].forEach(requestAt);
  node.now = now;
  const voted = renewal.askForVote(now);
  answers[index]?.();
  await voted;
  expect([renewal.hasWaitingVotes, renewal.isAsking]).toEqual([false, true]);
});

test("an extension waits for the question that was sent with it, however late its reply is read", async () => {
  const { node, renewal, answers, requestAt } = lapsed();
  requestAt(0);
  node.now = 15_000;
  const voted = renewal.askForVote(0);
  expect(answers).toHaveLength(1);
  answers[0]?.();
  await voted;
});
