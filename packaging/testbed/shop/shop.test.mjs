// These tests pass, although both functions have a bug.
import { afterAll, expect, test } from "vitest";

import { addPoints, db, logIn } from "./shop.mjs";

afterAll(() => db.disconnect());

test("points add up", async () => {
  await addPoints("ada", 5);
  expect(await db.get("points:ada")).toBe("5");
});

test("log in", async () => {
  await logIn("s1", "ada");
  expect(await db.ttl("session:s1")).toBeGreaterThan(0);
});
