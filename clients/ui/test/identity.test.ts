// @vitest-environment happy-dom
import { expect, test } from "vitest";

import { Device } from "../src/device.js";
import { Identity } from "../src/identity.js";

const tokenOf = (sub: string, iss = "site") => `e30.${Buffer.from(JSON.stringify({ iss, sub })).toString("base64url")}.x`;
const identityOf = (user: string) => new Identity(user, new Device(user));

test.for([
  ["jörg", "jörg", "jörg"],
  ["ann", "ann", "idp|ann"],
  ["idp|cy", "cy", "idp|cy"],
])("%s, with the subject %s and the name %s, refuses another subject, also after a wipe", ([user, subject, name]) => {
  const identity = identityOf(user);
  identity.admit(tokenOf(subject));
  identity.connectedAs(name);
  expect(identity.isOtherUser(name)).toBe(false);
  new Device(user).wipe();
  expect(() => identityOf(user).admit(tokenOf("ben"))).toThrow("another user");
  expect(identityOf(user).admit(tokenOf(subject))).toBe(tokenOf(subject));
});

test("tokens that do not name the user are judged by the connection's name", () => {
  const identity = identityOf("dora@example.com");
  for (const token of ["opaque", tokenOf("17"), tokenOf("18"), tokenOf("19", "provider")]) {
    expect(identity.admit(token)).toBe(token);
    identity.connectedAs("dora@example.com");
  }
  expect(["dora@example.com", "ben@example.com"].map((name) => identity.isOtherUser(name))).toEqual([false, true]);
});

test("a user id that neither tokens nor the cluster use accepts changing visitors", () => {
  const identity = identityOf("guest");
  for (const visitor of ["visitor-1", "visitor-2"]) {
    identity.admit(tokenOf(visitor));
    identity.connectedAs(visitor);
    expect(identity.isOtherUser(visitor)).toBe(false);
  }
});
