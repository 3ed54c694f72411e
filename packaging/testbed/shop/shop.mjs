// The shop of docs/testing/suites.md in JavaScript, with the same two bugs. `follow-guide.sh` looks for them.
import Redis from "ioredis";

export const db = new Redis("redis://localhost");

export async function addPoints(user, points) {
  const total = Number(await db.get(`points:${user}`)) + points;
  await db.set(`points:${user}`, total);
}

export async function logIn(session, user) {
  await db.set(`session:${session}`, user);
  await db.expire(`session:${session}`, 1800);
}
